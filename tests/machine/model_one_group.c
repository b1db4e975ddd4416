/* model_one_group.c: see model_one_group.h. */
#include "tests/machine/model_one_group.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "raftlog/machine/purge.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

static const enum message_state states[] = {MESSAGE_READY, MESSAGE_LEASED,
                                            MESSAGE_SCHEDULED, MESSAGE_PARKED};

static int draw_name(struct episode *e)
{
    return one_in(e, 2) ? 1 : 1 + (int)below(e, MODEL_TENANT - 1);
}

/* A tenant's messages go by its id, in every state. */
static bool is_covered(const struct model_message *msg, int queue, int group)
{
    return msg->queue == queue &&
           (msg->has_tenant ? model_group_of_tenant(msg->named_tenant) : msg->group) ==
               group;
}

static bool is_selected(const struct model *m, const struct model_message *msg,
                        int queue, int group)
{
    return m->level >= 11 ? msg->queue == queue && model_belongs_to(msg, group)
                          : is_covered(msg, queue, group);
}

/* ---- the purge ---- */

void draw_purge_group(struct episode *e, struct op_request *q)
{
    q->op = OP_QUEUE_PURGE_GROUP;
    q->queue_purge_group.queue = draw_queue_name(e);
    q->queue_purge_group.group = slice_text(model_groups[draw_name(e)]);
    if (one_in(e,
               3)) { /* As if the first step had been some messages ago: see purge.c. */
        uint8_t *cursor = arena_get(&e->rig.arena, PURGE_CURSOR_BYTES);

        CHECK(cursor != NULL);
        bytes_put_u64(cursor + 1, e->model.next_id - below(e, 8));
        bytes_put_i64(cursor + 9, e->rig.now_ms);
        q->queue_purge_group.cursor = slice_of(cursor, PURGE_CURSOR_BYTES);
    }
}

static struct model_message *next_purged(struct model *m, int queue, int group,
                                         enum message_state state,
                                         struct model_moment began)
{
    struct model_message *first = NULL;
    int64_t first_ms = 0;

    for (struct model_message *msg = m->messages; msg < m->messages + m->count; msg++) {
        const int64_t at_ms = state == MESSAGE_SCHEDULED || state == MESSAGE_LEASED
                                  ? msg->due_ms
                                  : msg->position_ms;

        if (is_selected(m, msg, queue, group) && msg->state == state &&
            model_came_before(m, msg, began) &&
            (first == NULL || at_ms < first_ms ||
             (at_ms == first_ms && msg->id < first->id))) {
            first = msg;
            first_ms = at_ms;
        }
    }
    return first;
}

bool model_purge_group(struct model *m, const struct op_request *q,
                       const struct op_reply *reply)
{
    const struct op_queue_purge_group *op = &q->queue_purge_group;
    const int queue = model_queue_of(m, op->queue);
    struct model_moment began = {m->next_id, m->now_ms};
    uint64_t count = 0;

    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (op->cursor.data != NULL) {
        began = (struct model_moment){bytes_get_u64(op->cursor.data + 1),
                                      bytes_get_i64(op->cursor.data + 9)};
    } else if (m->queues[queue].backfill.lag > 0) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        struct model_message *msg;

        while ((
            msg = next_purged(m, queue, model_group_of(op->group), states[i], began))) {
            model_meet(m, ACT_DELETE, msg);
            model_remember(m, msg->id, GONE_PURGED, 0);
            model_take_away(m, msg);
            count++;
        }
    }
    m->queues[queue].purged += count;
    return model_same_status(m, reply->error.status, HF_OK) &&
           ((reply->count.count == count && !reply->count.more) ||
            model_differ(m, "%llu of the group purged, should be %llu",
                         (unsigned long long)reply->count.count,
                         (unsigned long long)count));
}

/* ---- the end of a pause ---- */

void draw_resume_group(struct episode *e, struct op_request *q)
{
    q->op = OP_QUEUE_RESUME_GROUP;
    q->queue_resume_group.queue = draw_queue_name(e);
    q->queue_resume_group.group = slice_text(model_groups[draw_name(e)]);
}

bool model_resume_group(struct model *m, const struct op_request *q,
                        const struct op_reply *reply)
{
    const int queue = model_queue_of(m, q->queue_resume_group.queue);

    if (queue >= 0) {
        model_rate_pause(m, queue, model_group_of(q->queue_resume_group.group), 0);
    }
    return model_same_status(m, reply->error.status,
                             queue >= 0 ? HF_OK : HF_E_QUEUE_NOT_FOUND);
}

