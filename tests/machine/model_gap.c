/* model_gap.c: the gaps of cluster time, for which nothing is deleted. */
#include "proto/check.h"
#include "tests/machine/model_inside.h"

#include <sys/param.h>

void model_gap(struct model *m, int64_t length_ms)
{
    CHECK(m->gap_count < MODEL_GAPS);
    m->gaps[m->gap_count].from_ms = m->now_ms - length_ms;
    m->gaps[m->gap_count++].to_ms = m->now_ms;
}

int64_t model_seen_between(const struct model *m, int64_t from_ms, int64_t to_ms)
{
    int64_t seen_ms = to_ms - from_ms;

    for (uint32_t i = 0; i < m->gap_count; i++) {
        seen_ms -=
            MAX(MIN(m->gaps[i].to_ms, to_ms) - MAX(m->gaps[i].from_ms, from_ms), 0);
    }
    return seen_ms;
}

int64_t model_age_ms(const struct model *m, int64_t since_ms)
{
    return model_seen_between(m, since_ms, m->now_ms);
}

int64_t model_younger_from(const struct model *m, int64_t age_ms)
{
    int64_t old_ms = -age_ms;
    int64_t young_ms = m->now_ms + 1;

    if (m->gap_count == 0) {
        return young_ms - age_ms;
    }
    while (young_ms - old_ms > 1) {
        const int64_t middle_ms = old_ms + (young_ms - old_ms) / 2;

        *(model_age_ms(m, middle_ms) >= age_ms ? &old_ms : &young_ms) = middle_ms;
    }
    return young_ms;
}
