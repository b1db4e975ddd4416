/* active.c: see active.h. */
#include "raftlog/machine/lease/active.h"

static bool is_single(const struct queue *q)
{
    return q->config.value[QUEUE_single_active_consumer] != 0;
}

bool active_admits(const struct queue *q, uint64_t consumer)
{
    return !is_single(q) || q->leased == 0 || (consumer != 0 && consumer == q->active);
}

void active_begin(const struct machine *m, struct queue *q, uint64_t consumer)
{
    if (is_single(q) && q->leased == 0 && (consumer == 0 || consumer != q->active)) {
        q->active = consumer;
        q->active_since_ms = m->now_ms;
        q->stalled = false;
    }
}

/* A lease of length 0 can begin and end in the millisecond in which the next consumer becomes
 * active, so it counts as older. A longer lease from that millisecond must be the
 * new consumer's. */
bool active_moved_on(const struct queue *q, const struct slot *slot,
                     int64_t first_deadline_ms)
{
    return is_single(q) && (slot->since_ms < q->active_since_ms ||
                            (slot->since_ms == q->active_since_ms &&
                             first_deadline_ms == slot->since_ms));
}

void active_forget(struct queue *q)
{
    q->active = 0;
    q->active_since_ms = 0;
}
