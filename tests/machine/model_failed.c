/* model_failed.c: the dead letters of a queue and its waiting retries: counting and changing them. */
#include "tests/machine/model_failed.h"

#include "proto/bytes.h"
#include "proto/error_text.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

/* With more messages, one command might not reach the end. */
#define WALKED_MAX 200u

/* The fields that the three operations share, as an initializer. */
#define SELECTION_OF(op)                                                               \
    .queue = (op)->queue, .entries = (op)->entries, .count = (op)->count,              \
    .error_id = (op)->error_id, .last_error = (op)->last_error, .all = (op)->all,      \
    .cursor = (op)->cursor, .partial = (op)->partial, .tag = (op)->tag,                \
    .key = (op)->key, .group = (op)->group, .since = (op)->since,                      \
    .dry_run = (op)->dry_run

static int target_of(const struct model *m, int queue)
{
    return model_dead_letter_queue(m, queue);
}

/* Its error, or NULL if it is not a dead letter of this queue. */
static const char *error_of(const struct model *m, int queue,
                            const struct model_message *msg)
{
    if (msg->queue == queue) {
        return msg->state == MESSAGE_PARKED ? msg->error : NULL;
    }
    for (uint32_t i = 0; msg->queue == target_of(m, queue) && i < LIMIT_DEAD_LETTERS;
         i++) {
        if (msg->letters[i].queue != m->queues[msg->queue].number) {
            return msg->letters[i].queue == m->queues[queue].number
                       ? msg->letters[i].error
                       : NULL;
        }
    }
    return NULL;
}

/* The same among the messages that this operation changes. A walk finds only the retries that
 * are in their index. */
static const char *error_for(const struct model *m, const struct op_request *q,
                             bool by_id, int queue, const struct model_message *msg)
{
    if (q->op != OP_RETRYING_CHANGE) {
        return error_of(m, queue, msg);
    }
    if (msg->queue == queue && model_standing(m, msg) == MODEL_DUE_FOR_RETRY) {
        const bool takes_due = m->level >= 11
                                   ? by_id || q->retrying_change.kind != RETRYING_RETRY
                                   : q->retrying_change.include_ready;

        return takes_due ? msg->error : NULL;
    }
    const bool by_key = m->level >= 11 && q->retrying_change.key.len > 0;

    return msg->queue == queue && model_standing(m, msg) == MODEL_RETRYING &&
                   (by_id || by_key || msg->listed)
               ? msg->error
               : NULL;
}

bool model_check_dead(struct model *m, int queue, const struct op_queue_info *info)
{
    uint64_t dead = 0;
    uint64_t held = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        dead += error_of(m, queue, msg) != NULL;
        for (int other = 0; msg->queue == queue && other < MODEL_QUEUES; other++) {
            held += other != queue && m->queues[other].exists &&
                    error_of(m, other, msg) != NULL;
        }
    }
    return (info->dead == dead && info->dead_held == held) ||
           model_differ(m, "%s should have %llu dead letters and hold %llu",
                        m->queues[queue].name, (unsigned long long)dead,
                        (unsigned long long)held);
}

/* ---- drawing ---- */

/* The model does not know in which order groups are walked. */
static bool has_known_order(const struct model *m, int queue)
{
    int group = 0;

    for (uint32_t i = 0; queue >= 0 && i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];

        if (msg->group != 0 && msg->queue != queue && error_of(m, queue, msg) != NULL) {
            if (group != 0 && group != msg->group) {
                return false;
            }
            group = msg->group;
        }
    }
    return m->count <= WALKED_MAX;
}

static void draw_entries(struct episode *e, const struct op_request *q, int queue,
                         struct op_failed_retry *op)
{
    const struct model *m = &e->model;

    op->count = 1 + (uint32_t)below(e, 3);
    op->entries = arena_get(&e->rig.arena, op->count * sizeof *op->entries);
    for (uint32_t i = 0; i < op->count; i++) {
        op->entries[i] = (struct op_failed_entry){true, {0, below(e, m->next_id + 1)}};
        for (uint32_t j = 0; queue >= 0 && j < m->count; j++) {
            const struct model_message *msg = &m->messages[j];
            const bool is_postponed =
                msg->queue == queue && model_standing(m, msg) == MODEL_POSTPONED;

            if ((error_for(m, q, true, queue, msg) != NULL || is_postponed) &&
                one_in(e, 2)) {
                op->entries[i].id.low = msg->id;
            }
        }
    }
}

