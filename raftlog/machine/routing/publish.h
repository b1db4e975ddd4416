/* publish.h: the step from a topic to its subscribers, for messages that a topic holds. */
#ifndef HF_RAFTLOG_PUBLISH_H
#define HF_RAFTLOG_PUBLISH_H

#include "raftlog/machine/place.h"
#include "raftlog/machine/routing/topic.h"

/* From this level on, a publish that is routed at once can have a dedup id. */
#define LEVEL_PUBLISH_ONCE 9U

/* The subscriptions of a topic, read once for a command. */
struct audience {
    struct slice topic;
    struct queue *history; /* NULL if the topic has none. */
    struct history_draft
        *draft;        /* Of that history's filter; only while PUBLISH is applied. */
    bool may_be_empty; /* The publisher accepts that nothing keeps its messages. */
    uint32_t count;
    struct topic_subscription subs[LIMIT_SUBSCRIBERS];
};

/* False: the store has failed. */
bool publish_audience(struct machine *m, struct slice topic, struct audience *out);

/* Store a message in a holding queue (holding.h), unless its dedup id is known. The entry's delay
 * is its time there. It is rejected if a subscriber would reject a copy now: that bounds what
 * publish_held later puts into a full queue. */
void publish_hold(struct machine *m, struct queue *q, const struct audience *audience,
                  const struct op_send_entry *e, struct op_send_result *result);

/* Route a held message whose entry was dropped: it becomes the original of its copies, under the
 * same id. Only a subscriber that may be skipped (skipping.h) can reject it.
 * Counts it in `topic`, which the caller stores. Returns the
 * number of copies, and adds its work, in records of a FIRE, to *cost. */
uint32_t publish_held(struct machine *m, struct queue *q,
                      const struct audience *audience, struct topic *topic, uint64_t id,
                      const struct slot *slot, uint32_t *cost);

/* What a stored message has besides its entry. */
struct publish_source {
    int64_t sent_ms;
    uint32_t checksum_error; /* It is not 0 if the content is damaged: see damage.h. */
};

/* A stored message as an entry. It is in `arena`, so it survives writes to the store. */
int publish_read(struct machine *m, uint64_t id, struct arena *arena,
                 struct op_send_entry *e, struct publish_source *source);

/* Send `to` copies of the ready messages of `from`: see `copy_from` of TOPIC_SUBSCRIBE. */
void publish_backlog(struct machine *m, const struct queue *from, struct queue *to);

/* Fails with NoSubscriber if nothing would keep a message, whatever its content is. `error` may be
 * NULL. Below this level, such a message was dropped. */
#define LEVEL_NEEDS_SUBSCRIBER 11U
int publish_check_audience(struct machine *m, const struct audience *audience,
                           struct op_error *error);

/* Subscribers take a held message whatever their limits say, so none is routed while one of these
 * two functions finds a queue. Both ignore the subscriptions that may be skipped. */

/* A subscriber that is frozen, or NULL. */
const struct queue *publish_frozen_subscriber(const struct audience *audience);
/* A subscriber whose budget is overdrawn (budget.h), or NULL. An empty queue does not count: its
 * consumers could not make room, and the held messages themselves may fill the budget.
 *
 * From this level on, only the topic's own budgets count, so that no team stops the timers of
 * another. The excess is bounded, because the topic accepts no more for a full subscriber. */
#define LEVEL_OWN_TIMERS 8u
struct queue *publish_overdrawn_subscriber(struct machine *m,
                                           const struct audience *audience);

#endif
