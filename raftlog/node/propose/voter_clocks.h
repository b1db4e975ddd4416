/* voter_clocks.h: estimate the time from the wall clocks of all voters, although some may be
 * wrong.
 *
 * Each node reports its wall clock every second. The receiver stores it as an offset from its own
 * monotonic clock, which does not jump. A delayed report would make the sender's clock look slow.
 * So the report also has the sender's monotonic clock, from which the delay is computed and
 * subtracted. A report that is too late is ignored.
 *
 * The result is a range around the median. An unknown clock could show any time, so it widens the
 * range. As long as a majority of the clocks is right, low_ms is never ahead of all right clocks,
 * and high_ms is never behind all of them. One wrong clock among two or more therefore moves
 * nothing.
 *
 * These functions read no clock themselves; the caller passes them in. */
#ifndef HF_RAFTLOG_VOTER_CLOCKS_H
#define HF_RAFTLOG_VOTER_CLOCKS_H

#include <stdbool.h>
#include <stdint.h>

/* A report that is delayed by more than this is ignored. */
#define VOTER_CLOCKS_LATE_MS 2000
/* A reported clock counts as known for this long. */
#define VOTER_CLOCKS_FRESH_MS 10000
/* Clocks that differ by at most this count as agreeing. */
#define VOTER_CLOCKS_AGREE_MS 2000

/* Tracks the delay of the reports from one other process. It is all zeros before the first
 * report. */
struct travel {
    /* Identifies the process. After a restart, its monotonic clock may have another origin. */
    uint64_t run;
    /* The sender's monotonic clock minus this node's, for the report with the least delay. */
    int64_t fastest_ms;
    int64_t at_ms; /* When fastest_ms was last set. */
    /* Since when all reports have been too late, or 0 if the last one was in time. */
    int64_t late_ms;
};

/* Note a report that process `run` sent at its sent_mono_ms, and that arrived at this node's
 * mono_ms. Sets *late_ms to its delay beyond that of the fastest report. Returns false if it is
 * too late to be used. */
bool travel_hear(struct travel *t, uint64_t run, int64_t sent_mono_ms, int64_t mono_ms,
                 int64_t *late_ms);

/* The present value of a clock that such a report has given. The report may only seem late, because
 * the sender's monotonic clock has stood still for a moment. So the delay is added only as far as
 * `expected_ms`, which is what this node had derived from the earlier reports. */
int64_t travel_correct(int64_t reported_ms, int64_t late_ms, int64_t expected_ms);

/* A range of wall clocks, each as an offset from this node's monotonic clock. */
struct clock_range {
    int64_t low_ms;  /* a majority's clocks have reached it; INT64_MIN: not known */
    int64_t high_ms; /* a majority's clocks have not passed it; INT64_MAX: not known */
    /* A majority of the clocks agree with each other. A sole voter's clock always does. */
    bool agreed;
};

/* Compute the range from the `known` clocks in `clocks_ms`, for a cluster of `voters` voters.
 * This sorts the array. */
struct clock_range clock_range_of(int64_t *clocks_ms, uint32_t known, uint32_t voters);

/* Returns the value within the range that is nearest to `clock_ms`. */
int64_t clock_range_nearest(const struct clock_range *r, int64_t clock_ms);

#endif