/* Most of these times are just before, at or just after something that happened to a message. */
static void draw_since(struct episode *e, struct op_failed_retry *op)
{
    const struct model *m = &e->model;
    int64_t time_ms = 1;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_message *msg = &m->messages[i];
        const int64_t times[] = {msg->failed_ms, msg->since_ms, msg->letters[0].at_ms,
                                 msg->letters[0].failed_ms};
        const int64_t drawn_ms = times[below(e, 4)];

        time_ms = drawn_ms != 0 && one_in(e, 2) ? drawn_ms : time_ms;
    }
    op->since.set = true;
    op->since.value = time_ms - 1 + (int64_t)below(e, 3);
}

static void draw_narrowing(struct episode *e, struct op_failed_retry *op)
{
    static const char *const keys[] = {"k0", "k1", "k2"};

    if (one_in(e, 4)) {
        op->tag = slice_text(model_tags[1 + below(e, 3)]);
    }
    if (one_in(e, 4)) {
        op->key = slice_text(keys[below(e, 3)]);
    }
    if (one_in(e, 4)) {
        op->group = slice_text(model_groups[1 + below(e, MODEL_TENANT - 1)]);
    }
    if (e->model.level >= 11 && one_in(e, 2)) {
        draw_since(e, op);
    }
    if ((op->tag.len + op->key.len + op->group.len > 0 || op->since.set) &&
        one_in(e, 2)) {
        op->all = false;
    }
}

void draw_failed(struct episode *e, struct op_request *q)
{
    static const char *const errors[] = {
        "no",      "broken pipe", "",           "lease_expired",
        "expired", "no order 17", "no order *", "order"};
    const struct model *m = &e->model;
    struct op_failed_retry op = {.queue = draw_queue_name(e)};
    struct slice error = slice_text(errors[below(e, 8)]);
    uint8_t *id = arena_get(&e->rig.arena, 8);
    const bool include_ready =
        m->level >= 10 && q->op == OP_RETRYING_CHANGE && one_in(e, 3);
    int queue;

    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].exists && m->queues[i].dead_lettered > 0 && one_in(e, 2)) {
            op.queue = slice_text(m->queues[i].name);
        }
    }
    if (q->op == OP_RETRYING_CHANGE) {
        q->retrying_change =
            (struct op_retrying_change){.include_ready = include_ready};
    }
    for (uint32_t i = 0; q->op == OP_RETRYING_CHANGE && i < m->count; i++) {
        if ((m->messages[i].retry ||
             ((include_ready || m->level >= 11) && m->messages[i].failures > 0)) &&
            one_in(e, 2)) {
            op.queue = slice_text(m->queues[m->messages[i].queue].name);
        }
    }
    queue = model_queue_of(m, op.queue);
    bytes_put_u64(id, error_text_hash(error));
    switch (has_known_order(m, queue) ? below(e, 5) : 0) {
    case 0:
        draw_entries(e, q, queue, &op);
        break;
    case 1:
        op.error_id = slice_of(id, 8);
        break;
    case 2:
        op.last_error = error;
        op.partial = m->level >= 7 && one_in(e, 2);
        break;
    default:
        op.all = true;
        op.cursor = one_in(e, 3) ? slice_text("not a cursor") : op.cursor;
    }
    if (m->level >= 10 && op.count == 0) {
        draw_narrowing(e, &op);
    }
    op.dry_run = m->level >= 11 && one_in(e, 6);
    if (q->op == OP_FAILED_RETRY) {
        q->failed_retry = op;
    } else if (q->op == OP_FAILED_DELETE) {
        q->failed_delete = (struct op_failed_delete){SELECTION_OF(&op)};
    } else {
        q->retrying_change = (struct op_retrying_change){
            SELECTION_OF(&op), .include_ready = include_ready,
            .kind = include_ready ? RETRYING_PARK
                                  : (enum retrying_action)(1 + below(e, 3))};
    }
}

/* ---- applying ---- */

