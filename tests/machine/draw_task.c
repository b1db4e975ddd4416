/* draw_task.c: random topics and publishes, redrives and recurring messages. */
#include "tests/machine/episode_inside.h"

static const char *const key_names[MODEL_KEYS] = {"k0", "k1", "k2", "k3", "k4", "k5"};

/* Always so far ahead of UTC, in the words of raftlog/rules/zone.h. */
static void draw_zone(struct episode *e, struct op_recur_set *op)
{
    static const uint8_t kathmandu[8] = {1, 0, 0, 0, 0, 0, 0x50, 0xdc};
    static const uint8_t accra[8] = {1};
    bool ahead = one_in(e, 2);

    op->zone = slice_text(ahead ? "Asia/Kathmandu" : "Africa/Accra");
    op->zone_data = slice_of(ahead ? kathmandu : accra, 8);
}

/* Few, and not often: what they send piles up. */
void draw_recur(struct episode *e, struct op_request *q)
{
    static const char *const calendars[] = {"*/30 * * * * *", "*/45 */7 * * * *",
                                            "*/60 */20 * * * *"};
    struct op_recur_set *op = &q->recur_set;
    struct op_request send = {.op = OP_SEND};

    if (one_in(e, e->model.level >= 7 ? 3 : 4)) {
        q->op = OP_RECUR_REMOVE;
        q->recur_remove.queue = draw_queue_name(e);
        q->recur_remove.key = draw_key(e);
        if (e->model.recur_count > 0 && !one_in(e, 4)) {
            const struct model_recur *r =
                &e->model.recurs[below(e, e->model.recur_count)];

            q->recur_remove.queue = slice_text(e->model.queues[r->queue].name);
            q->recur_remove.key = slice_text(key_names[r->key]);
        }
        if (e->model.level >= 7 && one_in(e, 2)) {
            const struct op_recur_run run = {q->recur_remove.queue, q->recur_remove.key};

            q->op = OP_RECUR_RUN;
            q->recur_run = run;
        }
        return;
    }
    draw_send(e, &send);
    q->op = OP_RECUR_SET;
    op->queue = draw_queue_name(e);
    op->key = draw_key(e);
    op->template = send.send.entries;
    op->template->body = one_in(e, 4) ? slice_text("x") : slice_text("aaaaaaaaaaaaaaa");
    if (!one_in(e, 20)) {
        op->template->delay.set = false;
        op->template->deliver_at.set = false;
        op->template->dedup_id = (struct slice){NULL, 0};
    }
    if (e->model.level < 2) {
        op->template->deliver_at.set = false; /* no leader logs it */
    } else if (one_in(e, 4)) {
        op->template->deliver_at = (struct optional_ms){
            true, e->model.now_ms - 100000 + (int64_t)below(e, 200000)};
    }
    if (one_in(e, 2)) {
        op->every_ms = 1000 * (1 + (int64_t)below(e, one_in(e, 3) ? 30 : 3000));
    } else {
        op->cron = slice_text(calendars[below(e, 3)]);
        if (one_in(e, 2)) {
            draw_zone(e, op);
        }
    }
    op->catch_up = (enum recur_catch_up)below(e, 4); /* 0 leaves it out. */
    op->overlap = one_in(e, 2) ? OVERLAP_SKIP : OVERLAP_ALLOW;
    if (one_in(e, 4)) {
        op->until = (struct optional_ms){true, e->model.now_ms - 1000 +
                                                   (int64_t)below(e, 600000)};
    }
    op->count = op->every_ms < 1000000 || one_in(e, 2) ? 1 + below(e, 8) : 0;
}

static struct slice topic_name(struct episode *e)
{

    uint64_t i;

    do {
        i = below(e, MODEL_TOPICS);
    } while (!e->model.topics[i].exists && !one_in(e, 8));
    return slice_text(model_topic_names[i]);
}

