/* retrying.h: the scheduled messages that wait for a retry (level 5).
 *
 * They share the lane SCHEDULED with delayed messages, of which a queue can have millions. This
 * index lists them without a search, and `retrying` of the queue counts them.
 *
 *   `retrying`   key: queue u32, due i64, id u64; value: u64 floor id of the queue at that time
 *
 * A purge of the whole queue raises the floor, and the sweep removes the records of older floors.
 * A retry that was scheduled below level 5 has no record, and is not counted. A message that was
 * postponed below level 11 has one until it is due, so readers check the standing of what they find.
 *
 * I27: each record of the current floor belongs to a message that waits for a retry, and the
 *      queue counts exactly these. */
#ifndef HF_RAFTLOG_RETRYING_H
#define HF_RAFTLOG_RETRYING_H

#include "raftlog/machine/state.h"

#define RETRYING_KEY_BYTES 20u

/* Call this when a message becomes SCHEDULED. It is indexed if it waits for a retry. */
void retrying_enter(struct machine *m, struct queue *q, uint64_t id,
                    const struct slot *slot, int64_t due_ms);
/* Call this when a message leaves the lane SCHEDULED. */
void retrying_leave(struct machine *m, struct queue *q, uint64_t id, int64_t due_ms);

/* The key in this index that corresponds to a key of the lane SCHEDULED. It is written to `key`. */
struct slice retrying_key_of_due(uint8_t key[RETRYING_KEY_BYTES], struct slice due);

/* Like store_seek in `due`, from a key of q's lane SCHEDULED, but passes over the delayed messages.
 * During a sweep it may stop at one of those, or at a purged one, which the caller skips. */
bool retrying_seek(struct machine *m, const struct queue *q, struct slice from,
                   struct slice *key, struct slice *value);

#endif