static bool change_dead(struct model *m, int queue, struct model_message *msg,
                        bool retries)
{
    const struct model_config *c = &m->queues[queue].config;
    const bool ordered = m->level >= 5 && model_is_ordered(msg) && !c->unordered;
    const int64_t failed_ms = msg->letters[0].at_ms;
    const int64_t old_ms =
        msg->first_due_ms < failed_ms ? msg->first_due_ms : failed_ms;

    if (msg->state == MESSAGE_LEASED) {
        return false;
    }
    if (!retries) {
        model_meet(m, ACT_DELETE, msg);
        model_remember(m, msg->id, GONE_CANCELLED, 0);
        model_take_away(m, msg);
        return true;
    }
    if (model_once_taken(m, queue, msg)) {
        return false;
    }
    if (msg->queue == queue && model_awaits_deletion(msg)) {
        return false;
    }
    if (msg->queue == queue) {
        if (ordered && c->retention != 0 && c->dead_letter[0] != '\0' &&
            c->on_group_dead == 0 && !msg->is_set_aside) {
            msg->version += msg->position_ms != m->now_ms;
            model_set_position(msg, m->now_ms);
        }
        return model_unpark(m, msg);
    }
    if (model_paused(m, queue, PAUSE_SEND) || model_is_full(m, queue, msg->bytes) ||
        model_is_too_large_to_move(m, queue, msg)) {
        return false;
    }
    model_meet(m, ACT_RETRY, msg);
    model_leave(m, msg);
    msg->epoch++;
    msg->redriven_ms = m->now_ms;
    model_arrive_at(m, msg, queue, ordered && c->retention == 0 ? old_ms : m->now_ms);
    model_once_take(m, msg);
    return true;
}

static bool change(struct model *m, int queue, struct model_message *msg,
                   const struct op_request *q)
{
    struct op_modify op = {.kind = MODIFY_CANCEL};

    if (op_is_dry_run(q)) {
        const bool has_expired = msg->queue == queue && model_awaits_deletion(msg);

        return msg->state != MESSAGE_LEASED &&
               (q->op != OP_FAILED_RETRY ||
                !(model_once_taken(m, queue, msg) || has_expired));
    }
    if (q->op != OP_RETRYING_CHANGE) {
        return change_dead(m, queue, msg, q->op == OP_FAILED_RETRY);
    }
    if (q->retrying_change.kind == RETRYING_PARK) {
        model_meet(m, ACT_PARK, msg);
        model_leave(m, msg);
        msg->retry = false;
        msg->due_ms = 0;
        msg->version++;
        msg->is_set_aside = m->level >= 11;
        msg->last_attempt = m->level >= 11 ? ATTEMPT_FAILED : msg->last_attempt;
        model_enter(m, msg, MESSAGE_PARKED);
        return true;
    }
    if (q->retrying_change.kind == RETRYING_RETRY && msg->state == MESSAGE_READY) {
        return true;
    }
    op.kind =
        q->retrying_change.kind == RETRYING_RETRY ? MODIFY_FIRE_NOW : MODIFY_CANCEL;
    return model_change(m, &op, msg, m->now_ms);
}

/* Where the walk meets a message. */
struct spot {
    int64_t parts[4];
};

static struct spot spot_of(const struct model_message *msg, int queue, bool by_key)
{
    if (by_key) {
        return (struct spot){{msg->queue != queue, 0, 0, (int64_t)msg->id}};
    }
    bool timed = msg->state == MESSAGE_LEASED || msg->state == MESSAGE_SCHEDULED;
    bool plain = msg->state == MESSAGE_READY && msg->group == 0;
    int phase = msg->queue == queue && msg->state != MESSAGE_READY ? 0
                : timed                                            ? (int)msg->state
                : msg->state == MESSAGE_PARKED                     ? 6
                                                                   : 5 - plain;

    return (struct spot){{phase, plain ? msg->priority : 0,
                          timed ? msg->due_ms : msg->position_ms, (int64_t)msg->id}};
}

static bool precedes(struct spot a, struct spot b)
{
    int i = 0;

    while (i < 3 && a.parts[i] == b.parts[i]) {
        i++;
    }
    return a.parts[i] < b.parts[i];
}

static bool is_named(const struct op_failed_retry *op, const char *error)
{
    if (op->error_id.data != NULL) {
        return bytes_get_u64(op->error_id.data) == error_text_hash(slice_text(error));
    }
    return op->partial && op->last_error.len > 0
               ? memmem(error, strlen(error), op->last_error.data,
                        op->last_error.len) != NULL
               : slice_equal(op->last_error, slice_text(error));
}

