/* draw_push.c: requests about push targets, mostly of one queue, so that its breaker goes
 * through all states. */
#include "proto/check.h"
#include "proto/pack.h"
#include "tests/machine/episode_inside.h"

static struct slice draw_settings(struct episode *e)
{
    static const char *const urls[] = {"ftp://host/0", "http://host/1", "http://host/1",
                                       "https://host:8/2"};
    const bool has_url = !one_in(e, 4);
    const bool has_breaker = one_in(e, 3);
    struct op_buffer b = {0};
    struct slice settings;

    pack_map(&b, (uint32_t)has_url + has_breaker);
    if (has_url) {
        pack_text(&b, slice_text("url"));
        pack_text(&b, slice_text(urls[below(e, 4)]));
    }
    if (has_breaker) {
        pack_text(&b, slice_text("breaker"));
        if (one_in(e, 2)) {
            pack_nil(&b);
        } else {
            pack_bool(&b, one_in(e, 2));
        }
    }
    settings = slice_of(arena_copy(&e->rig.arena, b.data, b.len), b.len);
    CHECK(settings.data != NULL);
    op_buffer_done(&b);
    return settings;
}

static uint64_t draw_version(struct episode *e, const struct model_push *p)
{
    return p->version == 0 || one_in(e, 20) ? 1 + below(e, e->model.push_version + 1)
                                            : p->version;
}

static void draw_control(struct episode *e, const struct model_push *p,
                         struct op_push_control *op)
{
    static const enum push_control kinds[] = {PUSH_CONTROL_HOLD,    PUSH_CONTROL_HOLD,
                                              PUSH_CONTROL_HOLD,    PUSH_CONTROL_HOLD,
                                              PUSH_CONTROL_RESUME,  PUSH_CONTROL_RESUME,
                                              PUSH_CONTROL_RECOVER, PUSH_CONTROL_NOTE};
    static const int64_t waits[] = {1, 2500, 4000000};

    op->kind = one_in(e, 30) ? PUSH_CONTROL_STOP : kinds[below(e, 8)];
    op->version = one_in(e, 4) ? 0 : draw_version(e, p);
    op->has_id = one_in(e, 8) ? p->probe_epoch == 0 : p->probe_epoch != 0;
    op->id.low = op->has_id ? p->probe.id + (p->probe.id == 0 || one_in(e, 8)) : 0;
    op->http_status = one_in(e, 4) ? 410 : 503;
    op->count = one_in(e, 4) ? 1 + (uint32_t)below(e, 5) : 1;
    op->retry_after_ms = one_in(e, 6) ? waits[below(e, 3)] : 0;
    if (one_in(e, 2)) {
        op->reason = slice_text("503 Service Unavailable");
        op->gateway = slice_text("gateway:7480");
    }
}

static void draw_push_receive(struct episode *e, struct slice queue,
                              const struct model_push *p, struct op_request *q)
{
    draw_receive(e, q);
    q->receive.push_version = draw_version(e, p);
    q->receive.queues[0] = queue;
    q->receive.queue_count = 1;
    if (!one_in(e, 10)) {
        q->receive.filter = (struct slice){0};
    }
}

void draw_push(struct episode *e, struct op_request *q)
{
    const int first = e->model.queues[0].exists ? 0 : 1;
    const int queue = one_in(e, 10) ? (int)below(e, MODEL_QUEUES) : first;
    const struct slice name = slice_text(e->model.queues[queue].name);
    const struct model_push *p = &e->model.queues[queue].push;
    const uint64_t dice = p->version == 0 && one_in(e, 2) ? 0 : below(e, 50);

    if (dice < 3) {
        q->op = OP_PUSH_SET;
        q->push_set = (struct op_push_set){.queue = name};
        q->push_set.attributes = draw_settings(e);
        q->push_set.rotate = one_in(e, 4);
        q->push_set.user = one_in(e, 2) ? slice_text("u0") : (struct slice){0};
        /* Only a guard that holds. tests/doors/mns/endpoints.py has the rejection. */
        if (e->model.level >= 8 && dice == 1 && e->model.topics[0].name[queue] == 0) {
            q->push_set.topic = slice_text("t0");
            q->push_set.unique_label = slice_text("name");
        }
    } else if (dice < 4) {
        q->op = OP_PUSH_REMOVE;
        q->push_remove.queue = name;
    } else if (dice < 26) {
        q->op = OP_PUSH_CONTROL;
        q->push_control.queue = name;
        draw_control(e, p, &q->push_control);
    } else {
        draw_push_receive(e, name, p, q);
    }
}
