/* seen_time.c: see seen_time.h. */
#include "raftlog/machine/seen_time.h"

#include "proto/bytes.h"
#include "raftlog/machine/state.h"

#include <string.h>
#include <sys/param.h>

static const uint8_t record_key = SEEN_TIME_TAG;

static struct time_gap gap_before(const struct time_gaps *gaps, uint32_t i)
{
    return i > 0 ? gaps->all[i - 1] : (struct time_gap){0};
}

/* The seen time that stands still during this gap. */
static int64_t seen_during(struct time_gap gap)
{
    return gap.end_ms - gap.total_ms;
}

int64_t seen_time_at(const struct time_gaps *gaps, int64_t cluster_ms)
{
    uint32_t i = gaps->count;

    while (i > 0 && gaps->all[i - 1].end_ms > cluster_ms) {
        i--;
    }
    const int64_t seen_ms = cluster_ms - gap_before(gaps, i).total_ms;

    return i < gaps->count ? MIN(seen_ms, seen_during(gaps->all[i])) : seen_ms;
}

int64_t seen_time_reached(const struct time_gaps *gaps, int64_t seen_ms)
{
    uint32_t i = gaps->count;

    while (i > 0 && seen_during(gaps->all[i - 1]) >= seen_ms) {
        i--;
    }
    return seen_ms + gap_before(gaps, i).total_ms;
}

int64_t seen_time_latest_start(const struct time_gaps *gaps, int64_t now_ms,
                               int64_t period_ms)
{
    return MIN(seen_time_reached(gaps, seen_time_at(gaps, now_ms) - period_ms + 1) - 1,
               now_ms);
}

/* Without gap `i`, data that lies between its two neighbours can seem younger by their distance. This
 * returns how many times older than that the data is. */
static int64_t age_per_error(const struct time_gaps *gaps, uint32_t i)
{
    const int64_t next_ms = seen_during(gaps->all[i + 1]);

    return (seen_during(gaps->last) - next_ms) /
           (next_ms - seen_during(gaps->all[i - 1]));
}

/* Choose the least error for its age. The closest pair would always be the newest one on a machine
 * that sleeps each night, so that its new data would not age. */
static void join_two_gaps(struct time_gaps *gaps)
{
    uint32_t best = 1;

    for (uint32_t i = 2; i + 1 < gaps->count; i++) {
        best = age_per_error(gaps, i) > age_per_error(gaps, best) ? i : best;
    }
    gaps->count--;
    memmove(&gaps->all[best], &gaps->all[best + 1],
            (gaps->count - best) * sizeof *gaps->all);
}

void seen_time_add_gap(struct time_gaps *gaps, int64_t end_ms, int64_t length_ms)
{
    const int64_t since_last_ms = end_ms - gaps->last.end_ms;

    if (length_ms <= 0 || since_last_ms <= 0) {
        return;
    }
    if (length_ms >= since_last_ms && gaps->count > 0) {
        gaps->count--; /* It continues the last gap. */
    }
    gaps->last.total_ms += MIN(length_ms, since_last_ms);
    gaps->last.end_ms = end_ms;
    gaps->all[gaps->count++] = gaps->last;
    if (gaps->count > SEEN_TIME_GAPS) {
        join_two_gaps(gaps);
    }
}

bool seen_time_decode(struct slice value, struct time_gaps *gaps)
{
    *gaps = (struct time_gaps){0};
    if (value.len % SEEN_TIME_GAP_BYTES != 0 ||
        value.len > SEEN_TIME_GAPS * SEEN_TIME_GAP_BYTES) {
        return false;
    }
    for (uint32_t at = 0; at < value.len; at += SEEN_TIME_GAP_BYTES) {
        const struct time_gap gap = {.end_ms = bytes_get_i64(value.data + at),
                                     .total_ms = bytes_get_i64(value.data + at + 8)};

        if (gap.total_ms <= gaps->last.total_ms || gap.end_ms < gap.total_ms ||
            (gaps->count > 0 && seen_during(gap) <= seen_during(gaps->last))) {
            return false;
        }
        gaps->all[gaps->count++] = gaps->last = gap;
    }
    return true;
}

int64_t seen_time_now(const struct machine *m)
{
    return m->now_ms - m->gaps.last.total_ms;
}

const struct time_gaps *seen_time_gaps(const struct machine *m)
{
    return &m->gaps;
}

void seen_time_apply_gap(struct machine *m, int64_t length_ms)
{
    const int64_t total_ms = m->gaps.last.total_ms;
    uint8_t value[SEEN_TIME_GAPS * SEEN_TIME_GAP_BYTES];
    uint32_t len = 0;

    if (m->level >= LEVEL_SEEN_TIME) {
        seen_time_add_gap(&m->gaps, m->now_ms, length_ms);
    }
    if (m->gaps.last.total_ms == total_ms) {
        return;
    }
    for (uint32_t i = 0; i < m->gaps.count; i++, len += SEEN_TIME_GAP_BYTES) {
        bytes_put_i64(value + len, m->gaps.all[i].end_ms);
        bytes_put_i64(value + len + 8, m->gaps.all[i].total_ms);
    }
    store_put(m->store, TREE_META, slice_of(&record_key, 1), slice_of(value, len));
    m->chain = machine_mix(m->chain, (uint64_t)m->gaps.last.total_ms);
}

int seen_time_load(struct machine *m)
{
    struct slice value;

    if (store_get(m->store, TREE_META, slice_of(&record_key, 1), &value) &&
        (!seen_time_decode(value, &m->gaps) || m->gaps.last.end_ms > m->now_ms)) {
        return HF_E_CORRUPT;
    }
    return store_status(m->store);
}