/* Of the errors that are drawn, only those about an order have something to mask. */
static bool has_error(const struct model *m, const struct op_failed_retry *op,
                      const char *error, uint32_t crashes)
{
    const bool is_masked = m->level >= 7 && strncmp(error, "no order ", 9) == 0;

    if (op->error_id.data == NULL && op->last_error.data == NULL) {
        return true;
    }
    /* The id of a group selects no other, and crashes are a group of their own. */
    if (m->level >= 10 && op->error_id.data != NULL) {
        return (crashes == 0 || strcmp(error, "lease_expired") != 0) &&
               is_named(op, is_masked ? "no order *" : error);
    }
    return is_named(op, error) || (is_masked && is_named(op, "no order *"));
}

static bool has_group(const struct model *m, const struct model_message *msg, int group)
{
    return m->level >= 11
               ? model_belongs_to(msg, group)
               : group == (model_is_ordered(msg) ? msg->group : msg->own_group);
}

static bool is_narrowed_to(const struct model *m, const struct op_failed_retry *op,
                           const struct model_message *msg)
{
    return (op->tag.len == 0 ||
            slice_equal(op->tag, slice_text(model_tags[msg->tag]))) &&
           (op->key.len == 0 || (msg->keys & 1U << (op->key.data[1] - '0')) != 0) &&
           (op->group.len == 0 || has_group(m, msg, model_group_of(op->group)));
}

static bool is_selected(const struct model *m, const struct op_failed_retry *op,
                        const struct model_message *msg, const char *error)
{
    uint32_t crashes = msg->crashes;
    int64_t failed_ms = model_failed_ms(msg, msg->state == MESSAGE_PARKED);

    for (uint32_t i = 0; i < LIMIT_DEAD_LETTERS; i++) {
        if (error == msg->letters[i].error) {
            crashes = msg->letters[i].crashes;
            failed_ms = msg->letters[i].failed_ms;
        }
    }
    return error != NULL && has_error(m, op, error, crashes) &&
           (!op->since.set || (failed_ms != 0 && failed_ms >= op->since.value)) &&
           is_narrowed_to(m, op, msg);
}

static struct model_message *next_selected(struct model *m, const struct op_request *q,
                                           int queue, const struct op_failed_retry *op,
                                           uint64_t floor_id, struct spot *at)
{
    const bool by_key = m->level >= 11 && op->key.len > 0;
    struct model_message *next = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (is_selected(m, op, msg, error_for(m, q, false, queue, msg)) &&
            msg->arrival < floor_id && precedes(*at, spot_of(msg, queue, by_key)) &&
            (next == NULL ||
             precedes(spot_of(msg, queue, by_key), spot_of(next, queue, by_key)))) {
            next = msg;
        }
    }
    *at = next != NULL ? spot_of(next, queue, by_key) : *at;
    return next;
}

bool model_failed(struct model *m, const struct op_request *q,
                  const struct op_reply *reply)
{
    const struct op_failed_retry op =
        q->op == OP_FAILED_RETRY ? q->failed_retry
        : q->op == OP_FAILED_DELETE
            ? (struct op_failed_retry){SELECTION_OF(&q->failed_delete)}
            : (struct op_failed_retry){SELECTION_OF(&q->retrying_change)};
    const uint64_t floor_id = m->next_id;
    int queue = model_queue_of(m, op.queue);
    struct spot at = {{-1}};
    struct model_message *msg;
    uint64_t selected = op.count;
    uint64_t count = 0;

    if (queue < 0 || op.cursor.len > 0) {
        return model_same_status(m, reply->error.status,
                                 queue < 0 ? HF_E_QUEUE_NOT_FOUND
                                           : HF_E_INVALID_ARGUMENT);
    }
    for (uint32_t i = 0; i < op.count; i++) {
        msg = model_find(m, op.entries[i].id.low);
        count += msg != NULL && error_for(m, q, true, queue, msg) != NULL &&
                 change(m, queue, msg, q);
    }
    while (op.count == 0 &&
           (msg = next_selected(m, q, queue, &op, floor_id, &at)) != NULL) {
        selected++;
        count += change(m, queue, msg, q);
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           ((reply->failed.count == count &&
             reply->failed.skipped == selected - count &&
             reply->failed.cursor.data == NULL) ||
            model_differ(m, "%llu of %llu messages should have been changed",
                         (unsigned long long)count, (unsigned long long)selected));
}
