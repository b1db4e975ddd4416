/* bucket.h: the arithmetic of a rate limit, shared by the state machine and the leader.
 *
 * With step = period / rate, a limit keeps one time, `next`, and a receive does:
 *
 *     next = max(next, now - (burst - 1) * step - BUCKET_SLACK_MS)
 *     while a message is wanted and next <= now: deliver it; next += step
 *
 * So a span S has at most burst + (S + BUCKET_SLACK_MS) / step deliveries. The slack makes up
 * for late timers: without it, a rate of 1,000 a second is not reached.
 *
 * `next` is stored relative to the last delivery, so no cluster time makes it overflow. It is
 * read as at most one step after that delivery, so a raised rate applies at once. */
#ifndef HF_RAFTLOG_BUCKET_H
#define HF_RAFTLOG_BUCKET_H

#include <stdint.h>

#define BUCKET_SLACK_MS  20
#define BUCKET_NS_PER_MS 1000000ll
/* A bucket saves up for at most 126 years, so that its times fit into 64 bits. */
#define BUCKET_DEPTH_MAX_NS 4000000000000000000ll

struct bucket_rule {
    int64_t step_ns; /* 0 = no limit */
    /* How far `next` may lag behind the present, which determines the largest burst. */
    int64_t depth_ns;
};

struct bucket {
    int64_t at_ms;     /* the last delivery; 0 = none, the bucket is full */
    int64_t credit_ns; /* at_ms - next */
};

/* The step is rounded up, so the rate is never exceeded. */
static inline struct bucket_rule bucket_rule(int64_t rate, int64_t period_ms,
                                             int64_t burst)
{
    struct bucket_rule rule = {0, 0};

    if (rate > 0) {
        rule.step_ns = (period_ms * BUCKET_NS_PER_MS + rate - 1) / rate;
        rule.depth_ns =
            burst - 1 < BUCKET_DEPTH_MAX_NS / rule.step_ns
                ? (burst - 1) * rule.step_ns + BUCKET_SLACK_MS * BUCKET_NS_PER_MS
                : BUCKET_DEPTH_MAX_NS;
    }
    return rule;
}

/* The first millisecond at which the credit is `credit_ns` or more. */
static inline int64_t bucket_reaches_ms(struct bucket b, struct bucket_rule rule,
                                        int64_t credit_ns)
{
    int64_t had_ns = b.credit_ns > -rule.step_ns ? b.credit_ns : -rule.step_ns;

    return b.at_ms == 0 || had_ns >= credit_ns
               ? b.at_ms
               : b.at_ms +
                     (credit_ns - had_ns + BUCKET_NS_PER_MS - 1) / BUCKET_NS_PER_MS;
}

/* From this time on, the bucket equals one that was never used. */
static inline int64_t bucket_full_ms(struct bucket b, struct bucket_rule rule)
{
    return bucket_reaches_ms(b, rule, rule.depth_ns);
}

/* When `count` deliveries (1 or more) are allowed at once; INT64_MAX = never. */
static inline int64_t bucket_allows_ms(struct bucket b, struct bucket_rule rule,
                                       uint64_t count)
{
    if (rule.step_ns == 0) {
        return 0;
    }
    return count - 1 > (uint64_t)(rule.depth_ns / rule.step_ns)
               ? INT64_MAX
               : bucket_reaches_ms(b, rule, (int64_t)(count - 1) * rule.step_ns);
}

static inline int64_t bucket_credit_ns(struct bucket b, struct bucket_rule rule,
                                       int64_t now_ms)
{
    int64_t had_ns = b.credit_ns > -rule.step_ns ? b.credit_ns : -rule.step_ns;

    now_ms = now_ms > b.at_ms ? now_ms : b.at_ms;
    return now_ms >= bucket_full_ms(b, rule)
               ? rule.depth_ns
               : had_ns + (now_ms - b.at_ms) * BUCKET_NS_PER_MS;
}

/* How many deliveries are allowed now; UINT64_MAX without a limit. */
static inline uint64_t bucket_room(struct bucket b, struct bucket_rule rule,
                                   int64_t now_ms)
{
    int64_t credit_ns;

    if (rule.step_ns == 0) {
        return UINT64_MAX;
    }
    credit_ns = bucket_credit_ns(b, rule, now_ms);
    return credit_ns < 0 ? 0 : (uint64_t)(credit_ns / rule.step_ns) + 1;
}

/* The bucket after one delivery. */
static inline struct bucket bucket_take(struct bucket b, struct bucket_rule rule,
                                        int64_t now_ms)
{
    return (struct bucket){now_ms, bucket_credit_ns(b, rule, now_ms) - rule.step_ns};
}

/* Take back the delivery at `taken_ms`. Without that delivery, the bucket might have been full
 * until the last one, and earned nothing. So the time in between is not refunded, and the limit
 * still holds. */
static inline struct bucket bucket_refund(struct bucket b, struct bucket_rule rule,
                                          int64_t taken_ms)
{
    if (b.at_ms == 0 || rule.step_ns == 0 || b.at_ms < taken_ms ||
        b.at_ms - taken_ms > rule.step_ns / BUCKET_NS_PER_MS) {
        return b;
    }
    b.credit_ns = bucket_credit_ns(b, rule, b.at_ms) + rule.step_ns -
                  (b.at_ms - taken_ms) * BUCKET_NS_PER_MS;
    b.credit_ns = b.credit_ns < rule.depth_ns ? b.credit_ns : rule.depth_ns;
    return b;
}

#endif
