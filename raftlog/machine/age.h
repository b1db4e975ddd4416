/* age.h: an index by age of the ready messages whose rank is above the priorities (level 4).
 *
 * `ready` is ordered by rank first, so finding the oldest message takes a seek per rank. That
 * is cheap for the 16 priorities. Ungrouped READY messages with a higher rank are also in
 *
 *   `age`   key: queue u32, position i64, id u64; value: u32 rank
 *
 * Messages from before level 4 are added by a sweep, which the queue's first FIRE at that
 * level begins. While the index may be incomplete, the first LIMIT_RANKS_SEARCHED ranks are
 * searched one by one as well, so a reader may meet a message twice.
 *
 * I23: each record in `age` belongs to an entry of `ready`; in a queue that is
 *      QUEUE_AGE_INDEXED and not being swept, no record is missing. */
#ifndef HF_RAFTLOG_AGE_H
#define HF_RAFTLOG_AGE_H

#include "raftlog/machine/state.h"

#define AGE_KEY_BYTES 20u

struct age_entry {
    int64_t position_ms;
    uint64_t id;
    uint32_t rank;
};

struct slice age_key(uint8_t key[AGE_KEY_BYTES], uint32_t queue, int64_t position_ms,
                     uint64_t id);

/* Do messages of this rank belong in the index? */
bool age_covers(const struct machine *m, uint32_t rank);
bool age_is_complete(const struct queue *q);
/* Whether this rank must be searched in `ready` because the index does not cover it. `searched`
 * counts the more urgent ranks that were searched already. */
bool age_needs_search(const struct queue *q, uint64_t rank, uint32_t searched);

/* A message enters or leaves `ready`. Both ignore those that do not belong in the index. */
void age_put(struct machine *m, const struct queue *q, uint64_t id,
             const struct slot *slot);
void age_remove(struct machine *m, const struct queue *q, uint64_t id,
                const struct slot *slot);

/* Find the queue's first record in `age` at or after this position and id. */
bool age_first(struct machine *m, const struct queue *q, int64_t position_ms,
               uint64_t id, struct age_entry *out);
/* Put the cursor of `ready` on the message that `entry` names. Returns false if the store has
 * failed. */
bool age_find_ready(struct machine *m, const struct queue *q,
                    const struct age_entry *entry, struct slot *slot);

/* Whether the queue is from before level 4 and still needs age_begin, which makes it due
 * at once. */
bool age_is_due(const struct machine *m, const struct queue *q);
void age_begin(struct machine *m, struct queue *q);
/* The level was raised: have the leader look at the queues that are due. */
void age_touch_queues(struct machine *m);

#endif
