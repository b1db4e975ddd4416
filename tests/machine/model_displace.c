/* model_displace.c: the oldest ready messages of a full queue make room. */
#include "tests/machine/model_inside.h"

static bool is_older(const struct model_message *a, const struct model_message *b)
{
    return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                            : a->id < b->id;
}

static struct model_message *oldest(const struct model *m, int queue,
                                    const struct model_message *after)
{
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->state == MESSAGE_READY &&
            (after == NULL || is_older(after, msg)) &&
            (best == NULL || is_older(msg, best))) {
            best = msg;
        }
    }
    return best;
}

/* How many must go; 0: all are not enough. */
static uint32_t victims(const struct model *m, int queue, uint64_t bytes,
                        uint64_t *freed)
{
    uint64_t most = (uint64_t)m->queues[queue].config.max_bytes;
    const struct model_message *msg = NULL;

    *freed = 0;
    for (uint32_t n = 1; (msg = oldest(m, queue, msg)) != NULL; n++) {
        *freed += msg->bytes;
        if (most == 0 || *freed >= bytes ||
            model_limit_use(m, queue).bytes - *freed + bytes <= most) {
            return n;
        }
    }
    return 0;
}

bool model_can_displace(const struct model *m, int queue, uint64_t bytes)
{
    const struct model_config *c = &m->queues[queue].config;
    int to = model_dead_letter_queue(m, queue);
    uint64_t freed = 0;
    uint32_t count = c->on_full != REFUSES ? victims(m, queue, bytes, &freed) : 0;

    if (count == 0 || c->on_full == DELETES) {
        return count > 0;
    }
    return to >= 0 && !model_is_full(m, to, freed) &&
           (m->queues[to].config.max_messages == 0 ||
            model_limit_use(m, to).messages + count <=
                (uint64_t)m->queues[to].config.max_messages);
}

void model_displace(struct model *m, int queue, uint64_t bytes)
{
    struct model_queue *q = &m->queues[queue];
    int to = model_dead_letter_queue(m, queue);
    uint64_t freed;

    if (q->config.on_full == REFUSES || !model_is_full(m, queue, bytes) ||
        (q->config.on_full == DEAD_LETTERS && to < 0)) {
        return;
    }
    for (uint32_t n = victims(m, queue, bytes, &freed); n > 0; n--) {
        struct model_message *msg = oldest(m, queue, NULL);

        model_meet(m, ACT_DISPLACE, msg);
        q->displaced++;
        if (q->config.on_full == DELETES) {
            model_remember(m, msg->id, GONE_PURGED, 0);
            model_take_away(m, msg);
        } else {
            model_leave(m, msg);
            q->dead_lettered++;
            model_dead_letter(m, msg, to, MODEL_DISPLACED);
        }
    }
}
