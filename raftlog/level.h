/* level.h: the level of the cluster: which forms are written, and how commands are decided.
 *
 * The level is a number in the replicated state. What a node writes to the log or the state, and how it decides a
 * command, depends on the level at that entry and never on the program: so all nodes change at the same entry, also
 * when the log is applied again. A logged command raises it (COMMAND_LEVEL) once every member knows the next one;
 * it never falls. A node that does not know the level stops before it applies the command, and refuses to start on
 * such a state.
 *
 * Whatever changes what is logged, stored or decided belongs to a new level, a corrected fault too:
 *
 *     if (m->level >= 2) { as it is right } else { as it was }
 *
 *   1  release 0.1.0 (commit 21e217f), byte for byte
 *   2  the queue attributes `wait` and `single_active_consumer`; labels of queues, topics and subscriptions;
 *      when queues were made and changed
 *      the leader writes it into the membership when a member is reached at another address
 *      an ack is refused after its receipt has given the message back
 *      a dead-letter queue in use is InUse, not InvalidArgument, when it is deleted
 *      no consumer session is forgotten during a grace
 *      calendars are read as in a crontab (calendar.h)
 *      a recurring rule that gets another message keeps its times, and may say the first one
 *      a queue keeps messages of any age unless its `retention` is set (4 days before)
 *      the command RECLAIM
 *      ranks: priorities of 32 bits, given by a send, a release or a park
 *      MODIFY takes one message under a lease
 *      the commands POLICY_SET and USER_LIMIT
 *      the queue attributes `on_full`, `delete_unused_after` and `delete_unused`
 *      fallback subscriptions; a topic counts the messages that no queue took
 *      a redrive that moves a whole queue; so a message that moved can have a ttl
 *      `retry_max` does not cut the first wait
 *      a purge of a whole queue frees its dedup ids
 *   3  a publish that one queue takes is stored as a plain message, without an original
 *      a receive may take whole groups, whatever its filter says
 *      results that have left the window of a producer session are removed 32 at a time
 *   4  release 0.3.0:
 *      a published copy stores the MNS notice of its subscription; the attribute `MNS.Topic` is
 *      dropped if the message is too large with it; a subscription takes labels
 *      the queue attribute `temporary`; it also holds for unchanged queues of beanstalkd tubes (unused.c)
 *      a receive with `independent`, a send with `in_order`, a cancel with `include_returned`
 *      MODIFY takes the next message of a group
 *      an ack or extend with `any_delivery`; a `moved` record for the lease of a redelivery
 *      a release or fail with `backoff`
 *      dead letters that were parked for want of their queue move on when it exists again
 *      `on_expire=dead_letter` without a dead-letter queue parks instead of deleting
 *      a redriven message remembers when; a send may give `counted_bytes`
 *      the queue attributes `lease_backoff`, `rate`, `rate_period`, `rate_burst` and `group_rate`
 *      the command SIGN_IN_SET
 *      push targets: the commands PUSH_SET, PUSH_REMOVE and PUSH_CONTROL; a receive with `push_version`
 *      an index by age: `on_full` and `retention` find the oldest message among any number of ranks
 *      the command RECEIVE_CANCEL; a receive with `partial` or a session repeats what is left of its attempt
 *      the command SESSION_CLOSE; the first epoch of a producer session is its internal number
 *      a token that was created with another token of its user is removed with that one
 *      a subscription takes `where`; a replay takes `due_from`; the queue attribute `retain_acked_low_disk`
 *      a message with `counted_bytes` may exceed 4 MiB by LIMIT_UNCOUNTED_BYTES
 *      the commands FAILED_RETRY and FAILED_DELETE; the error of a failure keeps 2 KiB of both its ends
 *      a topic holds messages (holding.h): a publish with `route_when_due`; the commands TOPIC_PREPARE,
 *      TOPIC_DECIDE, TOPIC_CHECK, TOPIC_MODIFY and TOPIC_SET
 *      the record of a receive's attempt has a serial number in its key (attempt.h)
 *   5  release 0.4.0:
 *      suspects (lease/suspect.h): a receive with `isolate`, an extend with `isolation`
 *      a receive with `max_run`; a QUEUE_CREATE with `ensure`; a send with `park`
 *      the index of messages that wait for a retry (lease/retrying.h)
 *      a TOPIC_CHECK with `filter`; the publisher of a message, and `access` of a topic (routing/publisher.h)
 *      the permissions `schedule` and `backup`
 *      a parked message does not hold back a recurring rule with overlap=skip
 *      FAILED_RETRY keeps the order of a group
 *      a QUEUE_SET with `if_labels`; a TOPIC_SUBSCRIBE with `unique_label`
 *      a filter expression can list numbers after IN
 *      a release keeps its `reason`; a delivery that is taken back returns its share of `rate` and `group_rate`
 *      the breaker of a push target spreads its probes and reviews its waits (push/breaker.h)
 *      a node's data file may have runs (store/runs.h)
 *   6  release 0.5.0:
 *      the command RECOVER, and the progress of undos (recovery.h)
 *      a cancel with `attempt` is remembered with its result (cancel_attempt.h)
 *      partitions (lease/partition.h): a receive with `partitioned`, `receipt` or `unordered`
 *      the `checker` of a prepared message; a TOPIC_SUBSCRIBE with `replaces` or `copy_from`
 *      `delete_oldest` can displace all messages of a short queue (SHORT_QUEUE in steps.h)
 *      a FIRE can leave out what takes space (FIRE_SAVES_SPACE in command.h)
 *      with `fair`, an expired head lets no message of its group overtake a lease (group_room)
 *      stricter attributes hold at once for groups that wait for a review (group_should_close)
 *      an idle producer session ends with the first FIRE that removes any of its results
 *   7  release 0.6.0:
 *      an entry has an allowance for the work that stored data causes (allowance.h), and FIREs do
 *      the rest (deferred.h): deleting large bodies, displacing messages, and returning runs
 *      a receive stops removing expired messages, and moving messages into partitions, when the
 *      allowance is spent
 *      the first expired lease of a run is searched among its first RUN_SEARCHED leases
 *      after 2^31 queues, the numbers of deleted queues are used again (numbering.h)
 *      the 32-bit counters of a message, and the generation of `group_rate`, never return to 0 (counter.h)
 *      a FIRE's budget counts the bytes and calendars of recurring rules, and the filters of timers
 *      a step that moves or removes messages counts their keys (keys_cost)
 *      a step of POLICY_SET counts the policies that it applies to each queue
 *      a sender that skips numbers deletes its old results only within the allowance
 *      a transaction searches a queue's leases once for all its revokes, and a little further
 *      a policy takes `max_total_bytes` (budget.h); queues count what they are charged (charge.h)
 *      the rules and dedup ids of a deleted queue are swept at once, also if it had no messages
 *      sessions belong to a user, who has a share of them (session_share.h)
 *      the command TOPIC_SKIP (routing/skipping.h)
 *      the commands FREEZE and THAW: frozen queues, topics and features (frozen.h)
 *      `revoke` implies `include_returned`; a change by key remembers how many it left (modify.c)
 *      under until_done, a message that returns takes its dedup id again, or is skipped (once.h)
 *      the commands RETRYING_CHANGE and RECUR_RUN; errors are selected masked, or by a part (failed.h)
 *      the history of jobs (history/history.h): `keep_finished`, which `retain_acked` implies; an ack
 *      with `result`, an extend with `progress`, a purge with `history`
 *      bundles (bundle/bundle.h): the commands BUNDLE_OPEN, BUNDLE_CLOSE and BUNDLE_CANCEL; a message
 *      with `bundle`
 *      under `fair=group`, the tenants of SQS take turns (lease/tenant.h)
 *      a receive with `after_attempt`
 *      with `priority_aging`, a purged group does not take the age of a new one (group_head_position)
 *      a node's data file may have messages in fragments (store/fragments.h)
 *      a topic can have LIMIT_SUBSCRIBERS subscribers, of which LIMIT_SUBSCRIPTIONS have a filter
 *      requests with `reserve` or `overfill` (reserve.h)
 *   8  release 0.7.0:
 *      transactions that ack, and queues without a backlog, have the reserve (admission/reserve.h)
 *      TOPIC_PREPARE, BUNDLE_OPEN and BUNDLE_CLOSE have `reserve`; TOPIC_PREPARE has `overfill`
 *      a topic's first held message gets QueueFull in a full budget (admission/budget.h)
 *      budgets ignore expendable data; a purge of the history takes ended bundles (admission/expendable.h)
 *      timers wait only for their topic's budgets (routing/publish.h)
 *      very many leases get `moved` records (place.h); the unused time of a queue is logged (unused.h)
 *      the record of an ending names its queue and its kind (gone.h); an ack with `means` and `last_error`
 *      a bundle remembers the dedup ids of its parts, can require success, and is indexed when stuck
 *      the command BUNDLE_RELEASE; a cancel ends dead parts; MODIFY cancels a bundle by its name
 *      parts leave the bundles of a frozen queue alone, and are counted after the thaw (bundle/part.h)
 *      the cancel of a bundle reaches parts in a frozen queue after the thaw (bundle/cancel.h)
 *      a PUSH_SET with `unique_label`, and a TOPIC_SUBSCRIBE with `version`
 *      a leader that has stalled logs a GRACE (node/propose/stall.h)
 *      the command EXCUSE (frozen/excuse.h)
 *      a dead letter keeps the time of its first receive
 *      a retry or redrive allows for attributes that the sender did not count (admission/admit.h)
 *      undecided messages of MNS transaction queues expire (rules/undecided.h)
 *      the expiry timer of a dedup id repeats a part of its record (once.h)
 *      a node's data file may have filters and tombstones, and runs in more trees (store/scatter.h)
 *      the history of a topic (routing/topic_history.h), and the groups that read it (routing/backfill.h)
 *      due checks are also indexed by their checker (routing/publisher.h)
 *      a queue with a reused number takes over no rule or moved message of the old one (numbering.h)
 *      an error does not name the queue of an unrelated dead letter (lookup.h)
 *      a token that is stored again unchanged keeps its logins (access/user.h)
 *   9  release 0.8.0:
 *      every publish can have a dedup id; a TOPIC_SET with `dedup_window` (routing/publish.c)
 *      a node's data file may have floors (store/floors.h)
 *      a shorter `dedup_window` frees the ids that are stored (once.h)
 *      entries carry the offset of dates, which calendars follow (date_offset.h)
 *      the permission `view`
 *      a group that is behind copies whenever it has room (routing/backfill_copy.c)
 *      a QUEUE_CREATE with `from_first`; a history notes who has its first claim (routing/backfill.h)
 *  10  release 0.9.0:
 *      crashes are counted, and delay a job; the attribute `max_crashes` (lease/suspect.h)
 *      failed messages are selected by tag, key and group, and grouped by their exception (lease/failed.h)
 *      RETRYING_CHANGE with `include_ready` parks the ready messages that have failed
 *      the queue attribute `group_order`, and a group notes that it has a run (lease/group.h)
 *      the command QUEUE_PURGE_GROUP
 *      a REPLAY by id takes a message from the history of the group's topic (routing/backfill_copy.h)
 *  11  release 0.10.0:
 *      errors are grouped by all lines of their exception, and selected outside their trace (lease/failed.h)
 *      a topic's history keeps the rank 0 (routing/topic_history.h)
 *      a QUEUE_CREATE with `update` (ensure.h)
 *      a slot records whether its last attempt failed; a postponed job has a count of its own (standing.h)
 *      RETRYING_LIST, and a RETRYING_CHANGE that parks or deletes, include the retries that are due
 *      a job that an operator has parked blocks its ordered group, and can be replaced
 *      a dead letter frees its dedup id, also if it is parked
 *      a cancel with `include_ready` covers every ready message
 *      all commands select the same messages by group (lease/group_select.h)
 *      a slot and a dead letter record the time of the last failure; the `failed` commands take `since`
 *      the `failed` commands follow the index of keys for a `key`, in the order of the ids
 *      an index of due retries, and of ready messages that have left their group (lease/returned.h)
 *      a QUEUE_PURGE or a MODIFY with `tag`
 *      a retry takes its place by the time at which it is ready again (lease/requeue.h)
 *      priorities and filters apply within a group without an order (lease/candidate.h)
 *      the default of `retry_max` is an hour (a minute before)
 *      a firing that a paused or full queue rejects stays due; its send time is the planned one
 *      a RECUR_SET without `catch_up` means one (skip before)
 *      a GRACE can carry a gap, for which nothing is deleted (seen_time.h)
 *      a message whose `ttl` has ended only through a gap is parked instead of deleted (place.h)
 *      the expiry of a token follows the date (date_offset.h)
 *      a change of settings that would delete stored data needs `force` (loss.h)
 *      so does deleting a queue with recurring rules, or a topic with messages in its history
 *      the limits of a policy, the zone of a rule and the filters of a subscription stay if a request omits them
 *      a TOPIC_SUBSCRIBE with a new `where` that compares with a bare word needs `force` (rules/filter.h)
 *      a TOPIC_SUBSCRIBE with a filter in another syntax needs `force` (rules/filter_doubt.h)
 *      a topic without a subscriber or a history rejects publishes, and keeps its due timers
 *      a leader ends a user's access only with a choice about its dependents; that choice is not logged
 *      an extend with `checkpoint` (history/notes.h); a fail with `max_failures`
 *      a release with `pause_group`, and the command QUEUE_RESUME_GROUP (lease/group_rate.h)
 *      the filter of a receive can have LIMIT_RECEIVE_FILTER bytes
 *      a batch with `counted_bytes` may exceed 1 MiB by LIMIT_UNCOUNTED_BYTES
 *      a topic's history has filters of its keys and ids (routing/history_filter.h)
 *      a SEND, SETTLE or RECEIVE can stand for several requests (machine/merged.h)
 *      a redrive with a filter follows the index of tags, and passes no other message (lease/redrive.h)
 *      a move to another queue forgets an earlier ack of the same minute (gone.h)
 *      a group's reset also replaces a copy that is due but still scheduled (routing/backfill_copy.c)
 *      a TOPIC_HISTORY with `force` also recalls messages that are due (routing/topic_history.c)
 */
#ifndef HF_RAFTLOG_LEVEL_H
#define HF_RAFTLOG_LEVEL_H

/* The range of levels whose states this program opens, and whose log entries it applies. */
#define LEVEL_LOWEST  1u
#define LEVEL_HIGHEST 11u

/* The lowest level at which a node serves requests: the highest level of the previous release. A
 * leader whose state is below it logs the raise first, and a peer whose program lacks it is
 * rejected. So only the state machine and the store have rules for the levels below. */
#define LEVEL_SERVED 10u

#endif
