/* model_recovery.c: see model_recovery.h. */
#include "tests/machine/model_recovery.h"

#include "proto/check.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

static struct op_recover_reply *progress_of(struct model *m, struct slice name)
{
    size_t i = 0;

    while (m->recoveries[i].name[0] != '\0' &&
           !slice_equal(name, slice_text(m->recoveries[i].name))) {
        i++;
        CHECK(i < sizeof m->recoveries / sizeof m->recoveries[0]);
    }
    memcpy(m->recoveries[i].name, name.data, name.len);
    return &m->recoveries[i].progress;
}

void draw_recover(struct episode *e, struct op_request *q)
{
    struct op_recover *op = &q->recover;
    struct op_request other = {0};
    const struct op_recover_reply *p;

    op->route_when_due = one_in(e, 4);
    (op->route_when_due ? draw_publish : draw_send)(e, &other);
    op->queue = op->route_when_due ? other.publish.topic : other.send.queue;
    if (!one_in(e, 4)) {
        op->entries = op->route_when_due ? other.publish.entries : other.send.entries;
        op->count = op->route_when_due ? other.publish.count : other.send.count;
    }
    p = progress_of(&e->model, op->queue);
    op->hash = slice_text("thirty-two bytes name this undo.");
    op->epoch =
        one_in(e, 8) ? p->epoch / 2 : p->epoch + (p->offset + op->count > p->total);
    op->offset = one_in(e, 5) ? below(e, 3) : p->offset;
    op->total = op->epoch > p->epoch || one_in(e, 8)
                    ? op->offset + op->count + 10 * below(e, 2)
                    : p->total;
    op->park = one_in(e, 3);
    op->done = one_in(e, 2);
}

static bool store_one(struct model *m, const struct op_recover *op, uint32_t i,
                      const struct op_send_result *got)
{
    struct op_publish_result held = {.error = got->error,
                                     .topic_message_id = got->id,
                                     .duplicate = got->duplicate,
                                     .due_ms = got->due_ms};
    struct op_send_entry e = op->entries[i];
    bool accepted = false;
    int queue;

    if (op->route_when_due) {
        struct model_topic *t = &m->topics[op->queue.data[1] - '0'];
        const struct op_publish_result *first = model_first_publish(m, t, &e);

        /* The result of a RECOVER has no field for the number of queues. */
        held.queues = first != NULL ? first->queues : 0;
        return model_hold_timer(m, t, &e, &held, &accepted);
    }
    queue = model_queue_of(m, op->queue);
    if (m->queues[queue].config.on_full != 0 &&
        model_is_full(m, queue, (uint64_t)e.body.len + e.attributes.len)) {
        return model_same_status(m, got->error.status, HF_E_QUEUE_FULL);
    }
    e.park = op->park && e.dedup_id.data == NULL;
    return model_send_one(m, queue, &e, got, &accepted);
}

static int verdict(struct model *m, const struct op_recover *op)
{
    if (op->offset + op->count > op->total) {
        return HF_E_INVALID_ARGUMENT;
    }
    if (op->count > 0 && op->route_when_due) {
        return m->topics[op->queue.data[1] - '0'].exists ? HF_OK : HF_E_NOT_FOUND;
    }
    return op->count == 0 || model_queue_of(m, op->queue) >= 0 ? HF_OK
                                                               : HF_E_QUEUE_NOT_FOUND;
}

bool model_recover(struct model *m, const struct op_request *q,
                   const struct op_reply *reply)
{
    const struct op_recover *op = &q->recover;
    const struct op_recover_reply *got = &reply->recover;
    struct op_recover_reply *p = progress_of(m, op->queue);
    uint32_t tried = 0;

    if (verdict(m, op) != HF_OK || reply->error.status != HF_OK) {
        return model_same_status(m, reply->error.status, verdict(m, op));
    }
    if (op->epoch > p->epoch) {
        *p = (struct op_recover_reply){
            .epoch = op->epoch, .total = op->total, .offset = op->offset};
    }
    if (op->epoch != 0 && op->epoch == p->epoch && op->total == p->total &&
        op->offset == p->offset) {
        for (; tried < op->count && p->offset == op->offset + tried; tried++) {
            if (tried == got->count) {
                return model_differ(m, "the undo has tried only %u messages", tried);
            }
            if (!store_one(m, op, tried, &got->results[tried])) {
                return false;
            }
            p->offset += got->results[tried].error.status == HF_OK;
        }
        p->done = p->done || (op->done && p->offset == p->total);
    }
    return (got->count == tried && got->epoch == p->epoch && got->total == p->total &&
            got->offset == p->offset && got->done == p->done) ||
           model_differ(m, "the progress of the undo differs");
}
