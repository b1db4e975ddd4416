/* planted.h: faults that can be planted, to prove that the tests find them.
 *
 * Only a build with -DHOLDFAST_FAULTS=ON has them: there the environment variable
 * HOLDFAST_PLANTED names the one that is active. Everywhere else PLANTED() is a
 * constant 0, and the compiler leaves nothing of it behind. tests/mutants runs the
 * tests against each, and says which test finds which. */
#ifndef HF_PROTO_PLANTED_H
#define HF_PROTO_PLANTED_H

/* X(name, what is done wrong) */
#define PLANTED_MAP(X)                                                                 \
    X(answer_before_commit, "a leader answers for what only its own disk has")         \
    X(answer_before_sync, "a node answers for entries that are not synced")            \
    X(vote_not_synced, "a vote leaves the node before it is on disk")                  \
    X(apply_again, "a start applies the log anew whatever the state holds")            \
    X(cut_before_mark, "the log is cut, and the snapshot mark does not say so")        \
    X(state_not_synced, "a checkpoint is called durable without its sync")             \
    X(disk_not_budgeted, "only the map limits the held pages, not the disk")           \
    X(writes_never_stall, "entries never wait for held pages")                         \
    X(checkpoint_never_early, "held pages bring no checkpoint forward")                \
    X(views_uncounted, "the pages that a view holds count as reusable")                \
    X(first_pin_uncounted, "a shrunk file's first checkpoint holds no pages")          \
    X(pages_never_repacked, "half-empty pages are never merged")                       \
    X(holes_never_punched, "free pages never go back to the file system")              \
    X(held_pages_punched, "pages of the last checkpoint go back too")                  \
    X(stuck_refill_goes_on, "a refill without progress is never given up")             \
    X(runs_not_loaded, "a start overlooks the records in all sorted runs")             \
    X(resume_trusts_length, "a resumed refill keeps any range of equal length")        \
    X(log_read_empties_last, "an archive gets the last entry of a read empty")         \
    X(segment_not_ended,                                                               \
      "old bytes stay behind the end of a segment that is followed")                   \
    X(segment_not_named, "a log segment is written to before its name is on disk")     \
    X(spares_not_cleared, "where segments are numbered anew, old ones are used again") \
    X(clock_in_apply, "applying looks at the node's own clock")                        \
    X(stream_short, "a state that is sent to a follower lacks the results of sends")   \
    X(epoch_ignored, "a receipt of an older delivery still settles")                   \
    X(fire_early, "what is due within the next tick is fired now")                     \
    X(lease_not_ended, "leases from before a failover never end")                      \
    X(wheel_not_loaded, "a new leader does not know what was due before its term")     \
    X(grace_skipped,                                                                   \
      "leases end right after an outage in which none could be renewed")               \
    X(session_dropped, "results of sends from before a failover are not found")        \
    X(dedup_dropped, "dedup ids from before a failover are not found")                 \
    X(group_overtaken, "a group goes on although its first message waits for a retry") \
    X(group_two_at_once,                                                               \
      "a group hands out its second message while the first is leased")                \
    X(run_counted, "a failure in a run counts for the later ones of it, too")          \
    X(run_unfiltered, "behind the head of a group a filter lets everything through")   \
    X(publish_short, "a publish misses the last of several subscriptions")             \
    X(tx_kept, "a transaction that is refused keeps what it did until then")           \
    X(tx_copies_bodies, "a transaction copies the bodies that it removes")             \
    X(commit_rewrites_body, "the commit of a prepared message writes its body again")  \
    X(ack_before_commit, "acks are answered when they are proposed")                   \
    X(attempt_forgotten, "a receive that is asked again takes other messages")         \
    X(counter_kept, "a message that leaves SCHEDULED stays counted there")             \
    X(dead_letter_dropped, "given up with no dead-letter queue there: deleted")        \
    X(expiry_has_no_status, "the history lacks the jobs that have expired")            \
    X(cancelled_part_succeeds, "a bundle counts a cancelled part as a success")        \
    X(expired_part_succeeds, "a bundle counts an expired part as a success")           \
    X(purged_part_succeeds, "a bundle counts a purged part as a success")              \
    X(displaced_part_succeeds, "a bundle counts a displaced part as a success")        \
    X(deleted_part_succeeds, "a deleted dead letter counts as a success")              \
    X(dead_part_succeeds, "a dead-lettered part counts as a success")                  \
    X(kicked_part_stays_dead, "a part that is kicked still counts as dead")            \
    X(final_job_not_rechecked, "a final job ignores a part that joined late")          \
    X(ttl_under_lease,                                                                 \
      "a time to live that runs out takes the message from its holder")                \
    X(retention_ends_early, "retention deletes a message a second early")              \
    X(dedup_id_forgotten_early,                                                        \
      "the dedup id of a message that still waits is forgotten")                       \
    X(job_forgotten_early, "the history forgets jobs before their time")               \
    X(acked_forgotten_early, "acked messages are deleted before their time")           \
    X(claimed_history_gives_way, "a topic gives up messages that a group still needs") \
    X(resent_copy_unreadable, "a message with a ttl cannot be read after a resend")    \
    X(unordered_cursor_moves,                                                          \
      "a take in a group without an order drops another message's entry")              \
    X(newer_message_displaced,                                                         \
      "a full queue displaces another than its oldest message")                        \
    X(unused_deleted_with_messages,                                                    \
      "an unused queue is deleted although it has messages")                           \
    X(purge_takes_later_arrivals, "a purge takes older messages that arrive after it") \
    X(session_forgotten_early, "a producer session that is in use is forgotten")       \
    X(ack_forgotten_early, "an ack is forgotten within a minute")                      \
    X(bundle_ends_early, "a bundle is abandoned or forgotten a minute early")          \
    X(gap_prunes_archive, "an archive is pruned for time that no node has seen pass")  \
    X(archive_loses_needed_log,                                                        \
      "an archive removes the log file that continues its base")                       \
    X(floor_too_high, "the store forgets younger ids together with the oldest")        \
    X(open_group_unreviewed,                                                           \
      "a receive takes a group that waits for its review for damage")                  \
    X(group_rate_unreviewed,                                                           \
      "a receive takes a group over a lowered rate for damage")                        \
    X(retry_keeps_bodies,                                                              \
      "messages that are read for their retry policy stay in memory")                  \
    X(queue_numbers_unbounded,                                                         \
      "queue numbers grow into the flag bit")                                          \
    X(counters_wrap,                                                                   \
      "32-bit counters return to 0 at their end")                                      \
    X(late_report_sets_back,                                                           \
      "a leader's report that was long on its way is the time now")                    \
    X(own_clock_followed, "a leader draws cluster time to its own wall clock")          \
    X(correction_is_downtime, "a start counts the correction of clocks as downtime")   \
    X(sole_voter_stays_behind, "a single node never follows its clock forward")        \
    X(outage_is_no_gap, "the time in which no node ran counts as seen")                \
    X(step_is_no_gap, "a step of cluster time counts as seen")                         \
    X(idle_time_uncounted, "an idle leader does not log its time")                     \
    X(ttl_ignores_lag, "after a sleep, a message is delivered beyond its ttl")         \
    X(gap_ends_retention, "a gap counts towards a retention")                          \
    X(gap_ends_ttl, "a message is deleted when a gap has ended its ttl")               \
    X(gap_ends_acked, "a gap ages acked messages and the history of a topic")          \
    X(gap_ends_status, "a gap ages finished jobs")                                     \
    X(gap_ends_bundle, "a gap abandons or forgets a bundle")                           \
    X(gap_ends_claim, "a gap ends the claim of an absent consumer group")              \
    X(gap_detaches_group, "a gap counts as the absence of a consumer group")           \
    X(gap_ends_unused_queue, "a gap counts as time in which a queue is unused")        \
    X(gap_ends_session, "a gap counts as idle time of a producer session")             \
    X(gap_ends_ack_memory, "a gap ages the records of acks and cancels")               \
    X(discard_without_majority, "a discard counts on voters that do not answer")       \
    X(discard_of_needed_entries, "a discard counts on voters that lack entries")       \
    X(discard_without_pause,                                                           \
      "a node discards entries that its permission does not cover")                    \
    X(discard_after_old_permission, "the permission for a discard never expires")      \
    X(discard_of_last_sound_copy,                                                      \
      "a leader permits a discard before it has verified its messages")                \
    X(discards_overlap, "a leader permits two discards at once")                       \
    X(new_leader_permits_discard, "a new leader permits a discard at once")            \
    X(discard_after_sleep, "a leader permits a discard right after a sleep")           \
    X(rollback_known_only_to_leader,                                                   \
      "a leader ignores a rollback that a follower has noticed")                       \
    X(contested_state_sent, "a node sends a state that another voter contradicts")     \
    X(promotion_without_agreement, "a member is filled before the voters agree")       \
    X(contested_log_cut, "a node cuts its log while another voter contradicts it")     \
    X(unloadable_discards_at_once, "a node that cannot load its state does not wait")  \
    X(discard_right_after_refusal, "a leader permits a discard as it refuses a disk")  \
    X(unfollowed_leader_permits, "a leader permits a discard before it is followed")   \
    X(discard_during_repair, "a leader that lacks a message permits a discard")        \
    X(discard_in_later_term, "a node acts on the permission of a former leader")       \
    X(rolled_back_voter_counts, "a discard counts on a voter that is rolled back")     \
    X(former_disk_stays_out, "a disk that was replaced never joins again")             \
    X(chains_not_compared, "nodes do not compare their outcomes")                      \
    X(disk_believed, "a disk that went back in time is taken for a sound one")         \
    X(read_deposed, "a leader that lost its majority goes on answering reads")         \
    X(late_vote_dropped, "a vote that comes after the election timeout is ignored")    \
    X(mark_on_loop, "the snapshot mark is synced on the event loop")                   \
    X(stuck_unnoticed, "a node that responds counts as healthy")                       \
    X(idle_disk_trusted, "the disk of an idle node is not probed")                     \
    X(reports_unpadded, "a link that drops large packets counts as working")           \
    X(slow_leader_stays, "a slow leader does not hand over")                           \
    X(slow_uncompared, "a node is slow although all others are as slow")               \
    X(slow_node_chosen, "elections and transfers ignore that a node is slow")          \
    X(waiting_entries_kept, "entries that wait for reads all stay in memory")          \
    X(receive_overtakes, "a receive overtakes one that waits for the disk")            \
    X(ready_at_once, "a node that has just started counts as caught up")               \
    X(commit_trusted, "a remoting commit also acks what the client never got")         \
    X(client_trusts_silence, "a silent leader is waited for")                          \
    X(client_polls_for_leader, "the search for a leader does not use after_term")      \
    X(client_learns_no_members, "only the named nodes are known")                      \
    X(client_new_number, "a repeated send gets a new number")                          \
    X(client_reuses_number, "the rejected part of a batch keeps its number")           \
    X(client_renumbers_in_doubt, "SequenceTooOld is taken to mean that nothing was stored") \
    X(client_outruns_window, "new sends push an open one out of the window")           \
    X(client_never_gathers, "single sends never share a request")                      \
    X(client_repeats_everything, "a request that is not repeatable is repeated")       \
    X(client_timeout_is_certain, "a timeout after the write is not UnknownOutcome")    \
    X(client_needs_session, "a send fails when there is no session left")              \
    X(client_stays_unnumbered, "a session that was refused is never tried again")      \
    X(client_keeps_session, "close leaves the producer session open")                  \
    X(client_ignores_fork, "a child process uses its parent's session")                \
    X(client_rejects_odd_text, "text that is not UTF-8 fails the response")            \
    X(client_awaits_more, "more in a list is taken to announce another response")      \
    X(client_skips_server_proof, "the node's SCRAM proof is not checked")              \
    X(client_skips_certificate, "the node's certificate is not checked")               \
    X(client_new_attempt, "a subscription resumes with a new attempt id")              \
    X(client_forgets_receive, "a receive that timed out is not cancelled")             \
    X(client_believes_old_stamp, "a delivery is taken to be as fresh as its stamp")    \
    X(client_extra_credit, "a consumer takes more than its concurrency")               \
    X(client_drops_reason, "an outcome loses its reason and delay")                    \
    X(client_never_renews, "leases are not extended")                                  \
    X(client_hides_lost_lease, "the handler is not told of a lost lease")              \
    X(client_never_gives_up, "give_up_after is ignored")                               \
    X(client_ignores_follows, "the messages of a run start together")                  \
    X(client_hides_errors, "a missing queue is not reported")                          \
    X(client_stays_subscribed, "a stop does not unsubscribe")                          \
    X(client_stop_ends_renewals, "leases are not extended during a stop")              \
    X(client_counts_unstarted, "a stop counts a delivery for unstarted messages")

enum planted {
#define X(name, text) PLANTED_##name,
    PLANTED_MAP(X)
#undef X
        PLANTED_COUNT
};

#ifdef HOLDFAST_FAULTS
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static inline bool planted(enum planted which)
{
    static const char *const names[] = {
#define X(name, text) #name,
        PLANTED_MAP(X)
#undef X
    };
    const char *chosen = getenv("HOLDFAST_PLANTED");

    return chosen != NULL && strcmp(chosen, names[which]) == 0;
}

static inline int64_t planted_wall_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}
#define PLANTED(name) planted(PLANTED_##name)
#else
#define PLANTED(name)     0
#define planted_wall_ms() 0
#endif

#endif