void draw_topic(struct episode *e, struct op_request *q)
{
    bool none = !e->model.topics[0].exists && !e->model.topics[1].exists;
    uint64_t dice = none ? 0 : below(e, e->model.level >= 7 ? 28 : e->model.level >= 2 ? 22 : 20);

    if (dice < 5) {
        q->op = OP_TOPIC_CREATE;
        q->topic_create.reserve = e->model.level >= 7 && one_in(e, 8);
        q->topic_create.topic = slice_text(model_topic_names[below(e, MODEL_TOPICS)]);
    } else if (dice < 6) {
        q->op = OP_TOPIC_DELETE;
        q->topic_delete.topic = topic_name(e);
        q->topic_delete.force = one_in(e, 2);
    } else if (dice < 16) {
        q->op = OP_TOPIC_SUBSCRIBE;
        q->topic_subscribe.history = q->topic_subscribe.from_first = draw_wants_history(e);
        q->topic_subscribe.reserve = e->model.level >= 7 && one_in(e, 8);
        q->topic_subscribe.topic = topic_name(e);
        q->topic_subscribe.queue = draw_queue_name(e);
        q->topic_subscribe.fallback = e->model.level >= 2 && one_in(e, 3);
        if (e->model.level >= 4 && one_in(e, 3)) {
            q->topic_subscribe.labels =
                one_in(e, 2) ? draw_labels(e) : slice_text(MODEL_NOTICE_LABELS);
        }
        if (e->model.level >= 5 && one_in(e, 3)) {
            q->topic_subscribe.unique_label = slice_text("name");
            q->topic_subscribe.labels =
                rig_attribute_text(&e->rig, "name", one_in(e, 2) ? "a" : "b");
        }
        if (one_in(e, 2)) {
            q->topic_subscribe.filter = draw_filter(e);
        }
        if (e->model.level >= 4 && one_in(e, 2)) {
            q->topic_subscribe.where =
                slice_text(model_wheres[1 + below(e, MODEL_WHERES - 1)]);
        }
        if (e->model.level >= 6 && one_in(e, 4)) {
            q->topic_subscribe.replaces = draw_queue_name(e);
        }
        if (e->model.level >= 6 && e->model.count < 200 && one_in(e, 3)) {
            q->topic_subscribe.copy_from = draw_queue_name(e);
        }
        /* Only a version that matches. tests/doors/mns/endpoints.py has the rejection. */
        for (int i = 0; i < MODEL_QUEUES && e->model.level >= 8; i++) {
            if (slice_equal(q->topic_subscribe.queue, slice_text(e->model.queues[i].name))) {
                q->topic_subscribe.version = e->model.queues[i].push.version;
            }
        }
    } else if (dice >= 22) {
        q->op = OP_TOPIC_SKIP;
        q->topic_skip.topic = topic_name(e);
        q->topic_skip.queue = draw_queue_name(e);
        q->topic_skip.off = one_in(e, 5);
    } else if (dice >= 20) {
        q->op = OP_TOPIC_LABEL;
        q->topic_label.topic = topic_name(e);
        q->topic_label.labels = draw_labels(e);
        if (one_in(e, 2)) {
            q->topic_label.queue = draw_queue_name(e);
        }
    } else {
        q->op = OP_TOPIC_UNSUBSCRIBE;
        q->topic_unsubscribe.topic = topic_name(e);
        q->topic_unsubscribe.queue = draw_queue_name(e);
    }
}

void draw_publish(struct episode *e, struct op_request *q)
{
    struct op_request send = {.op = OP_SEND};

    draw_send(e, &send);
    q->op = OP_PUBLISH;
    q->publish.topic = topic_name(e);
    q->publish.history = draw_wants_history(e);
    q->publish.entries = send.send.entries;
    q->publish.count = send.send.count;
    q->publish.session = send.send.session;
    q->publish.epoch = send.send.epoch;
    q->publish.sequence = send.send.sequence;
    q->publish.reserve = send.send.reserve;
    q->publish.overfill = send.send.overfill;
    for (uint32_t i = 0; i < q->publish.count; i++) {
        if (e->model.level < 9 && !one_in(e, 20)) {
            q->publish.entries[i].dedup_id = (struct slice){NULL, 0};
        }
        /* The model numbers one new queue at a time. */
        q->publish.history &= q->publish.entries[i].dedup_id.data == NULL ||
                              e->model.topics[q->publish.topic.data[1] - '0'].holder[0] != 0;
    }
}

/* One at a time is under way: several share what one FIRE may do. */
void draw_redrive(struct episode *e, struct op_request *q)
{
    const struct model *m = &e->model;
    const struct model_redrive *last =
        m->redrive_count > 0 ? &m->redrives[m->redrive_count - 1] : NULL;
    struct op_redrive_start *op = &q->redrive_start;

    if ((last != NULL && last->ended_ms == 0) || one_in(e, 10)) {
        q->op = OP_REDRIVE_CONTROL;
        q->redrive_control.redrive = 1 + below(e, m->redrive_count + 1);
        if (last != NULL && !one_in(e, 4)) {
            q->redrive_control.redrive = last->number;
        }
        q->redrive_control.kind =
            one_in(e, 2) ? REDRIVE_RESUME : (enum redrive_control)(1 + below(e, 3));
        return;
    }
    q->op = OP_REDRIVE_START;
    op->queue = draw_queue_name(e);
    if (one_in(e, 2)) {
        op->target = draw_queue_name(e);
    }
    if (one_in(e, 3)) {
        op->filter = draw_filter(e);
    }
    op->rate = one_in(e, 2) ? 1 + (uint32_t)below(e, one_in(e, 2) ? 10 : 1000) : 0;
    op->limit = one_in(e, 4) ? 1 + below(e, 5) : 0;
    op->dry_run = one_in(e, 6);
    op->whole = op->target.data != NULL && e->model.level >= 2 && one_in(e, 2);
}
