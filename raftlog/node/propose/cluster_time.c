/* cluster_time.c: see cluster_time.h. */
#include "raftlog/node/propose/cluster_time.h"

#include "proto/planted.h"

#include <sys/param.h>

static void set(struct cluster_time *t, int64_t now_ms, int64_t mono_ms)
{
    t->now_us = now_ms * 1000;
    t->mono_ms = mono_ms;
    t->floor_ms = now_ms;
}

static int64_t distance(int64_t a, int64_t b)
{
    return a > b ? a - b : b - a;
}

static bool is_narrow(const struct clock_range *r, int64_t width_ms)
{
    return r->low_ms != INT64_MIN && r->high_ms - r->low_ms <= width_ms;
}

/* The cluster time that is nearest to `now_ms` and in step with the majority's clocks. */
static int64_t nearest_ms(const struct cluster_time *t, int64_t now_ms, int64_t mono_ms)
{
    const int64_t origin_ms = mono_ms + t->offset_ms;

    return clock_range_nearest(&t->clocks, now_ms - origin_ms) + origin_ms;
}

void cluster_time_start(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                        int64_t mono_ms)
{
    const int64_t own_ms = wall_ms + t->offset_ms;

    t->clocks = (struct clock_range){.low_ms = INT64_MIN, .high_ms = INT64_MAX};
    set(t, applied_ms > own_ms ? applied_ms : own_ms, mono_ms);
}

void cluster_time_clocks(struct cluster_time *t, const struct clock_range *clocks)
{
    t->clocks = *clocks;
}

void cluster_time_told(struct cluster_time *t, int64_t cluster_ms, bool settled,
                       int64_t mono_ms)
{
    if (!t->known || t->stepped_ms != 0) {
        t->floor_ms = cluster_ms;
        t->stepped_ms = 0;
    }
    t->now_us = cluster_ms * 1000;
    t->mono_ms = mono_ms;
    t->known = true;
    t->leads = false;
    t->settled = settled;
}

/* All nodes have just started, so there is no cluster time to continue. The time since the last
 * entry may be downtime, or a correction of the clocks, and nobody can tell which. So it uses up the
 * offset first, as it does under a running leader. That can make a deadline late, but not early. */
static int64_t restart_ms(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                          int64_t mono_ms)
{
    const int64_t clock_ms =
        t->clocks.low_ms == INT64_MIN ? wall_ms : t->clocks.low_ms + mono_ms;

    if (PLANTED(correction_is_downtime)) {
        return clock_ms + t->offset_ms;
    }
    t->offset_ms = MIN(t->offset_ms, MAX(applied_ms - clock_ms, 0));
    return clock_ms;
}

/* The cluster time at which a new term continues that of the former leader. */
static int64_t continue_ms(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms)
{
    const int64_t now_ms = cluster_time_now(t, wall_ms, mono_ms);
    const int64_t clock_ms = nearest_ms(t, now_ms, mono_ms);

    return t->settled && is_narrow(&t->clocks, CLUSTER_TIME_NEAR_MS) &&
                   distance(clock_ms, now_ms) <= CLUSTER_TIME_GAP_MS
               ? clock_ms
               : now_ms;
}

void cluster_time_begin(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                        int64_t mono_ms)
{
    int64_t start_ms = t->known ? continue_ms(t, wall_ms, mono_ms)
                                : restart_ms(t, applied_ms, wall_ms, mono_ms);
    int64_t floor_ms = t->known && t->floor_ms > applied_ms ? t->floor_ms : applied_ms;

    set(t, start_ms > floor_ms ? start_ms : floor_ms, mono_ms);
    t->known = true;
    t->leads = true;
    t->behind_since_ms = 0;
}

void cluster_time_end(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms)
{
    if (t->leads) {
        (void)cluster_time_now(t, wall_ms, mono_ms);
        t->settled = cluster_time_is_settled(t);
        t->leads = false;
    }
}

/* The correction by which a leader's time is slewed towards the majority's clocks, after
 * `passed_ms` on the monotonic clock. */
