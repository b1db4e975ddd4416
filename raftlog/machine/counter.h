/* counter.h: how the 32-bit counters of the state go on at their end.
 *
 * A message that fails thousands of times a second uses up 32 bits within weeks. A counter must not
 * return to 0 then, because small values have meanings: no failure, never delivered, never changed.
 * From level 7 on, each counter continues at a value that is safe for it. Older levels wrap. */
#ifndef HF_RAFTLOG_COUNTER_H
#define HF_RAFTLOG_COUNTER_H

#include "proto/planted.h"
#include "raftlog/machine/state.h"

/* One less than the maximum, so that readers can add 1 to any counter. */
#define COUNTER_LAST (UINT32_MAX - 1)
/* Where serial numbers continue after their end. A value from here on may therefore have been
 * used before. */
#define COUNTER_UPPER_HALF 0x80000000U

static inline void counter_advance(const struct machine *m, uint32_t *counter,
                                   uint32_t after_last)
{
    if (*counter >= COUNTER_LAST && m->level >= 7 && !PLANTED(counters_wrap)) {
        *counter = after_last;
    } else {
        (*counter)++;
    }
}

/* Increment a count of deliveries or failures, which stays at COUNTER_LAST once it is there. */
static inline void counter_add(const struct machine *m, uint32_t *count)
{
    counter_advance(m, count, COUNTER_LAST);
}

/* Increment an epoch, a version or a generation. These must differ from their recent values, so
 * they continue at COUNTER_UPPER_HALF after their end. */
static inline void counter_renew(const struct machine *m, uint32_t *serial)
{
    counter_advance(m, serial, COUNTER_UPPER_HALF);
}

#endif
