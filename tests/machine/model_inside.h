/* model_inside.h: what the parts of the model share. One file per noun:
 *
 *   model.c         finding, counting, remembering
 *   model_queue.c   queues and their counts
 *   model_loss.c    which changes of settings need `force`
 *   model_send.c    producer sessions and sends
 *   model_receive.c receives
 *   model_settle.c  what receipts may do, and kicks
 *   model_reclaim.c messages are taken from who holds them
 *   model_fire.c    time passes
 *   model_group.c   groups, and the order of the line
 *   model_show.c    what can be looked at
 *   model_message.c what a message was sent with, and how it is shown
 *   model_reach.c   the combinations of action, state and field
 *   model_history.c the history of a topic; model_history.h names the files for its groups
 *   model_modify.c  schedule control, and looking messages up by key
 *   model_recur.c   recurring messages
 *   model_topic.c   topics, publishes
 *   model_held.c    timers and prepared messages of topics
 *   model_redrive.c redrives
 *   model_push.c    push targets
 *   model_failed.c  the dead letters of a queue
 *   model_pause.c   queues that rest
 *   model_frozen.c  frozen queues, topics and features
 *   model_acked.c   messages that are kept after their ack
 *   model_job.c     the status of jobs
 *   model_standing.c  the state of a job, and the position of a retry
 *   model_bundle.c  bundles and their final jobs
 *   model_expire.c  what is over its time, what is purged
 *   model_gap.c     the gaps of cluster time
 *   model_once.c    dedup ids
 *   model_tx.c      transactions
 *   model_consumer.c  consumer sessions
 *   model_retry.c   how long a failed message waits
 *   model_simple.c  operations whose draw and model are a few lines each
 *   model_user.c    users, tokens, rights */
#ifndef HF_TESTS_MACHINE_MODEL_INSIDE_H
#define HF_TESTS_MACHINE_MODEL_INSIDE_H

#include "tests/machine/model.h"
#include "tests/machine/model_bundle.h"
#include "tests/machine/model_frozen.h"
#include "tests/machine/model_history.h"
#include "tests/machine/model_job.h"
#include "tests/machine/model_standing.h"

/* Why a message is given up. */
void model_clear_suspicion(struct model_message *msg);
bool model_has_crashed_too_often(const struct model_config *c, const struct model_message *msg);

enum model_cause {
    MODEL_USED_UP,
    MODEL_OUT_OF_TRIES, /* by the `max_failures` of a fail, and not by that of the queue */
    MODEL_CRASHED,
    MODEL_REJECTED,
    MODEL_EXPIRED,
    MODEL_DISPLACED
};

#define MODEL_MEMORY_MS 300000 /* how long acks and attempts are remembered */

