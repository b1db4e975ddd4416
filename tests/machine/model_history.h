/* model_history.h: the history of a topic, and the consumer groups that read it.
 *
 * The contract (docs/rocketmq-reference.md) says which messages a group is owed, but leaves open when
 * it copies them and when it rests. So the model keeps the debts, and reads from the machine how far
 * a group has got. It then makes the same copies, and checks that each change was permitted.
 *
 *   model_history.c   the messages of a history
 *   model_backfill.c  what requests do to a group: joining, leaving, resets, purges, resends
 *   model_follow.c    what a group does by itself */
#ifndef HF_TESTS_MACHINE_MODEL_HISTORY_H
#define HF_TESTS_MACHINE_MODEL_HISTORY_H

#include "tests/machine/model.h"

/* ---- model_history.c ---- */

void model_history_begin(struct model *m, struct model_topic *t);
/* Keep a message that has just been routed. `due_ms` is the present unless it has a delay. */
void model_history_add(struct model *m, struct model_topic *t,
                       const struct op_send_entry *sent, struct message_id publish,
                       int64_t due_ms);
/* Returns NULL if the history lacks the message. */
struct model_kept *model_history_find(const struct model_topic *t, uint64_t id);
void model_history_fire(struct model *m, struct model_topic *t);
/* The topic is deleted. */
void model_history_drop(struct model *m, struct model_topic *t);
bool model_history_change(struct model *m, struct model_topic *t,
                          const struct op_topic_history *op,
                          const struct op_reply *reply);
/* How long a message stays once the topic has had a subscriber. */
int64_t model_history_keep_ms(const struct model_topic *t);
/* `all` is what a search without conditions has found. */
bool model_history_check(struct model *m, const struct model_topic *t,
                         const struct op_receive_reply *all);

/* ---- model_backfill.c ---- */

/* The topic of which the queue is a group by its name, or NULL. */
struct model_topic *model_backfill_topic(struct model *m, int queue);
bool model_backfill_is_detached(const struct model *m, const struct model_topic *t,
                                int queue);
/* Whether a group other than this one subscribes to the topic. */
bool model_backfill_has_peer(struct model *m, const struct model_topic *t, int queue);
/* Whether this is the request of a consumer that creates its own group. */
bool model_backfill_takes(struct model *m, const struct model_topic *t, int queue,
                          const struct op_topic_subscribe *op);
/* Apply such a request. Returns whether the group existed. */
bool model_backfill_join(struct model *m, struct model_topic *t, int queue,
                         bool from_first);
/* Any other request gives the queue a new subscription. `source` is its `copy_from`, or -1. Returns
 * whether the history supplies the earlier messages instead. */
bool model_backfill_subscribe(struct model *m, struct model_topic *t, int queue,
                              int source);
/* An operator changes the subscription, so the group never rests again. */
void model_backfill_make_lasting(struct model *m, struct model_topic *t, int queue);
void model_backfill_attach(struct model *m, struct model_topic *t, int queue);
void model_backfill_unsubscribe(struct model *m, struct model_topic *t, int queue);
/* The queue is no group of this topic any longer, and is owed nothing. */
void model_backfill_forget(struct model *m, struct model_topic *t, int queue);
void model_backfill_start_from_first(struct model *m, int queue);
/* A consumer uses the queue. If its group was absent for the history's whole period, the messages
 * that wait for it may have begun to give way. */
void model_backfill_note_life(struct model *m, int queue);

/* These return how many of the messages that wait in the history count as purged. */
uint64_t model_backfill_purge_all(struct model *m, int queue);
uint64_t model_backfill_purge_some(struct model *m, int queue, int64_t before_ms,
                                   uint64_t before_id);

/* Whether this REPLAY is about the history. If it is, model_backfill_replay applies it. */
bool model_backfill_takes_replay(struct model *m, int queue,
                                 const struct op_replay *op);
bool model_backfill_replay(struct model *m, int queue, const struct op_replay *op,
                           const struct op_reply *reply);
/* Where a copy of a kept message stands in the queue. */
int64_t model_backfill_position_ms(const struct model *m, int queue,
                                   const struct model_kept *kept);
struct model_message *model_backfill_store(struct model *m, int queue,
                                           const struct model_kept *kept,
                                           int64_t position_ms);

/* ---- model_follow.c ---- */

/* Give the group its copy of a message that it is owed. */
bool model_follow_copy(struct model *m, int queue, const struct model_kept *kept);
/* Call this after each command. */
bool model_follow_groups(struct model *m);
/* Call this when a group has nothing due. Returns false if it should have caught up. */
bool model_follow_is_timely(struct model *m, int queue);
/* Whether the group still lacks messages for which a redrive waits, and whether it cannot copy now. */
bool model_follow_is_catching_up(const struct model *m, int queue, bool *is_held_up);
/* Whether the machine has not ended this redrive yet. */
bool model_follow_redrive_runs(const struct model *m, uint64_t number);
/* How many messages the machine has in this history. */
uint64_t model_follow_history_count(const struct model *m, const struct model_topic *t);

#endif
