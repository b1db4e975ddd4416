/* attempt.h: a receive that is repeated under the same attempt id gets the same
 * messages.
 *
 * `attempt`, key: bucket u32, queue u32 (the first one asked), attempt 16 bytes; value:
 * i64 stamp, u16 count, then per message queue u32, id u64, epoch u32, first deadline
 * i64. Remembered for LIMIT_ACK_MEMORY_MS; buckets are in time order, so forgetting is a
 * bounded delete at the low end.
 *
 * From level 4 on, the key of a new record has a u32 behind the bucket: ATTEMPT_NUMBERED plus a
 * serial number that rises within the bucket. So records are appended to the tree, whatever their
 * queues and ids, instead of changing one page each. attempt_index.h finds them. A bucket has one
 * record at most for a queue and id, in either form.
 *
 * A bucket is LIMIT_ACK_MEMORY_MS of time, or LIMIT_ATTEMPT_BYTES if these are reached
 * before: then the next bucket begins early, and so do all later ones (attempt_turns). The
 * present bucket and the one before it are known. A consumer that receives and gives back
 * as fast as it can shortens the memory and does not fill the store. */
#ifndef HF_RAFTLOG_ATTEMPT_H
#define HF_RAFTLOG_ATTEMPT_H

#include "raftlog/machine/state.h"

#define ATTEMPT_ID_BYTES           16u
#define ATTEMPT_KEY_BYTES          24u
#define ATTEMPT_NUMBERED_KEY_BYTES 28u
#define ATTEMPT_NUMBERED           0x80000000u /* above the number of any queue */

/* A message that a receive hands out. */
struct claim {
    struct queue *queue;
    uint64_t id;
    int64_t first_deadline_ms; /* of the receipt */
    int64_t deadline_ms;
    struct slot slot;
};

/* The messages of an earlier receive with this id, if all are still held under the
 * same receipts; else 0. */
uint32_t attempt_find(struct machine *m, uint32_t queue, struct slice attempt,
                      struct claim *claims, uint32_t capacity);
/* The same, but those that are still held, up to `capacity`. The others are released, and
 * leave their consumer session. `random` is that of the command. */
uint32_t attempt_salvage(struct machine *m, uint32_t queue, struct slice attempt,
                         struct claim *claims, uint32_t capacity, uint64_t random);
/* These ids, which stand side by side, will be looked up next. Their cache misses overlap. */
void attempt_prefetch(struct machine *m, uint32_t queue, struct slice attempts);
/* Is there a record of this id? Cheap; attempt_find may still find nothing held. */
bool attempt_known(struct machine *m, uint32_t queue, struct slice attempt);
void attempt_put(struct machine *m, uint32_t queue, struct slice attempt,
                 const struct claim *claims, uint32_t count);
uint32_t attempt_sweep(struct machine *m, uint32_t budget);
/* Build the indexes when the state is opened. It reads both buckets, in large requests. Returns the
 * store's status. */
int attempt_load(struct machine *m);

#endif
