/* draw_held.c: random requests about the messages that topics hold. */
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

/* The timers of a topic must fit into one FIRE, which the model does not cut short. */
#define TIMERS_MAX 20u

/* Mostly that of a recent message of this queue, held or gone. */
static struct message_id draw_id(struct episode *e, uint32_t queue)
{
    const struct model *m = &e->model;
    struct message_id id = {1 << 16, 1 + below(e, m->next_id)};
    uint64_t skip = below(e, 4);
    bool any = one_in(e, 10);

    for (uint32_t i = m->held_count; i > 0; i--) {
        const struct model_held *h = &m->held[i - 1];

        if (any || h->queue == queue) {
            id = (struct message_id){(uint64_t)(h->sent_ms + one_in(e, 20)) << 16,
                                     h->id};
            if (skip-- == 0) {
                break;
            }
        }
    }
    return id;
}

static struct slice draw_caller(struct episode *e)
{
    return e->model.level < 5 || one_in(e, 4)
               ? (struct slice){0}
               : slice_text(one_in(e, 3) ? "bob" : "ann");
}

bool draw_wants_history(const struct episode *e)
{
    return e->model.level >= 8 && e->rig.index % 8 == 0;
}

static void draw_prepare(struct episode *e, struct slice topic, struct op_request *q)
{
    struct op_request send = {.op = OP_SEND};

    draw_send(e, &send);
    if (!one_in(e, 20)) {
        send.send.entries->delay.set = send.send.entries->deliver_at.set = false;
    }
    q->op = OP_TOPIC_PREPARE;
    q->topic_prepare = (struct op_topic_prepare){
        .topic = topic,
        .send = send.send.entries,
        .history = draw_wants_history(e),
        .user = draw_caller(e),
        .check_after = {one_in(e, 2), one_in(e, 2) ? 0 : (int64_t)below(e, 5000)},
        .session = send.send.session,
        .epoch = send.send.epoch,
        .sequence = send.send.sequence};
    q->topic_prepare.reserve = e->model.level >= 8 && send.send.reserve;
    q->topic_prepare.overfill = e->model.level >= 8 && send.send.overfill;
    q->topic_prepare.checker = e->model.level >= 6 ? draw_caller(e) : (struct slice){0};
}

static void draw_modify(struct episode *e, int topic, struct op_request *q)
{
    static const uint8_t cursor[8] = {[7] = 200};
    struct op_topic_modify *op = &q->topic_modify;

    q->op = OP_TOPIC_MODIFY;
    op->topic = slice_text(model_topic_names[topic]);
    op->kind = (enum modify_kind)(1 + below(e, 3));
    op->user = draw_caller(e);
    op->has_id = one_in(e, 2);
    if (op->has_id) {
        op->id = draw_id(e, e->model.topics[topic].holder[0]);
    } else {
        op->key = draw_key(e);
        op->cursor = one_in(e, 5) ? slice_of(cursor, sizeof cursor) : (struct slice){0};
    }
    if (op->kind == MODIFY_RESCHEDULE && one_in(e, 2)) {
        op->delay = (struct optional_ms){true, (int64_t)below(e, 60000)};
    } else if (op->kind == MODIFY_RESCHEDULE) {
        op->deliver_at =
            (struct optional_ms){true, e->rig.now_ms - 5000 + (int64_t)below(e, 20000)};
    }
    op->if_version = one_in(e, 5) ? 1 + below(e, 2) : 0;
    op->attempt = draw_cancel_attempt(e);
}

static void draw_set(struct episode *e, struct slice topic, struct op_request *q)
{
    q->op = OP_TOPIC_SET;
    q->topic_set = (struct op_topic_set){
        .topic = topic,
        .check_after = {one_in(e, 2), (int64_t)below(e, 3000)},
        .check_interval_ms = one_in(e, 2) ? 1000 + (int64_t)below(e, 3000) : 0,
        .check_max = (uint32_t)below(e, 4),
        .access = e->model.level >= 5 ? (enum topic_access)below(e, 3) : 0,
        .has_max_held = one_in(e, 3),
        .max_held = one_in(e, 2) ? 0 : (int64_t)below(e, 10)};
    if (e->model.level >= 9 && one_in(e, 3)) {
        const int64_t window_ms = e->model.topics[topic.data[1] - '0'].dedup_window_ms;

        q->topic_set.dedup_window_ms = window_ms == 0 ? 100000 : 500 + window_ms / 2;
    }
    if (e->model.level >= 8 && e->rig.index % 3 == 0) {
        const struct op_topic_set set = q->topic_set;

        q->op = OP_TOPIC_HISTORY;
        q->topic_history =
            (struct op_topic_history){.topic = topic,
                                      .keep_ms = set.check_interval_ms,
                                      .absent_after = set.check_after,
                                      .before = {set.has_max_held, LIMIT_TIME_MAX_MS}};
        if (set.check_max == 0) { /* draw_history.c recalls messages that exist. */
            q->topic_history.recalled = slice_text("unknown.");
        }
    }
}

void draw_held(struct episode *e, struct op_request *q)
{
    int topic = one_in(e, 3) ? (int)below(e, MODEL_TOPICS) : 0;
    const struct model_topic *t = &e->model.topics[topic];
    const struct slice name = slice_text(model_topic_names[topic]);
    uint64_t dice = below(e, 100);

    if (dice < 15 || (!t->exists && dice < 80)) {
        draw_topic(e, q);
    } else if (dice < 35 && model_held_count(&e->model, t->holder[0], 0) < TIMERS_MAX) {
        draw_publish(e, q);
        q->publish.topic = name;
        q->publish.route_when_due = true;
        q->publish.history &=
            t->holder[0] != 0; /* The model numbers one new queue at a time. */
        q->publish.user = draw_caller(e);
        q->publish.entries->dedup_id =
            one_in(e, 4) ? slice_text("d0") : (struct slice){0};
        if (one_in(e, 2)) { /* it stays long enough to be changed */
            q->publish.entries->deliver_at.set = false;
            q->publish.entries->delay =
                (struct optional_ms){true, (int64_t)below(e, 3600000)};
        }
    } else if (dice < 45) {
        draw_modify(e, topic, q);
    } else if (dice < 62) {
        draw_prepare(e, name, q);
    } else if (dice < 82) {
        q->op = OP_TOPIC_DECIDE;
        q->topic_decide = (struct op_topic_decide){
            .topic = name,
            .has_id = true,
            .user = draw_caller(e),
            .id = draw_id(e, t->holder[1]),
            .kind = one_in(e, 3) ? DECISION_ROLLBACK : DECISION_COMMIT};
    } else if (dice < 96) {
        q->op = OP_TOPIC_CHECK;
        q->topic_check = (struct op_topic_check){.topic = name,
                                                 .max = 1 + (uint32_t)below(e, 4),
                                                 .wait_ms = one_in(e, 2) ? 1000 : 0};
        q->topic_check.user = draw_caller(e);
        if (e->model.level >= 5 && one_in(e, 3)) {
            q->topic_check.filter = draw_filter(e);
        }
        if (e->model.level >= 6 && one_in(e, 2)) {
            q->topic_check.checker = draw_caller(e);
            q->topic_check.unassigned = one_in(e, 2);
        }
    } else {
        draw_set(e, name, q);
    }
}
