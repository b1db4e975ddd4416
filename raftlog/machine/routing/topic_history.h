/* topic_history.h: the messages that a topic has routed, for consumer groups that come later.
 *
 * A topic has a history only if a request has asked for one, as RocketMQ's gateway does. It is a
 * third holding queue (holding.h), with the flag QUEUE_ROUTED. That queue gets a copy of each
 * routed message and keeps it as acked (acked.h). So the copies stand in the order of routing, share
 * their bodies with those of the subscribers, are removed by age, and give way when room is short.
 * backfill.h reads them.
 *
 * Until the topic has its first subscriber, nobody else has these messages. The history then
 * *protects* them: they stay longer and do not give way, so they can use up a budget.
 *
 * A group that is detached from the topic (backfill.h) has a *claim* on the messages that it would have
 * got as a subscriber. Those do not give way either, until it has been absent for as long as the
 * history keeps messages. The history's own `backfill` has the first claimed number, and the time at
 * which a FIRE computes that again. If such a group must subscribe early, it claims its whole gap.
 *
 * A publish with a delay is routed at once, and its position is its due time. Until then a recall finds
 * it by its keys. It only gets a mark, so that the messages keep their numbers. With `force`, the mark
 * is also set after the due time.
 *
 * The settings are attributes of the queue: `keep` is `retention`, and `absent_after` is `delay`.
 * Its counter `sent` numbers the messages. A copy has the priority 0 if its sender gave none. So the
 * rank 0 needs a mark; before level 11, it became the rank 1. */
#ifndef HF_RAFTLOG_TOPIC_HISTORY_H
#define HF_RAFTLOG_TOPIC_HISTORY_H

#include "raftlog/machine/routing/history_filter.h"
#include "raftlog/machine/routing/topic.h"

#define LEVEL_CLAIMANT  9U
#define LEVEL_RANK_ZERO 11U

/* The usual retention of a consumer group. A protected message stays this long. */
#define TOPIC_HISTORY_GROUP_MS (7 * 86400000LL)

/* Returns NULL if the topic has none. */
struct queue *topic_history_find(const struct machine *m, struct slice topic);
/* Begin the history of an existing topic, unless it has one. If a limit forbids that, a topic with
 * subscribers goes on without it. For any other, this fills in the reply's error and returns false. */
bool topic_history_begin(struct machine *m, const struct apply *a, struct slice topic);

static inline bool topic_history_protects(const struct queue *history)
{
    return history->config.value[QUEUE_retain_acked_low_disk] == 0;
}

/* How many of its oldest messages can give way. */
uint64_t topic_history_expendable(const struct queue *history);
/* Call this when a group's claim has begun, moved or ended. */
void topic_history_note_claim(struct machine *m, struct queue *history,
                              const struct queue *q);
void topic_history_review_claims(struct machine *m, struct queue *history,
                                 uint32_t *budget);

/* The group with the first claim on a history, if the claimed messages take a large part of `room_bytes`.
 * Otherwise NULL, also if `history` is NULL or another kind of queue. */
const struct queue *topic_history_claimant(const struct machine *m,
                                           const struct queue *history,
                                           uint64_t room_bytes);

/* A subscriber has got what it wants of the history. */
void topic_history_end_protection(struct machine *m, struct queue *history);

/* May the message be published? Returns HF_OK, or the status with `error` filled. */
int topic_history_check(struct machine *m, struct queue *history,
                        const struct op_send_entry *e, struct op_error *error);
/* Keep a message that is being routed. Its original already counts this copy. */
void topic_history_add(struct machine *m, struct queue *history,
                       struct history_draft *draft, const struct op_send_entry *e,
                       int64_t sent_ms, uint64_t original);

static inline bool topic_history_is_recalled(const struct slot *kept)
{
    return (kept->flags & SLOT_NO_SUCCESS) != 0;
}

/* Whether its sender gave a priority or a rank. The mark is a flag that kept copies do not need. */
static inline bool topic_history_has_priority(const struct slot *kept)
{
    return kept->priority != 0 || (kept->flags & SLOT_INDEPENDENT) != 0;
}

/* Whether the history has this message, and it is neither due nor recalled. */
bool topic_history_can_recall(struct machine *m, const struct queue *history,
                              uint64_t id, int64_t now_ms, struct slot *kept);

/* Fill in the size and the settings of the history of the topic `info->name`. */
void topic_history_describe(const struct machine *m, struct op_topic_info *info);

#endif
