/* model_reclaim.c: messages are taken from who holds them. */
#include "tests/machine/model_inside.h"

/* It comes back as it is, and its last receipt is no longer one. */
static void take(struct model *m, struct model_message *msg)
{
    struct model_message ended;

    model_meet(m, ACT_RELEASE, msg);
    model_leave(m, msg);
    msg->epoch++;
    msg->due_ms = 0;
    ended = *msg;
    if (model_is_expired(m, msg)) {
        model_expire(m, msg);
        return;
    }
    model_enter(m, msg, MESSAGE_READY);
    model_return_run(m, &ended, false);
}

static bool reclaim_one(struct model *m, int queue, uint64_t id,
                        const struct op_reply *reply)
{
    struct model_message *msg = model_find(m, id);
    uint64_t leased = model_count_state(m, queue, MESSAGE_LEASED);

    if (msg == NULL || msg->queue != queue) {
        return model_same_status(m, reply->error.status, HF_E_MESSAGE_NOT_FOUND);
    }
    if (msg->state != MESSAGE_LEASED) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT) &&
               (reply->error.state == msg->state ||
                model_differ(m, "refused as state %d, should be %d",
                             (int)reply->error.state, (int)msg->state));
    }
    take(m, msg);
    leased -= model_count_state(m, queue, MESSAGE_LEASED);
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->count.count == leased ||
            model_differ(m, "%llu reclaimed by an id, should be %llu",
                         (unsigned long long)reply->count.count,
                         (unsigned long long)leased));
}

/* The lease that ends first. */
static struct model_message *first_leased(struct model *m, int queue)
{
    struct model_message *first = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->state == MESSAGE_LEASED &&
            (first == NULL || msg->due_ms < first->due_ms ||
             (msg->due_ms == first->due_ms && msg->id < first->id))) {
            first = msg;
        }
    }
    return first;
}

/* There is one consumer in an episode: it holds all, or another one is meant. */
bool model_reclaim(struct model *m, const struct op_reclaim *op,
                   const struct op_reply *reply)
{
    int queue = model_queue_of(m, op->queue);
    struct model_message *msg;
    uint64_t leased;

    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (op->has_id) {
        return reclaim_one(m, queue, op->id.low, reply);
    }
    leased = slice_equal(op->consumer, slice_text("nobody"))
                 ? 0
                 : model_count_state(m, queue, MESSAGE_LEASED);
    while (leased > 0 && (msg = first_leased(m, queue)) != NULL) {
        take(m, msg);
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           (reply->count.count == leased ||
            model_differ(m, "%llu reclaimed, should be %llu",
                         (unsigned long long)reply->count.count,
                         (unsigned long long)leased));
}
