/* unused.c: see unused.h. */
#include "raftlog/machine/unused.h"

#include "raftlog/machine/schedule/recur.h"

static bool is_empty(struct machine *m, const struct queue *q)
{
    uint8_t rule[LIMIT_KEY];
    uint8_t len;

    return queue_messages(q) == 0 && q->acked == 0 &&
           !recur_after(m, q, slice_text(""), rule, &len);
}

static bool must_stay(struct machine *m, const struct queue *q)
{
    return q->config.value[QUEUE_delete_unused_after] == 0 || q->leased > 0 ||
           q->paused != PAUSE_NONE ||
           queue_find_source(&m->queues, slice_of(q->name, q->name_len)) != NULL ||
           (q->config.value[QUEUE_delete_unused] == UNUSED_IF_EMPTY && !is_empty(m, q));
}

uint64_t unused_mark(struct machine *m, const struct queue *q)
{
    uint64_t mark = machine_mix((uint64_t)q->number << 32, q->config_version);

    mark = machine_mix(machine_mix(mark, q->received), q->acked_total);
    return must_stay(m, q) ? 0 : mark >> 1 | 1;
}

void unused_renew(struct machine *m, struct queue *q)
{
    if (q->config.value[QUEUE_delete_unused_after] != 0) {
        q->config_version++;
        queue_changed(&m->queues, q);
    }
}

bool machine_queue_use(struct machine *m, uint32_t queue, struct machine_use *out)
{
    const struct queue *q = queue_find_number(&m->queues, queue);

    if (q == NULL || (q->flags & QUEUE_DELETED) != 0 ||
        q->config.value[QUEUE_delete_unused_after] == 0) {
        return false;
    }
    out->name = slice_of(q->name, q->name_len);
    out->after_ms = q->config.value[QUEUE_delete_unused_after];
    out->mark = unused_mark(m, q);
    return true;
}
