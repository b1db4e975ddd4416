/* voter_clocks.c: see voter_clocks.h. */
#include "raftlog/node/propose/voter_clocks.h"

#include "proto/check.h"
#include "proto/planted.h"

#include <sys/param.h>

/* If all reports seem late for this long, the sender's monotonic clock has stood still, as when
 * its machine slept. The measurement then starts again. */
#define TRAVEL_LATE_MS 8000

bool travel_hear(struct travel *t, uint64_t run, int64_t sent_mono_ms, int64_t mono_ms,
                 int64_t *late_ms)
{
    int64_t distance_ms = sent_mono_ms - mono_ms;
    /* Quartz clocks drift apart, by less than a millisecond in a second. */
    int64_t fastest_ms = t->fastest_ms - (mono_ms - t->at_ms) / 1000;

    if (t->at_ms == 0 || t->run != run || distance_ms >= fastest_ms ||
        (t->late_ms != 0 && mono_ms - t->late_ms >= TRAVEL_LATE_MS) ||
        PLANTED(late_report_sets_back)) {
        *t = (struct travel){.run = run, .fastest_ms = distance_ms, .at_ms = mono_ms};
        *late_ms = 0;
        return true;
    }
    if (fastest_ms - distance_ms > VOTER_CLOCKS_LATE_MS) {
        t->late_ms = t->late_ms == 0 ? mono_ms : t->late_ms;
        return false;
    }
    t->late_ms = 0;
    *late_ms = fastest_ms - distance_ms;
    return true;
}

int64_t travel_correct(int64_t reported_ms, int64_t late_ms, int64_t expected_ms)
{
    return MIN(MAX(reported_ms, expected_ms), reported_ms + late_ms);
}

static void sort(int64_t *clocks_ms, uint32_t count)
{
    for (uint32_t i = 1; i < count; i++) {
        for (uint32_t k = i; k > 0 && clocks_ms[k] < clocks_ms[k - 1]; k--) {
            int64_t clock_ms = clocks_ms[k];

            clocks_ms[k] = clocks_ms[k - 1];
            clocks_ms[k - 1] = clock_ms;
        }
    }
}

struct clock_range clock_range_of(int64_t *clocks_ms, uint32_t known, uint32_t voters)
{
    uint32_t majority = voters / 2 + 1;
    struct clock_range r = {.low_ms = INT64_MIN, .high_ms = INT64_MAX};

    CHECK(known <= voters);

    if (known < majority) {
        return r;
    }
    sort(clocks_ms, known);
    r.low_ms = clocks_ms[known - majority];
    r.high_ms = clocks_ms[majority - 1];
    for (uint32_t i = 0;
         i + majority <= known && !(PLANTED(sole_voter_stays_behind) && voters == 1);
         i++) {
        r.agreed = r.agreed ||
                   clocks_ms[i + majority - 1] - clocks_ms[i] <= VOTER_CLOCKS_AGREE_MS;
    }
    return r;
}

int64_t clock_range_nearest(const struct clock_range *r, int64_t clock_ms)
{
    if (clock_ms < r->low_ms) {
        return r->low_ms;
    }
    return clock_ms > r->high_ms ? r->high_ms : clock_ms;
}