/* ---- the reads ---- */

static struct op_group_info expected_info(const struct episode *e, int queue, int group)
{
    const struct model *m = &e->model;
    struct op_group_info info = {.paused_until =
                                     m->queues[queue].rates[group].paused_until_ms};

    for (const struct model_message *msg = m->messages; msg < m->messages + m->count;
         msg++) {
        if (!is_covered(msg, queue, group) || msg->group == 0) {
            continue;
        }
        info.ready += msg->state == MESSAGE_READY;
        info.leased += msg->state == MESSAGE_LEASED;
        info.retrying += msg->state == MESSAGE_SCHEDULED && msg->retry;
        info.parked += msg->state == MESSAGE_PARKED;
        if (msg->state == MESSAGE_READY &&
            e->rig.now_ms - msg->position_ms > info.oldest_ready_ms) {
            info.oldest_ready_ms = e->rig.now_ms - msg->position_ms;
        }
    }
    return info;
}

static const struct op_queue_groups_reply *list(struct episode *e, int queue,
                                                struct slice group)
{
    const struct op_queue_groups op = {.queue = slice_text(e->model.queues[queue].name),
                                       .group = group,
                                       .limit = MODEL_GROUPS};
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);

    CHECK(reply != NULL);
    machine_queue_groups(e->rig.machine, &op, e->rig.now_ms, &e->rig.arena, reply);
    CHECK(reply->error.status == HF_OK);
    return &reply->queue_groups;
}

static bool check_counts(struct episode *e, int queue, int group)
{
    const struct slice name = slice_text(model_groups[group]);
    const struct op_group_info want = expected_info(e, queue, group);
    const struct op_queue_groups_reply *one = list(e, queue, name);
    const struct op_queue_groups_reply *all = list(e, queue, (struct slice){0});
    const struct op_group_info got =
        one->count > 0 ? one->groups[0] : (struct op_group_info){0};
    uint64_t previous = UINT64_MAX;
    uint64_t listed = 0;

    for (const struct op_group_info *g = all->groups; g < all->groups + all->count;
         g++) {
        if (g->ready + g->retrying > previous) {
            return model_differ(&e->model,
                                "the groups are not ordered by their backlogs");
        }
        previous = g->ready + g->retrying;
        listed += slice_equal(g->group, name) ? previous : 0;
    }
    return (got.ready == want.ready && got.leased == want.leased &&
            got.retrying == want.retrying && got.parked == want.parked &&
            got.oldest_ready_ms == want.oldest_ready_ms &&
            got.paused_until == want.paused_until &&
            (all->cursor.data != NULL || listed == want.ready + want.retrying)) ||
           model_differ(&e->model, "group %s has the wrong counts or age",
                        model_groups[group]);
}

static bool check_messages(struct episode *e, int queue, int group,
                           enum message_state state)
{
    struct model *m = &e->model;
    struct op_peek op = {.queue = slice_text(m->queues[queue].name),
                         .group = slice_text(model_groups[group]),
                         .state = state,
                         .limit = 1 + (uint32_t)below(e, 20)};
    int64_t missing = 0;

    for (const struct model_message *msg = m->messages; msg < m->messages + m->count;
         msg++) {
        missing += is_selected(m, msg, queue, group) && msg->state == state;
    }
    do {
        struct op_reply page = {0};

        machine_peek(e->rig.machine, &op, e->rig.now_ms, &e->rig.arena, &page);
        CHECK(page.error.status == HF_OK);
        for (uint32_t i = 0; i < page.receive.count; i++) {
            const struct model_message *msg =
                model_find(m, page.receive.messages[i].id.low);

            if (msg == NULL || !is_selected(m, msg, queue, group) ||
                msg->state != state) {
                return model_differ(m, "a peek of group %s shows others",
                                    model_groups[group]);
            }
            if (!model_check_shown(m, msg, &page.receive.messages[i])) {
                return false;
            }
        }
        missing -= page.receive.count;
        op.cursor = page.receive.cursor;
    } while (op.cursor.data != NULL && missing >= 0);
    return missing == 0 || model_differ(m, "a peek of group %s misses %lld messages",
                                        model_groups[group], (long long)missing);
}

bool compare_groups(struct episode *e, int queue)
{
    const int group = draw_name(e);

    return (check_counts(e, queue, group) &&
            check_messages(e, queue, group, states[below(e, 4)])) ||
           episode_fail(e, "groups");
}
