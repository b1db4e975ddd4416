/* requeue.h: a retry waits its turn (level 11).
 *
 * If a message that failed kept its position, a few that always fail would stay in front of all
 * others. So it takes the time at which it becomes ready again as its position. Its slot keeps the
 * first position, from which its retention still counts.
 *
 * The indexes of ready messages are sorted by position, so they cannot tell when such a message
 * expires. While it is ready, it therefore has a further record in the tree of age.h:
 *
 *   `age`   key: queue u32 with the highest bit set, first position i64, id u64; value: u32 zero
 *
 * A message keeps its position where consumers rely on the order: in an ordered group, under
 * `single_active_consumer`, and in the queue of a beanstalkd tube.
 *
 * A message that is parked returns to its first position, and needs no record.
 *
 * Each record belongs to a ready message with that first position, and each such message has one,
 * unless it is purged. */
#ifndef HF_RAFTLOG_REQUEUE_H
#define HF_RAFTLOG_REQUEUE_H

#include "raftlog/machine/age.h"

#define LEVEL_REQUEUE 11U

/* A message that is in no place becomes ready at this time, after an attempt that failed. */
void requeue_retry(const struct machine *m, const struct queue *q, struct slot *slot,
                   int64_t ready_ms);
/* The same for the end of any wait in the lane SCHEDULED. Only a retry changes its position. */
void requeue_end_wait(const struct machine *m, const struct queue *q, struct slot *slot,
                      int64_t ready_ms);

struct slice requeue_key(uint8_t key[AGE_KEY_BYTES], uint32_t queue,
                         int64_t first_position_ms, uint64_t id);
/* A message that has a first position enters or leaves `ready`. */
void requeue_put(struct machine *m, const struct queue *q, uint64_t id,
                 const struct slot *slot);
void requeue_remove(struct machine *m, const struct queue *q, uint64_t id,
                    const struct slot *slot);

/* The queue's first record in the index from this first position and id on. */
bool requeue_first(struct machine *m, const struct queue *q, int64_t from_ms,
                   uint64_t from_id, int64_t *position_ms, uint64_t *id);
/* The earliest first position in the index, or INT64_MAX. */
int64_t requeue_oldest_ms(struct machine *m, const struct queue *q);
/* Remove the messages in the index whose retention has ended. */
void requeue_expire(struct machine *m, struct queue *q, uint32_t *budget);

#endif
