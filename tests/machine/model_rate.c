/* model_rate.c: rate limits. `next` is kept in absolute nanoseconds, as the manual states the
 * rule; the state machine stores it in another way. */
#include "tests/machine/model_inside.h"

#define NS_PER_MS 1000000ll
#define SLACK_NS  (20 * NS_PER_MS)

static int64_t step_ns(const struct model_config *c, int group)
{
    int64_t rate = group == 0 ? c->rate : c->group_rate;

    return rate == 0 ? 0 : (c->rate_period * NS_PER_MS + rate - 1) / rate;
}

static int64_t depth_ns(const struct model_config *c, int group)
{
    return (c->rate_burst - 1) * step_ns(c, group) + SLACK_NS;
}

/* At most one step after the last delivery, whatever the rate was then. */
static int64_t stored_next_ns(const struct model_queue *q, int group)
{
    const struct model_rate *r = &q->rates[group];
    int64_t most = r->last_ms * NS_PER_MS + step_ns(&q->config, group);

    return r->next_ns < most ? r->next_ns : most;
}

static int64_t next_ns(const struct model *m, const struct model_queue *q, int group)
{
    int64_t least = m->now_ms * NS_PER_MS - depth_ns(&q->config, group);

    return q->rates[group].last_ms != 0 && stored_next_ns(q, group) > least
               ? stored_next_ns(q, group)
               : least;
}

bool model_rate_allows(const struct model *m, int queue, int group)
{
    const struct model_queue *q = &m->queues[queue];

    return q->rates[group].paused_until_ms == 0 &&
           (step_ns(&q->config, group) == 0 ||
            next_ns(m, q, group) <= m->now_ms * NS_PER_MS);
}

static int64_t ceil_ms(int64_t ns)
{
    return (ns + NS_PER_MS - 1) / NS_PER_MS;
}

/* A group waits, or its bucket is kept until the whole second after it is full. */
static void plan_rate(const struct model *m, int queue, int group,
                      struct model_queue *q)
{
    struct model_rate *r = &q->rates[group];
    int64_t full_ms = ceil_ms(stored_next_ns(q, group) + depth_ns(&q->config, group));

    if (q->config.group_rate == 0 || full_ms <= m->now_ms) {
        *r = (struct model_rate){0};
        return;
    }
    r->waits = !model_rate_allows(m, queue, group);
    r->due_ms =
        r->waits ? ceil_ms(stored_next_ns(q, group)) : (full_ms / 1000 + 1) * 1000;
    r->changes = 0;
}

static void plan(const struct model *m, int queue, int group, struct model_queue *q)
{
    struct model_rate *r = &q->rates[group];
    const int64_t paused_until_ms = r->paused_until_ms;

    r->paused_until_ms = 0;
    plan_rate(m, queue, group, q);
    if (paused_until_ms > m->now_ms) {
        r->waits = true;
        r->due_ms = r->paused_until_ms = paused_until_ms;
    }
}

void model_rate_pause(struct model *m, int queue, int group, int64_t until_ms)
{
    struct model_rate *r = &m->queues[queue].rates[group];
    const bool has_waited = r->waits;

    if (until_ms == 0 && r->paused_until_ms == 0) {
        return;
    }
    if (until_ms == 0 || until_ms > r->paused_until_ms) {
        r->paused_until_ms = until_ms;
    }
    plan(m, queue, group, &m->queues[queue]);
    if (r->waits != has_waited) {
        model_group_review(m, queue, group);
    }
}

void model_rate_charge(struct model *m, int queue, int group)
{
    struct model_queue *q = &m->queues[queue];

    if (step_ns(&q->config, group) != 0) {
        q->rates[group].next_ns = next_ns(m, q, group) + step_ns(&q->config, group);
        q->rates[group].last_ms = m->now_ms;
        if (group != 0) {
            plan(m, queue, group, q);
        }
    }
}

/* `next` goes back one step, less the time between that delivery and the last one. */
void model_rate_refund(struct model *m, int queue, int group, int64_t taken_ms)
{
    struct model_queue *q = &m->queues[queue];
    struct model_rate *r = &q->rates[group];
    const int64_t step = step_ns(&q->config, group);
    const int64_t back = step - (r->last_ms - taken_ms) * NS_PER_MS;
    const int64_t least = r->last_ms * NS_PER_MS - depth_ns(&q->config, group);

    if (step == 0 || (r->last_ms == 0 && r->paused_until_ms == 0)) {
        return;
    }
    if (r->last_ms != 0 && back >= 0 && back <= step) {
        r->next_ns = stored_next_ns(q, group) - back;
        r->next_ns = r->next_ns > least ? r->next_ns : least;
    }
    if (group != 0) {
        plan(m, queue, group, q);
    }
}

void model_rate_configure(struct model *m, int queue, const struct model_config *c)
{
    struct model_queue *q = &m->queues[queue];

    if (c->rate == 0) {
        q->rates[0] = (struct model_rate){0};
    }
    for (int g = 1; g < MODEL_GROUPS; g++) {
        q->rates[g].changes +=
            q->rates[g].due_ms != 0 &&
            (step_ns(c, g) != step_ns(&q->config, g) ||
             (c->group_rate != 0 && c->rate_burst != q->config.rate_burst));
    }
}

void model_rate_review(struct model *m, int queue, int group)
{
    plan(m, queue, group, &m->queues[queue]);
    model_group_review(m, queue, group);
}

/* The order decides the turns of the groups that open. */
void model_rate_fire(struct model *m, int queue)
{
    struct model_queue *q = &m->queues[queue];

    for (;;) {
        int first = 0;

        for (int g = 1; g < MODEL_GROUPS; g++) {
            const struct model_rate *r = &q->rates[g];
            const struct model_rate *best = &q->rates[first];

            if (r->due_ms != 0 && (r->changes > 0 || r->due_ms <= m->now_ms) &&
                (first == 0 || r->changes > best->changes ||
                 (r->changes == best->changes && r->due_ms < best->due_ms))) {
                first = g;
            }
        }
        if (first == 0) {
            return;
        }
        model_rate_review(m, queue, first);
    }
}