/* False, with the reason in m->why. */
bool model_differ(struct model *m, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
bool model_same_status(struct model *m, int got, int wanted);

int model_queue_of(const struct model *m, struct slice name); /* -1: there is none */
struct model_message *model_find(struct model *m, uint64_t id);
/* It leaves, and the last one takes its place in the array. */
void model_take_away(struct model *m, struct model_message *msg);

void model_remember(struct model *m, uint64_t id, enum gone_reason reason,
                    uint32_t epoch);
enum gone_reason model_recall(const struct model *m, uint64_t id, uint32_t *epoch);

/* The length of a span without its gaps. */
int64_t model_seen_between(const struct model *m, int64_t from_ms, int64_t to_ms);
int64_t model_age_ms(const struct model *m, int64_t since_ms);
/* The first time that is not yet this old. */
int64_t model_younger_from(const struct model *m, int64_t age_ms);

static inline bool model_awaits_deletion(const struct model_message *msg)
{
    return msg->ttl_has_ended && msg->expires_ms != 0;
}

bool model_is_expired(const struct model *m, const struct model_message *msg);
void model_expire(struct model *m, struct model_message *msg);

/* At the end of an attempt: what is given up moves on, or is parked; what is over its time
 * and has nowhere to go expires. False: it goes on here. */
bool model_over(struct model *m, struct model_message *msg, bool given_up,
                enum model_cause cause);

uint64_t model_count_state(const struct model *m, int queue, enum message_state state);
uint64_t model_count_all(const struct model *m, int queue);
uint64_t model_count_bytes(const struct model *m, int queue);
/* What counts towards max_messages and max_bytes. */
struct model_use {
    uint64_t messages;
    uint64_t bytes;
};
struct model_use model_limit_use(const struct model *m, int queue);
enum { REFUSES, DEAD_LETTERS, DELETES }; /* The values of `on_full`. */
bool model_is_full(const struct model *m, int queue, uint64_t bytes);
/* Of a full queue: can the oldest messages make room for so many bytes? Make it. */
bool model_can_displace(const struct model *m, int queue, uint64_t bytes);
void model_displace(struct model *m, int queue, uint64_t bytes);
bool model_policy_set(struct model *m, const struct op_policy_set *op, int64_t lease,
                      const struct op_reply *reply);
/* So large that it never has room. */
bool model_is_too_large(const struct model *m, int queue, uint64_t bytes);
bool model_is_too_large_to_move(const struct model *m, int queue,
                                const struct model_message *msg);
bool model_entry_is_too_large(const struct model *m, int queue,
                              const struct op_send_entry *e);

/* An EXCUSE covers the leases that began within a second of a leader's failure. */
bool model_is_excused(const struct model *m, int64_t leased_ms);
bool model_is_given_up(const struct model_config *c, const struct model_message *msg);
/* It has left its place: to the dead-letter queue, or PARKED where it is. Says whether
 * it moved. A group that is to wait for its dead keeps them; what expired is not dead.
 */
bool model_give_up(struct model *m, struct model_message *msg, enum model_cause cause);
void model_dead_letter(struct model *m, struct model_message *msg, int to, enum model_cause cause);
/* Dead letters whose queue was missing move on at the next FIRE. */
void model_stranded_begin(struct model *m, int queue);
void model_stranded_fire(struct model *m, int queue);

/* Every change of state: a message leaves its place, and enters one. */
void model_leave(struct model *m, struct model_message *msg);
void model_enter(struct model *m, struct model_message *msg, enum message_state state);

int model_tag_of(struct slice tag);
/* An absent one lets all pass. */
const struct model_filter *model_filter_of(struct slice text);

int model_group_of(struct slice name);
/* The group of the tenant that these attributes name, or 0; and the reverse. */
int model_tenant_of(struct slice attributes);
struct slice model_tenant_attributes(int group);
/* The ordinary group that has the tenant's id as its name. */
int model_group_of_tenant(int tenant);
/* Whether a peek, a purge and the `failed` commands select it by this name, from level 11 on. */
bool model_belongs_to(const struct model_message *msg, int group);
bool model_has_runs(const struct model_config *c);
/* Can a receive get any ready message of an open group, and not only the first? */
bool model_offers_all(const struct model *m, int queue);
/* Does the order of a group apply to it? */
bool model_is_ordered(const struct model_message *msg);
/* The attributes of the queue have changed; fair_now: to take turns. */
void model_groups_changed(struct model *m, int queue, bool fair_now);
/* The first message of the line that has one of these tags: it has no group, or is the
 * head of one that is open. */
struct model_message *model_line_first(struct model *m, int queue, uint32_t tags,
                                       uint32_t group_tags);
/* False: the message is not in the line. */
bool model_line_spot(struct model *m, const struct model_message *msg,
                     struct model_spot *spot);
/* A run of one group that a receive takes. */
struct model_run {
    int group;
    int64_t left;
    struct model_message end; /* the first that another receive has leased; id 0: none */
};
void model_run_begin(struct model *m, const struct model_message *head, bool independent,
                     struct model_run *run);
struct model_message *
model_run_next(struct model *m, int queue,
               const struct model_run *run); /* NULL: it is over */
void model_served(struct model *m, const struct model_message *msg,
                  struct model_run *run);
/* The lease of this one has ended: the first of its run of which that is so. */
struct model_message *model_run_first(struct model *m, struct model_message *lapsed);
/* An attempt ended, and its message is not gone: the later ones of its run go back. */
void model_return_run(struct model *m, const struct model_message *ended,
                      bool undelivered);
/* May a message that is READY again be leased again by who held it? */
void model_group_review(struct model *m, int queue, int group);
void model_assign_partitions(struct model *m, int queue);
bool model_ends_run(struct model *m, const struct model_message *last);
bool model_group_allows(struct model *m, const struct model_message *msg);
/* Is it the next of its group, in whichever state it waits? */
bool model_group_admits(struct model *m, const struct model_message *msg);
/* An entry as a send with `in_order` stores it. */
struct op_send_entry model_in_order(const struct model *m, int queue,
                                    const struct op_send_entry *e);
/* A delivery did not reach its receiver. */
void model_undelivered(struct model *m, struct model_message *msg);

/* Which of model_retries; it may lack the steps that it names, and the queue too. */
int model_retry_of(struct slice raw);
bool model_retry_fits(const struct model_config *c, int retry);
/* The wait before the next attempt, without the share of jitter. */
int64_t model_retry_base(const struct model *m, const struct model_message *msg,
                         int64_t *jitter);

bool model_user(struct model *m, const struct op_request *q,
                const struct op_reply *reply);

/* When an entry is due, or why it cannot be. */
int model_when(const struct model *m, int queue, const struct op_send_entry *e,
               int64_t *due_ms);
/* Whether the current request may exceed the limits of this queue. */
/* Whether it acks from a full queue. Its queues must exist. */
bool model_tx_overfills(struct model *m, const struct op_tx *op);
bool model_may_overfill(const struct model *m, int queue);
/* Ended bundles belong to the history that a purge removes. */
void model_bundle_purge(struct model *m, int queue, int64_t before_ms);
/* What one entry should give; HF_OK with when it is due. */
int model_send_verdict(const struct model *m, int queue, const struct op_send_entry *e,
                       int64_t *due_ms);
struct model_message *model_add_message(struct model *m, int queue,
                                        const struct op_send_entry *e, int64_t due_ms);

/* The same, but it displaces nothing. */
struct model_message *model_store_message(struct model *m, int queue,
                                          const struct op_send_entry *e, int64_t due_ms);

/* The nearest priority to its rank. */
uint32_t model_priority(const struct model_message *msg);
/* A message that has left its place is handed out. */
void model_lease(struct model *m, struct model_message *msg, int64_t lease);
/* In order of priority, position and id. */
bool model_comes_before(const struct model_message *a, const struct model_message *b);

/* ---- model_message.c ---- */

struct record;

/* The record of a field of `outer` that holds records. */
const struct record *model_inner_record(const struct record *outer, unsigned field);
/* A copy that lives as long as the model, as do the results of the next two. */
struct op_send_entry *model_keep_entry(struct model *m, const struct op_send_entry *e);
/* A list of keys with this one in front, unless it has it. */
struct slice model_keys_with(struct model *m, struct slice keys, struct slice key);
/* The notice of the copies that this subscriber gets; it may be absent. */
struct slice model_notice(struct model *m, const struct model_topic *t, int queue);

struct model_shown {
    struct op_message message;
    struct op_dead_letter letters[LIMIT_DEAD_LETTERS];
};

struct message_id model_id(int64_t sent_ms, uint64_t id);
/* The fields that every stored message shows alike. */
struct op_message model_describe_sent(const struct op_send_entry *sent, int64_t sent_ms,
                                      uint64_t id, uint32_t rank);
/* As a peek must show it. */
void model_describe(const struct model *m, const struct model_message *msg,
                    struct model_shown *shown);
bool model_same_message(struct model *m, const struct op_message *wanted,
                        const struct op_message *got);
bool model_check_shown(struct model *m, const struct model_message *msg,
                       const struct op_message *got);
/* The message at this position of the response to a receive. */
bool model_check_received(struct model *m, const struct model_message *msg,
                          const struct op_receive *op, const struct op_receive_reply *got,
                          uint32_t position);

/* Which of k0, k1, ... are in a list of keys. */
uint32_t model_keys(struct slice keys);

/* An entry with a dedup id. */
bool model_once_send(struct model *m, int queue, const struct op_send_entry *e,
                     const struct op_send_result *got, bool *accepted);
/* Another message holds the dedup id that this one would need in `queue`. */
bool model_once_taken(struct model *m, int queue, const struct model_message *msg);
/* A message that has entered its queue without a send takes its dedup id. */
void model_once_take(struct model *m, const struct model_message *msg);
void model_once_fire(struct model *m, int queue);
void model_once_drop(struct model *m, int queue);

/* May a numbered request go on? The status; then *known is what is remembered of it, or
 * NULL. */
int model_number(struct model *m, struct slice session, uint32_t epoch,
                 uint64_t sequence, int kind, struct model_session **s,
                 struct model_result **known);
/* Room for its results; NULL: the driver keeps away from this. */
struct model_result *model_keep_number(struct model_session *s, uint64_t sequence,
                                       uint32_t count);

/* Room for one more at the end. */
struct model_message *model_make_message(struct model *m);

/* Its ack was counted; it is still in the list of messages. */
void model_acked(struct model *m, const struct model_message *msg);
uint64_t model_count_acked(const struct model *m, int queue, uint64_t *bytes);
void model_acked_fire(struct model *m, int queue);
uint64_t model_acked_purge(struct model *m, int queue, int64_t before_ms, enum act act);
/* The first that was acked at this time or later, or NULL. */
struct model_acked *model_acked_oldest(struct model *m, int queue, int64_t from_ms);
struct model_acked *model_acked_find(struct model *m, int queue, uint64_t id);
bool model_replay(struct model *m, const struct op_replay *op,
                  const struct op_reply *reply);

/* What is due, or over its ttl, in one queue, leases apart; what is over its
 * retention. */
void model_fire_times(struct model *m, int queue);
void model_fire_retention(struct model *m, int queue);
/* When a purge began: the next id, and the time. */
struct model_moment {
    uint64_t id;
    int64_t ms;
};

/* A group's copy of an earlier publish counts as earlier, even if it was made later. */
bool model_came_before(const struct model *m, const struct model_message *msg,
                       struct model_moment moment);
uint64_t model_purge_some(struct model *m, int queue, const struct op_queue_purge *op);

bool model_push(struct model *m, const struct op_request *q, const struct op_reply *reply);
void model_push_drop(struct model *m, int queue);
/* The status of a receive with `push_version` whose queues exist. */
int model_push_verdict(const struct model *m, const struct op_receive *op);
/* May such a receive take one more message, and would that be a probe? */
bool model_push_admits(struct model *m, int queue);
bool model_push_probes(const struct model *m, int queue);
struct model_message *model_push_next_probe(struct model *m, int queue,
                                            struct model_spot *spot);
void model_push_fire(struct model *m, int queue);
void model_push_probed(struct model *m, const struct model_message *msg,
                       struct model_spot spot);
bool model_push_is_probe(const struct model *m, const struct model_message *msg);

bool model_paused(const struct model *m, int queue, enum pause_mode what);
void model_pause_end(struct model_queue *q);
void model_pause_fire(struct model *m, int queue);
bool model_pause(struct model *m, const struct op_pause *op,
                 const struct op_reply *reply);
bool model_check_pause(struct model *m, int queue, const struct op_queue_info *info);

bool model_queue_create(struct model *m, const struct op_queue_create *op,
                        const struct model_config *config,
                        const struct op_reply *reply);
bool model_queue_set(struct model *m, const struct op_queue_set *op,
                     const struct model_config *config, const struct op_reply *reply);
bool model_queue_purge(struct model *m, const struct op_queue_purge *op,
                       const struct op_reply *reply);
bool model_queue_delete(struct model *m, const struct op_queue_delete *op,
                        const struct op_reply *reply);
bool model_receive_cancel(struct model *m, const struct op_request *q,
                          const struct op_reply *reply);
bool model_session_close(struct model *m, const struct op_request *q,
                         const struct op_reply *reply);
bool model_session_open(struct model *m, const struct op_session_open *op,
                        const struct op_reply *reply);
bool model_send(struct model *m, const struct op_send *op,
                const struct op_reply *reply);
bool model_receive(struct model *m, const struct op_receive *op,
                   const struct op_reply *reply);
bool model_settle(struct model *m, const struct op_settle *op,
                  const struct op_reply *reply);
/* False: it has expired instead. */
bool model_unpark(struct model *m, struct model_message *msg);
bool model_kick(struct model *m, const struct op_kick *op,
                const struct op_reply *reply);
bool model_reclaim(struct model *m, const struct op_reclaim *op,
                   const struct op_reply *reply);

bool model_send_one(struct model *m, int queue, const struct op_send_entry *e,
                    const struct op_send_result *got, bool *accepted);
bool model_settle_one(struct model *m, int queue, const struct op_settle *op,
                      const struct op_settle_entry *e,
                      const struct op_settle_result *got);
/* A receipt that is the last one; got NULL: only m->settled is wanted. */
bool model_settle_current(struct model *m, struct model_message *msg,
                          const struct op_settle *op, const struct op_settle_entry *e,
                          const struct op_settle_result *got);
/* A message was handed out under a session, or ended by its receipt. */
bool model_lend(struct model *m, struct slice session, const struct model_message *msg);
void model_settled(struct model *m, const struct model_message *msg);
bool model_heartbeat(struct model *m, const struct op_heartbeat *op,
                     const struct op_reply *reply);
bool model_tx(struct model *m, const struct op_tx *op, const struct op_reply *reply);

/* The queue is another one's now: everything of its life before is forgotten. */
void model_arrive(struct model *m, struct model_message *msg, int queue);
void model_arrive_at(struct model *m, struct model_message *msg, int queue, int64_t position_ms);

bool model_topic(struct model *m, const struct op_request *q,
                 const struct op_reply *reply);
bool model_publish(struct model *m, const struct op_publish *op,
                   const struct op_reply *reply);
void model_topic_drop_queue(struct model *m, int queue);
/* The queues that want a message, in the order of their numbers; or -1 and why none gets it.
 * Without `status` none is asked whether it can take it. */
int model_targets(const struct model *m, const struct model_topic *t,
                  const struct op_send_entry *e, int *targets, int64_t *due_ms, int *status,
                  uint32_t *skipped);
uint32_t model_count_subscribers(const struct model_topic *t);
/* Whether the topic rejects publishes and commits, because nothing would keep their messages. */
bool model_lacks_audience(const struct model *m, const struct model_topic *t);
/* The queue subscribes to everything, without labels. */
void model_subscription_begin(struct model_topic *t, int queue);
bool model_subscription_wants(const struct model_topic *t, int queue,
                              const struct op_send_entry *e);
/* A message that has just been stored is a copy of this publish. */
void model_mark_copy(struct model *m, const struct model_topic *t, struct model_message *msg,
                     struct message_id publish);
/* Count a message that `copies` subscribers have got, and keep it in the history. Returns the count
 * for the response. */
int model_count_routed(struct model *m, struct model_topic *t, const struct op_send_entry *e,
                       struct message_id publish, int64_t due_ms, int copies);
/* `skipped` has the bits that model_targets has set, one for each queue. */
void model_count_skipped(struct model_topic *t, uint32_t skipped);

bool model_held(struct model *m, const struct op_request *q, const struct op_reply *reply);
/* The present, unless the delay or the time is later. */
int64_t model_due_ms(const struct model *m, struct optional_ms delay, struct optional_ms at);
void model_open_timers(struct model *m, struct model_topic *t);
/* The result of a publish that repeats a dedup id, or NULL if the topic does not know the id. */
const struct op_publish_result *model_first_publish(const struct model *m,
                                                    const struct model_topic *t,
                                                    const struct op_send_entry *e);
void model_note_publish(struct model_topic *t, const struct op_send_entry *e,
                        const struct op_publish_result *result);
bool model_hold_timer(struct model *m, struct model_topic *t, const struct op_send_entry *e,
                      const struct op_publish_result *got, bool *accepted);
/* In a holding queue; state 0: in any. */
uint64_t model_held_count(const struct model *m, uint32_t queue, enum message_state state);
/* The topic is deleted. */
void model_held_drop(struct model *m, const struct model_topic *t);

bool model_redrive_start(struct model *m, const struct op_redrive_start *op,
                         const struct op_reply *reply);
bool model_redrive_control(struct model *m, const struct op_redrive_control *op,
                           const struct op_reply *reply);

/* True: the request repeats a cancel that has succeeded, and *same says whether the reply is right. */
bool model_cancel_repeats(struct model *m, bool topic, const struct op_modify *op,
                          const struct op_reply *reply, bool *same);
/* Apply a change that is allowed. False: the message had expired instead. */
bool model_change(struct model *m, const struct op_modify *op, struct model_message *msg,
                  int64_t due_ms);
bool model_modify(struct model *m, const struct op_modify *op,
                  const struct op_reply *reply);

bool model_recur_set(struct model *m, const struct op_recur_set *op,
                     const struct op_reply *reply);
bool model_recur_run(struct model *m, const struct op_recur_run *op,
                     const struct op_reply *reply);
bool model_recur_remove(struct model *m, const struct op_recur_remove *op,
                        const struct op_reply *reply);
/* The queue was deleted. */
void model_recur_drop(struct model *m, int queue);
/* The first rule of a queue with this key or a later one; false: there is none. */
bool model_recur_next(struct model *m, int queue, int *key);
/* It goes on in another queue. False: it does not fit there. */
bool model_recur_bring(struct model *m, int queue, int to, int key, bool dry_run);

/* ---- model_rate.c; group 0 stands for the queue's own limit ---- */

bool model_rate_allows(const struct model *m, int queue, int group);
void model_rate_charge(struct model *m, int queue, int group);
void model_rate_refund(struct model *m, int queue, int group, int64_t taken_ms);
/* Before the queue gets these attributes. */
void model_rate_configure(struct model *m, int queue, const struct model_config *c);
void model_rate_fire(struct model *m, int queue);
void model_rate_review(struct model *m, int queue, int group);
/* Pause a group until this time, or resume it with 0. */
void model_rate_pause(struct model *m, int queue, int group, int64_t until_ms);

#endif
