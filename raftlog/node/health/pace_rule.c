/* pace_rule.c: see pace_rule.h. */
#include "raftlog/node/health/pace_rule.h"

#include "proto/planted.h"

#include <sys/param.h>

#define SAMPLES_MIN 3U
#define WEIGHT_MIN  10 /* A short wait stands for the whole tick in which it was seen. */
#define WAIT_MS_MAX 1000000

static const struct {
    enum condition slow;
    /* A wait up to the election timeout divided by this is never slow. */
    int64_t floor_divisor;
    /* This many samples must be long for the node to be slow. */
    uint32_t samples;
} waits[PACE_WAITS] = {
    [PACE_CPU] = {CONDITION_SLOW_CPU, 10, SAMPLES_MIN},
    [PACE_SYNC] = {CONDITION_SLOW_SYNC, 20, SAMPLES_MIN},
    [PACE_APPLY] = {CONDITION_SLOW_APPLY, 6, SAMPLES_MIN},
    /* Links need more long samples, because each is only one round trip. */
    [PACE_LINK] = {CONDITION_SLOW_LINK, 20, 5},
};

/* The largest value that at least `rank` values reach; PACE_UNKNOWN if there are fewer. */
static int64_t nth_largest(const int64_t *values, uint32_t count, uint32_t rank)
{
    int64_t result = PACE_UNKNOWN;

    for (uint32_t i = 0; i < count; i++) {
        uint32_t reached = 0;

        for (uint32_t k = 0; k < count; k++) {
            reached += values[k] >= values[i];
        }
        if (reached >= rank) {
            result = MAX(result, values[i]);
        }
    }
    return result;
}

void pace_meter_add(struct pace_meter *m, int64_t wait_ms)
{
    wait_ms = wait_ms < 0 ? 0 : MIN(wait_ms, WAIT_MS_MAX);
    m->sum += wait_ms * MAX(wait_ms, WEIGHT_MIN);
    m->weight += MAX(wait_ms, WEIGHT_MIN);
}

void pace_meter_raise(struct pace_meter *m, int64_t wait_ms)
{
    m->sum = MAX(m->sum, MIN(wait_ms, WAIT_MS_MAX) * m->weight);
}

void pace_meter_end_second(struct pace_meter *m, int64_t unfinished_ms)
{
    if (unfinished_ms > 0) {
        pace_meter_add(m, unfinished_ms);
    }
    if (m->weight > 0) {
        m->samples_ms[m->count++ % PACE_SAMPLES] = m->sum / m->weight;
    }
    m->sum = m->weight = 0;
}

int64_t pace_meter_worst(const struct pace_meter *m, enum pace_wait wait)
{
    return m->count < waits[wait].samples ? PACE_UNKNOWN
                                          : nth_largest(m->samples_ms, PACE_SAMPLES, 1);
}

int64_t pace_meter_usual(const struct pace_meter *m, enum pace_wait wait)
{
    return nth_largest(m->samples_ms, PACE_SAMPLES, waits[wait].samples);
}

int64_t pace_meter_latest(const struct pace_meter *m)
{
    return m->samples_ms[(m->count + PACE_SAMPLES - 1) % PACE_SAMPLES];
}

int64_t pace_baseline(const int64_t *figures_ms, uint32_t count)
{
    return nth_largest(figures_ms, count, count / 2 + 1);
}

static enum condition stuck_by(const struct pace_facts *f)
{
    bool behind = f->applied < f->overdue && !f->catching_up;

    if (f->sync_age_ms >= PACE_STUCK_MS ||
        MIN(f->usual_ms[PACE_SYNC], f->last_sync_ms) >= PACE_STUCK_USUAL_SYNC_MS) {
        return CONDITION_STUCK_SYNC;
    }
    if (f->checkpoint_age_ms >= PACE_STUCK_CHECKPOINT_MS) {
        return CONDITION_STUCK_CHECKPOINT;
    }
    if (f->read_age_ms >= PACE_STUCK_MS || (behind && f->stored >= f->overdue)) {
        return CONDITION_STUCK_APPLY;
    }
    return behind ? CONDITION_STUCK_BEHIND : CONDITION_OK;
}

/* A slow node recovers only at half of the limit, so that one near the limit does not flap. */
static bool is_slow(const struct pace_facts *f, int wait)
{
    int64_t baseline_ms = PLANTED(slow_uncompared) ? 0 : f->baseline_ms[wait];
    int64_t limit_ms =
        MAX(f->election_ms / waits[wait].floor_divisor, PACE_FACTOR * baseline_ms);

    if (f->before == CONDITION_OK && f->latest_ms[wait] <= limit_ms) {
        return false;
    }
    return baseline_ms != PACE_UNKNOWN &&
           f->usual_ms[wait] >
               (f->before == waits[wait].slow ? limit_ms / 2 : limit_ms);
}

enum condition pace_rule(const struct pace_facts *f)
{
    if (stuck_by(f) != CONDITION_OK && !PLANTED(stuck_unnoticed)) {
        return stuck_by(f);
    }
    if (f->catching_up && !PLANTED(ready_at_once)) {
        return CONDITION_CATCHING_UP;
    }
    for (int wait = 0; wait < PACE_WAITS; wait++) {
        if (is_slow(f, wait)) {
            return waits[wait].slow;
        }
    }
    return CONDITION_OK;
}
