/* rate_promise.h: the promise of a rate limit, stated without the product's arithmetic: a span S
 * has at most burst + (S + 20 ms) / step deliveries. */
#ifndef HF_TESTS_LIB_RATE_PROMISE_H
#define HF_TESTS_LIB_RATE_PROMISE_H

#include <stddef.h>
#include <stdint.h>

/* By how many deliveries the worst span exceeds the promise; 0 = it holds. `stamps_ms` are
 * sorted cluster times. */
static inline int64_t rate_promise_excess(const int64_t *stamps_ms, size_t count,
                                          int64_t rate, int64_t period_ms,
                                          int64_t burst)
{
    int64_t lowest = 0;
    int64_t worst = 0;

    /* In units of 1 / period: deliveries so far, less those that time has earned. */
    for (size_t i = 0; i < count; i++) {
        int64_t ahead = (int64_t)i * period_ms - (stamps_ms[i] - stamps_ms[0]) * rate;
        int64_t excess;

        lowest = ahead < lowest ? ahead : lowest;
        excess = ahead - lowest + (1 - burst) * period_ms - 20 * rate;
        worst = excess > worst ? excess : worst;
    }
    return (worst + period_ms - 1) / period_ms;
}

#endif
