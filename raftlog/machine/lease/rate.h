/* rate.h: the attribute `rate` of a queue (level 4). The arithmetic is in bucket.h.
 *
 * A limit must hold for all consumers together and across a change of leader, so its token bucket
 * is in the queue's record. Each delivery takes from the bucket, and a receive gets nothing while
 * the bucket is empty.
 *
 * Every delivery counts, retries too. A repeated receive does not. From level 5 on, a delivery
 * that is taken back is refunded; a purge gives nothing back. No command ends a wait: the leader
 * computes from machine_queue when the next delivery is allowed.
 *
 * A queue is at its limit from a delivery that uses up the bucket until the next delivery, but
 * at most until the slack has passed after that one became possible. */
#ifndef HF_RAFTLOG_RATE_H
#define HF_RAFTLOG_RATE_H

#include "raftlog/machine/state.h"

struct bucket_rule rate_rule(const struct queue *q);
/* How many deliveries `rate` allows now; UINT64_MAX without a limit. */
uint64_t rate_room(const struct machine *m, const struct queue *q);
/* Count one delivery. */
void rate_charge(struct machine *m, struct queue *q);
/* Take back the delivery that was counted at `taken_ms`. */
void rate_refund(struct machine *m, struct queue *q, int64_t taken_ms);
/* Call before the queue gets these attributes. */
void rate_configure(struct machine *m, struct queue *q,
                    const struct queue_config *config);

/* If the queue is at its limit: when the next delivery is allowed, at least now_ms. Else 0. */
int64_t rate_limited_until(const struct queue *q, int64_t now_ms);
/* The total time that the queue has spent at its limit. */
uint64_t rate_limited_ms(const struct queue *q, int64_t now_ms);

#endif
