/* judge_rate.c: rate limits, and the wait after an expired lease; see judge.h. Deliveries that
 * nobody saw are left out, which can only hide a fault. */
#include "tests/attack/bench.h"

#include "proto/check.h"
#include "tests/lib/rate_promise.h"

#include <inttypes.h>
#include <stdlib.h>

struct claim {
    uint32_t group; /* 0 for the limit of the whole queue */
    int64_t ms;
};

static int by_group_and_time(const void *a, const void *b)
{
    const struct claim *x = a, *y = b;

    if (x->group != y->group) {
        return x->group < y->group ? -1 : 1;
    }
    return (x->ms > y->ms) - (x->ms < y->ms);
}

static size_t find_claims(const struct bench *b, uint8_t queue, bool by_group,
                          struct claim *out)
{
    size_t count = 0;

    for (size_t i = 0; i < b->message_count; i++) {
        const struct message *m = &b->messages[i];
        uint32_t group = by_group && m->send != NULL ? m->send->label : 0;

        for (size_t k = 0; k < m->delivery_count && by_group == (group != 0); k++) {
            const struct event *d = m->deliveries[k];

            if (d->queue == queue &&
                (k == 0 || m->deliveries[k - 1]->epoch != d->epoch)) {
                out[count++] = (struct claim){group, claimed_ms(d)};
            }
        }
    }
    qsort(out, count, sizeof *out, by_group_and_time);
    return count;
}

static void judge_limit(const struct bench *b, uint8_t queue, bool by_group)
{
    const struct judge_limits *l = &b->o->limits[queue];
    int64_t rate = by_group ? l->group_rate : l->rate;
    struct claim *claims;
    int64_t *stamps;
    size_t count;

    if (rate == 0) {
        return;
    }
    claims = calloc(history_count(b->h) + 1, sizeof *claims);
    stamps = calloc(history_count(b->h) + 1, sizeof *stamps);
    CHECK(claims != NULL && stamps != NULL);
    count = find_claims(b, queue, by_group, claims);
    for (size_t i = 0, n = 0; i < count; i++) {
        stamps[n++] = claims[i].ms;
        if (i + 1 == count || claims[i + 1].group != claims[i].group) {
            int64_t excess = rate_promise_excess(stamps, n, rate, 1000, l->burst);

            if (excess > 0) {
                violation(b->v,
                          "rate: queue %u, group %u: a span has %" PRId64
                          " deliveries too many",
                          queue, claims[i].group, excess);
            }
            n = 0;
        }
    }
    free(claims);
    free(stamps);
}

static bool was_settled(const struct message *m, uint32_t epoch)
{
    for (size_t i = 0; i < m->count; i++) {
        if (is_settle(m->events[i]) && m->events[i]->epoch == epoch) {
            return true;
        }
    }
    return false;
}

/* A failure that nobody reported is an expired lease. */
static void judge_backoff(const struct message *m)
{
    for (size_t i = 0; i + 1 < m->delivery_count; i++) {
        const struct event *d = m->deliveries[i], *next = m->deliveries[i + 1];
        int64_t least_ms = m->b->o->limits[d->queue].backoff_ms;

        if (least_ms != 0 && next->epoch == d->epoch + 1 &&
            next->failures > d->failures && claimed_ms(next) < d->told_ms + least_ms &&
            !was_settled(m, d->epoch)) {
            accuse(m,
                   "backoff: epoch %u came %" PRId64 " ms after the lease had expired",
                   next->epoch, claimed_ms(next) - d->told_ms);
        }
    }
}

void judge_limits(const struct bench *b)
{
    for (uint8_t queue = 0; queue < JUDGE_QUEUES; queue++) {
        judge_limit(b, queue, false);
        judge_limit(b, queue, true);
    }
    for (size_t i = 0; i < b->message_count; i++) {
        judge_backoff(&b->messages[i]);
    }
}
