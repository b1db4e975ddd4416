/* active.h: the one consumer that a queue with single_active_consumer serves.
 *
 * Such a queue must never have leases with two consumers at once, even across a change of leader.
 * So the rule is part of the state. A consumer that receives while the queue has no lease becomes
 * the active one, and only that consumer gets further messages while any lease lasts. If it dies,
 * its leases expire, and the leader chooses the next among those that wait.
 *
 * A consumer is identified by a number (machine_receiver), which is derived from the consumer
 * session of its receives. Without a session, it is derived from the first half of the attempt
 * id, which is the same in all receives of a subscription. A receive with neither has the number
 * 0, and counts as a new consumer each time.
 *
 * I22: no lease of such a queue is older than active_since_ms. Leases from before the attribute
 * was set belong to no consumer, and `active` and active_since_ms are 0 until they have ended. */
#ifndef HF_RAFTLOG_ACTIVE_H
#define HF_RAFTLOG_ACTIVE_H

#include "raftlog/machine/state.h"

/* May this consumer be given messages now? */
bool active_admits(const struct queue *q, uint64_t consumer);
/* Call this before the consumer gets a message. It becomes the active one if the queue has no
 * lease. */
void active_begin(const struct machine *m, struct queue *q, uint64_t consumer);
/* For an expired lease whose message nobody has received since: whether another consumer has
 * become active meanwhile. `first_deadline_ms` is the deadline in the receipt. */
bool active_moved_on(const struct queue *q, const struct slot *slot,
                     int64_t first_deadline_ms);
/* Forget the active consumer, because single_active_consumer was changed. */
void active_forget(struct queue *q);

#endif