static int64_t drawn_us(const struct cluster_time *t, int64_t wall_ms,
                        int64_t passed_ms)
{
    int64_t now_ms = t->now_us / 1000;
    int64_t own_ms = wall_ms + t->offset_ms;
    int64_t clock_ms =
        PLANTED(own_clock_followed) ? own_ms : nearest_ms(t, now_ms, t->mono_ms);
    int64_t gap_us = clock_ms * 1000 - t->now_us;

    /* Clocks are read in whole milliseconds of different phase. Within that noise the own
     * wall clock is the truth: without this, cluster time could stand a millisecond ahead
     * of it, and a message would be seen a millisecond early. */
    if (is_narrow(&t->clocks, CLUSTER_TIME_PHASE_MS) &&
        distance(own_ms, clock_ms) <= CLUSTER_TIME_PHASE_MS &&
        distance(own_ms, now_ms) <= CLUSTER_TIME_PHASE_MS) {
        return own_ms * 1000 - t->now_us;
    }
    if (clock_ms == now_ms) {
        return 0;
    }
    if (gap_us > passed_ms * CLUSTER_TIME_FORWARD_PER_MILLE) {
        return passed_ms * CLUSTER_TIME_FORWARD_PER_MILLE;
    }
    return gap_us < -passed_ms * CLUSTER_TIME_BACK_PER_MILLE
               ? -passed_ms * CLUSTER_TIME_BACK_PER_MILLE
               : gap_us;
}

int64_t cluster_time_now(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms)
{
    int64_t passed_ms = mono_ms - t->mono_ms;

    if (passed_ms > 0) {
        t->mono_ms = mono_ms;
        t->now_us += passed_ms * 1000;
        t->now_us += t->leads ? drawn_us(t, wall_ms, passed_ms) : 0;
    }
    if (t->now_us / 1000 > t->floor_ms) {
        t->floor_ms = t->now_us / 1000;
    }
    return t->floor_ms;
}

bool cluster_time_is_settled(const struct cluster_time *t)
{
    int64_t now_ms = t->now_us / 1000;

    return !t->leads ? t->settled
                     : is_narrow(&t->clocks, CLUSTER_TIME_NEAR_MS) &&
                           distance(now_ms, nearest_ms(t, now_ms, t->mono_ms)) <=
                               CLUSTER_TIME_PHASE_MS;
}

int64_t cluster_time_far_ahead(struct cluster_time *t, int64_t offset_ms,
                               int64_t wall_ms, int64_t mono_ms)
{
    const int64_t clock_ms =
        cluster_time_now(t, wall_ms, mono_ms) - offset_ms - mono_ms;
    const int64_t ahead_ms = clock_ms - clock_range_nearest(&t->clocks, clock_ms);

    return t->known && distance(ahead_ms, 0) > CLUSTER_TIME_GAP_MS ? ahead_ms : 0;
}

int64_t cluster_time_adjust_offset(struct cluster_time *t, int64_t wall_ms,
                                   int64_t mono_ms)
{
    const int64_t before_ms = t->offset_ms;
    const int64_t ahead_ms = cluster_time_far_ahead(t, before_ms, wall_ms, mono_ms);

    /* A step that is not committed may be taken back. Clocks before 1970 give no date. */
    if (ahead_ms == 0 || t->stepped_ms != 0 || before_ms + ahead_ms >= t->floor_ms) {
        return 0;
    }
    /* Clocks that return to where they were leave a small rest, which slewing removes. */
    t->offset_ms =
        before_ms + ahead_ms > CLUSTER_TIME_NEAR_MS ? before_ms + ahead_ms : 0;
    return t->offset_ms - before_ms;
}

int64_t cluster_time_lag_ms(const struct cluster_time *t)
{
    const int64_t behind_ms =
        t->leads && t->clocks.agreed
            ? t->clocks.low_ms + t->mono_ms + t->offset_ms - t->floor_ms
            : 0;

    return behind_ms > CLUSTER_TIME_GAP_MS ? behind_ms : 0;
}

int64_t cluster_time_owes(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms)
{
    int64_t behind_ms;

    (void)cluster_time_now(t, wall_ms, mono_ms);
    behind_ms = cluster_time_lag_ms(t);
    if (behind_ms == 0) {
        t->behind_since_ms = 0;
        return 0;
    }
    if (t->behind_since_ms == 0) {
        t->behind_since_ms = mono_ms;
    }
    return mono_ms - t->behind_since_ms >= CLUSTER_TIME_AGREE_MS ? behind_ms : 0;
}

void cluster_time_step(struct cluster_time *t, int64_t by_ms)
{
    t->now_us += by_ms * 1000;
    t->behind_since_ms = 0;
    t->stepped_ms = by_ms;
}

void cluster_time_stepped(struct cluster_time *t, bool committed)
{
    if (!committed && t->stepped_ms != 0) {
        t->now_us -= t->stepped_ms * 1000;
        /* No entry with the stepped time is known to be committed. If one is applied after all,
         * it raises the floor again. */
        t->floor_ms = t->now_us / 1000;
    }
    t->stepped_ms = 0;
}

bool cluster_time_may_tell(const struct cluster_time *t)
{
    return t->known && t->stepped_ms == 0;
}

void cluster_time_seen(struct cluster_time *t, int64_t stamp_ms)
{
    if (stamp_ms > t->floor_ms) {
        t->floor_ms = stamp_ms;
    }
}
