/* voter_clocks.h: between which two times the clock in the middle of the voters is.
 *
 * Each node tells the others its wall clock every second. The receiver keeps it as its
 * distance from the receiver's own monotonic clock, which does not jump. A report that
 * came late would make the other clock look slow. The sender's monotonic clock, which is
 * in the same report, tells how late it came, so that this is taken out again.
 *
 * A clock that is not known may show any time, and widens the range. As long as most
 * clocks of the voters are right, low_ms is never ahead of all that are right, and
 * high_ms never behind all of them: one wrong clock of two or more moves nothing.
 *
 * Pure data: all clocks are passed in. */
#ifndef HF_RAFTLOG_VOTER_CLOCKS_H
#define HF_RAFTLOG_VOTER_CLOCKS_H

#include <stdbool.h>
#include <stdint.h>

#define VOTER_CLOCKS_LATE_MS  2000  /* a later report says nothing about clocks */
#define VOTER_CLOCKS_FRESH_MS 10000 /* so long a clock that was heard is known */
#define VOTER_CLOCKS_AGREE_MS 2000  /* clocks that are closer agree */

/* How reports of one other process travel. All zero: nothing came yet. */
struct travel {
    uint64_t run; /* which process it is; each has a monotonic clock of its own */
    int64_t
        fastest_ms;  /* its monotonic clock minus the own one, of the fastest report */
    int64_t at_ms;   /* when that was brought up to date */
    int64_t late_ms; /* since when all were too late; 0 = the last one was not */
};

/* A report of process `run` that was sent at its sent_mono_ms came at the own mono_ms.
 * True: it was *late_ms longer on its way than the fastest one. False: it was so late
 * that its clocks say nothing. */
bool travel_hear(struct travel *t, uint64_t run, int64_t sent_mono_ms, int64_t mono_ms,
                 int64_t *late_ms);

/* Wall clocks minus the own monotonic clock. */
struct clock_range {
    int64_t low_ms;  /* a majority's clocks have reached it; INT64_MIN: not known */
    int64_t high_ms; /* a majority's clocks have not passed it; INT64_MAX: not known */
    bool agreed;     /* it is a majority of at least two clocks that agree */
};

/* Of `voters` voters `known` clocks are known. Sorts them. */
struct clock_range clock_range_of(int64_t *clocks_ms, uint32_t known, uint32_t voters);

/* The place in the range that is nearest to this. */
int64_t clock_range_nearest(const struct clock_range *r, int64_t clock_ms);

#endif
