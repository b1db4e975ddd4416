/* acked.h: messages that are kept after their ack, and can be consumed again.
 *
 * `acked`, key: queue u32, acked i64, id u64; value: the slot as it was
 * `acked_at`, key: queue u32, id u64; value: i64 acked, which finds the other
 *
 * They are no live messages: no limit of the queue counts them, nothing finds them but
 * peek and replay. They go when retain_acked has passed, when retain_acked_bytes are
 * exceeded (the oldest first), and with a purge. The leader purges the oldest of a queue with
 * retain_acked_low_disk=delete when space is short.
 *
 * I20: `acked` and `acked_at` mirror each other; q->acked and q->acked_bytes are exact. */
#ifndef HF_RAFTLOG_ACKED_H
#define HF_RAFTLOG_ACKED_H

#include "raftlog/machine/apply.h"
#include "raftlog/machine/place.h"

#define ACKED_KEY_BYTES 20u

struct slice acked_key(uint8_t key[ACKED_KEY_BYTES], uint32_t queue, int64_t acked_ms, uint64_t id);
/* Where a replay will look. */
void acked_replay_ranges(const struct queue *q, const struct op_replay *op, struct place_ranges *out);

/* Only the history of a topic leaves the keys of its messages in their index, for recalls. */
static inline bool acked_keeps_keys(const struct queue *q, const struct slot *slot)
{
    return (q->flags & QUEUE_ROUTED) != 0 && (slot->flags & SLOT_KEYED) != 0;
}

/* A message that was acked, whose entry was dropped: keep it, or forget it. */
void acked_keep(struct machine *m, struct queue *q, uint64_t id, struct slot *slot);
/* It is kept: no live message. */
bool acked_holds(struct machine *m, const struct queue *q, uint64_t id);
/* It is kept, or was kept and waits for the sweep of a purge. */
bool acked_has_record(struct machine *m, const struct queue *q, uint64_t id);
/* As acked_holds, with the time of its ack. */
bool acked_when(struct machine *m, const struct queue *q, uint64_t id, int64_t *acked_ms);
/* The same, but false if its ack said that it was no success. */
bool acked_has_succeeded(struct machine *m, const struct queue *q, uint64_t id,
                         int64_t *acked_ms);
/* The entry of a message for which acked_has_record is true, with the cursor on it. */
bool acked_find(struct machine *m, const struct queue *q, uint64_t id, struct slot *slot);
/* The oldest from this time and id on; the cursor is on it. */
bool acked_oldest(struct machine *m, const struct queue *q, int64_t from_ms,
                  uint64_t from_id, int64_t *acked_ms, uint64_t *id, struct slot *slot);
/* List the ids from `from_id` up to, but not including, `until_id`, in ascending order. Returns false
 * if there are more than `capacity`. */
bool acked_list_ids(struct machine *m, const struct queue *q, uint64_t from_id,
                    uint64_t until_id, uint64_t *ids, uint32_t capacity, uint32_t *count);
/* Remove what is over its time or beyond the space. */
void acked_sweep(struct machine *m, struct queue *q, uint32_t *budget);
/* Keep the bound of LANE_CHORE below the next removal. */
void acked_expect(struct machine *m, struct queue *q);
/* Remove the oldest, those acked before a moment only; false: there is none. */
bool acked_drop_oldest(struct machine *m, struct queue *q, int64_t before_ms);

/* The sweep met an entry, the cursor is on it: it goes if it was purged. Returns what it
 * cost. */
uint32_t acked_remove_purged(struct machine *m, struct queue *q, struct slice value,
                             uint64_t id);

#endif
