/* expendable.h: data that gives way when a disk, a quota or a budget is short of room.
 *
 * Each queue has a stock of each kind in room.h. The largest stock loses its oldest records, until
 * there is room or another stock is larger. The leader chooses them, logs an ordinary purge, and
 * warns (leader_space.c), so the choice needs no level.
 *
 * A budget admits a message as if its expendable data were gone already. So no send waits for the
 * purge, and nothing is removed before a message has taken its room. That makes the sizes of the
 * stocks decide results, so they follow from stored counters alone. */
#ifndef HF_RAFTLOG_EXPENDABLE_H
#define HF_RAFTLOG_EXPENDABLE_H

#include "raftlog/machine/state.h"

/* From this level on, the rule applies to budgets, and ended bundles are part of the history. */
#define LEVEL_EXPENDABLE 8U

/* The part of the queue's charge that can give way. */
uint64_t expendable_bytes(const struct queue *q);

/* These keep `finished_job_bytes` and `ended_bundle_bytes` of a queue. Both counters begin with an
 * estimate for the records that exist when the level is reached, so they may be a little off. */
void expendable_on_level(struct machine *m, uint32_t level);

static inline void expendable_add(const struct machine *m, uint64_t *counter,
                                  uint64_t bytes)
{
    *counter += m->level >= LEVEL_EXPENDABLE ? bytes : 0;
}

static inline void expendable_subtract(uint64_t *counter, uint64_t bytes)
{
    *counter -= bytes < *counter ? bytes : *counter;
}

/* Let the queue's chore forget the bundles that ended before this time. The walk follows their
 * deadlines from *due_ms and *number on, and advances both. Returns how many it has found. */
uint64_t expendable_expire_bundles(struct machine *m, struct queue *q,
                                   int64_t before_ms, int64_t *due_ms, uint64_t *number,
                                   uint32_t *budget);

#endif
