/* rate.c: see rate.h. */
#include "raftlog/machine/lease/rate.h"

struct bucket_rule rate_rule(const struct queue *q)
{
    const int64_t *value = q->config.value;

    return bucket_rule(value[QUEUE_rate], value[QUEUE_rate_period],
                       value[QUEUE_rate_burst]);
}

uint64_t rate_room(const struct machine *m, const struct queue *q)
{
    return bucket_room(q->rate.bucket, rate_rule(q), m->now_ms);
}

static int64_t next_ms(const struct queue *q)
{
    return bucket_allows_ms(q->rate.bucket, rate_rule(q), 1);
}

/* The total time that the queue has spent at its limit. If it is at the limit now, that period
 * counts up to `end_ms` at most. */
static uint64_t total_ms(const struct queue *q, int64_t now_ms, int64_t end_ms)
{
    int64_t since_ms = q->rate.limited_since_ms;

    end_ms = end_ms < now_ms ? end_ms : now_ms;
    return q->rate.limited_ms +
           (since_ms != 0 && end_ms > since_ms ? (uint64_t)(end_ms - since_ms) : 0);
}

void rate_charge(struct machine *m, struct queue *q)
{
    if (q->config.value[QUEUE_rate] == 0) {
        return;
    }
    q->rate.limited_ms = total_ms(q, m->now_ms, next_ms(q) + BUCKET_SLACK_MS);
    q->rate.bucket = bucket_take(q->rate.bucket, rate_rule(q), m->now_ms);
    q->rate.limited_since_ms = q->rate.bucket.credit_ns < 0 ? m->now_ms : 0;
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
}

void rate_refund(struct machine *m, struct queue *q, int64_t taken_ms)
{
    if (q->config.value[QUEUE_rate] == 0) {
        return;
    }
    q->rate.limited_ms = rate_limited_ms(q, m->now_ms);
    q->rate.bucket = bucket_refund(q->rate.bucket, rate_rule(q), taken_ms);
    q->rate.limited_since_ms = rate_room(m, q) == 0 ? m->now_ms : 0;
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
}

void rate_configure(struct machine *m, struct queue *q,
                    const struct queue_config *config)
{
    if (q->rate.limited_since_ms != 0) {
        q->rate.limited_ms = rate_limited_ms(q, m->now_ms);
        q->rate.limited_since_ms = m->now_ms;
    }
    if (config->value[QUEUE_rate] == 0) {
        q->rate.bucket = (struct bucket){0, 0};
        q->rate.limited_since_ms = 0;
    }
    queue_touch(&m->queues, q);
}

int64_t rate_limited_until(const struct queue *q, int64_t now_ms)
{
    int64_t until_ms = next_ms(q);

    if (q->rate.limited_since_ms == 0 || now_ms >= until_ms + BUCKET_SLACK_MS) {
        return 0;
    }
    return until_ms > now_ms ? until_ms : now_ms;
}

/* The slack is added by the next delivery, whose stamp may precede this read: counting it here
 * could make the total fall. */
uint64_t rate_limited_ms(const struct queue *q, int64_t now_ms)
{
    return total_ms(q, now_ms, next_ms(q));
}
