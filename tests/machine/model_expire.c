/* model_expire.c: what is over its time, and what is purged. */
#include "proto/bytes.h"
#include "tests/machine/model_inside.h"

#include <stdio.h>
#include <sys/param.h>

/* Parked over its time: another life. */
static void park_again(const struct model *m, struct model_message *msg)
{
    model_set_position(msg, m->now_ms);
    msg->expires_ms = 0;
    msg->version++;
    msg->retry = false;
    msg->lapsed = false;
    msg->repeated = false;
}

bool model_over(struct model *m, struct model_message *msg, bool given_up,
                enum model_cause cause)
{
    const struct model_config *c = &m->queues[msg->queue].config;
    bool expired = model_is_expired(m, msg);
    bool moves_on = given_up && c->dead_letter[0] != '\0' &&
                    (msg->group == 0 || c->on_group_dead == 0);

    if (expired && !moves_on) {
        model_expire(m, msg);
        return true;
    }
    if (given_up && !model_give_up(m, msg, cause) && expired) {
        park_again(m, msg);
    }
    return given_up;
}

/* How much of an expired message's time no node has seen pass. */
static int64_t rest_ms(const struct model *m, const struct model_message *msg)
{
    const int64_t retention = m->queues[msg->queue].config.retention;
    const int64_t since_ms = model_awaits_deletion(msg) ? msg->position_ms : msg->sent_ms;
    const int64_t of_ttl_ms = msg->expires_ms - since_ms - model_age_ms(m, since_ms);

    if (msg->expires_ms == 0) {
        return 0;
    }
    return retention == 0 ? of_ttl_ms
                          : MIN(of_ttl_ms, retention - model_age_ms(m, model_first_position(msg)));
}

void model_expire(struct model *m, struct model_message *msg)
{
    const struct model_config *c = &m->queues[msg->queue].config;
    const int64_t unseen_ms = rest_ms(m, msg);

    model_leave(m, msg);
    if (unseen_ms > 0 && c->on_expire == 0) {
        park_again(m, msg);
        model_bundle_leave(m, msg, GONE_EXPIRED);
        msg->epoch += msg->group != 0 && msg->epoch == 0;
        msg->group = 0;
        msg->due_ms = 0;
        msg->expires_ms = m->now_ms + unseen_ms;
        msg->ttl_has_ended = true;
        (void)snprintf(msg->error, sizeof msg->error, "expired");
        model_enter(m, msg, MESSAGE_PARKED);
        return;
    }
    m->queues[msg->queue].expired++;
    if (c->on_expire == 0 || (m->level < 4 && c->dead_letter[0] == '\0')) {
        model_remember(m, msg->id, GONE_EXPIRED, 0);
        model_take_away(m, msg);
        return;
    }
    if (model_give_up(m, msg, MODEL_EXPIRED)) {
        return;
    }
    park_again(m, msg);
    (void)snprintf(msg->error, sizeof msg->error, "expired");
}

/* The steps of FIRE, in their order: it counts where a dead-letter queue has room for
 * some only. */
enum step { COMES_DUE, TTL, READY_OVER, GROUPED_OVER, RETRY_OVER, PARKED_OVER };

/* In the state, and with or without a group, that a step looks at. */
static bool is_of(const struct model_message *msg, enum step step)
{
    switch (step) {
    case COMES_DUE:
        return msg->state == MESSAGE_SCHEDULED;
    case TTL:
        return msg->state != MESSAGE_LEASED && msg->expires_ms != 0;
    case READY_OVER:
        return msg->state == MESSAGE_READY && msg->group == 0;
    case GROUPED_OVER:
        return msg->state == MESSAGE_READY && msg->group != 0;
    case RETRY_OVER:
        return msg->state == MESSAGE_READY && msg->first_position_ms != 0;
    default:
        return msg->state == MESSAGE_PARKED;
    }
}

/* What it goes by. */
static int64_t time_of(const struct model_message *msg, enum step step)
{
    return step == COMES_DUE    ? msg->due_ms
           : step == TTL        ? msg->expires_ms
           : step == RETRY_OVER ? msg->first_position_ms
                                : msg->position_ms;
}

/* The retention takes all ranks from `last_rank` on as one. */
static bool goes_first(const struct model_message *a, const struct model_message *b,
                       enum step step, uint32_t last_rank)
{
    int64_t x = time_of(a, step);
    int64_t y = time_of(b, step);

    if (step == READY_OVER && a->priority != b->priority &&
        (a->priority < last_rank || b->priority < last_rank)) {
        return a->priority < b->priority;
    }
    return x != y ? x < y : a->id < b->id;
}

bool model_came_before(const struct model *m, const struct model_message *msg,
                       struct model_moment moment)
{
    const bool is_late_copy = m->queues[msg->queue].backfill.state != BACKFILL_OUTSIDE &&
                              msg->publish_id != 0 && msg->arrival == 0 &&
                              (msg->state == MESSAGE_SCHEDULED || msg->position_ms <= moment.ms);

    return (msg->arrival != 0 ? msg->arrival : is_late_copy ? msg->publish_id : msg->id) < moment.id;
}

static uint32_t last_rank_of(const struct model *m)
{
    return m->level >= 4 ? LIMIT_PRIORITY + 1 : UINT32_MAX;
}

/* The retention removes a retry along with the other ready messages if no message of its rank
 * precedes it. */
static bool is_expired_retry_in_front(const struct model *m, const struct model_message *msg,
                                      int64_t before_ms)
{
    const uint32_t last_rank = last_rank_of(m);

    if (msg->first_position_ms == 0 || msg->first_position_ms >= before_ms) {
        return false;
    }
    for (const struct model_message *other = m->messages; other < m->messages + m->count;
         other++) {
        if (other->queue == msg->queue && is_of(other, READY_OVER) &&
            (other->priority == msg->priority ||
             (other->priority >= last_rank && msg->priority >= last_rank)) &&
            goes_first(other, msg, READY_OVER, last_rank)) {
            return false;
        }
    }
    return true;
}

/* The first whose time is before that, of those that came to the queue before a moment. */
static struct model_message *first_of(struct model *m, int queue, enum step step,
                                      int64_t before_ms, struct model_moment came,
                                      struct slice tag)
{
    const bool expires_ready = step == READY_OVER && m->command != OP_QUEUE_PURGE;
    const uint32_t last_rank = last_rank_of(m);
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (tag.len > 0 && !slice_equal(tag, slice_text(model_tags[msg->tag]))) {
            continue;
        }
        if (msg->queue == queue && is_of(msg, step) &&
            (time_of(msg, step) < before_ms ||
             (expires_ready && is_expired_retry_in_front(m, msg, before_ms))) &&
            model_came_before(m, msg, came) &&
            (best == NULL || goes_first(msg, best, step, last_rank))) {
            best = msg;
        }
    }
    return best;
}

static void fire_steps(struct model *m, int queue, int step, int last)
{
    const struct model_moment ever = {UINT64_MAX, INT64_MAX};

    for (; step <= last; step++) {
        int64_t before_ms =
            model_younger_from(m, step >= READY_OVER ? m->queues[queue].config.retention : 0);
        struct model_message *msg;

        while ((msg = first_of(m, queue, (enum step)step, before_ms, ever, (struct slice){0})) !=
               NULL) {
            model_meet(m, step == COMES_DUE ? ACT_COME_DUE : ACT_EXPIRE, msg);
            if (step == COMES_DUE) {
                model_leave(m, msg);
                if (msg->retry) {
                    model_wait_turn(m, msg, msg->due_ms);
                }
                msg->due_ms = 0;
                msg->retry = false;
                if (!model_is_expired(m, msg)) {
                    model_enter(m, msg, MESSAGE_READY);
                    continue;
                }
            }
            model_expire(m, msg);
        }
    }
}

void model_fire_times(struct model *m, int queue)
{
    fire_steps(m, queue, COMES_DUE, TTL);
}

void model_fire_retention(struct model *m, int queue)
{
    if (m->queues[queue].config.retention != 0) {
        fire_steps(m, queue, READY_OVER, PARKED_OVER);
    }
}

void model_stranded_begin(struct model *m, int queue)
{
    if (m->level >= 4 && model_count_state(m, queue, MESSAGE_PARKED) > 0) {
        m->queues[queue].unparking = true;
    }
}

static bool is_stranded(const struct model_config *c, const struct model_message *msg)
{
    if (msg->is_set_aside || model_awaits_deletion(msg)) {
        return false;
    }
    return msg->stranded || (model_is_given_up(c, msg) && !msg->ended &&
                             (msg->group == 0 || c->on_group_dead == 0));
}

static enum model_cause cause_of(const struct model_config *c, const struct model_message *msg)
{
    if (strcmp(msg->error, "expired") == 0) {
        return MODEL_EXPIRED;
    }
    if (model_has_crashed_too_often(c, msg)) {
        return MODEL_CRASHED;
    }
    return model_is_given_up(c, msg) ? MODEL_USED_UP : MODEL_REJECTED;
}

void model_stranded_fire(struct model *m, int queue)
{
    struct model_queue *q = &m->queues[queue];
    int to = model_dead_letter_queue(m, queue);
    struct model_message last = {.position_ms = -1};

    while (q->unparking) {
        struct model_message *next = NULL;
        enum model_cause cause;

        for (uint32_t i = 0; i < m->count; i++) {
            struct model_message *msg = &m->messages[i];

            if (msg->queue == queue && msg->state == MESSAGE_PARKED &&
                is_stranded(&q->config, msg) && goes_first(&last, msg, PARKED_OVER, 0) &&
                (next == NULL || goes_first(msg, next, PARKED_OVER, 0))) {
                next = msg;
            }
        }
        if (next == NULL) {
            q->unparking = false;
            return;
        }
        last = *next;
        cause = cause_of(&q->config, next);
        if (to >= 0 && !model_is_full(m, to, next->bytes)) {
            model_meet(m, ACT_UNSTRAND, next);
            model_leave(m, next);
            model_dead_letter(m, next, to, cause);
        } else if (q->config.dead_letter[0] == '\0' && q->config.max_failures == 0 &&
                   cause == MODEL_REJECTED &&
                   (m->level < 11 || !model_once_taken(m, queue, next))) {
            model_meet(m, ACT_UNSTRAND, next);
            model_leave(m, next);
            model_enter(m, next, MESSAGE_READY);
            if (m->level >= 11) {
                model_once_take(m, next);
            }
        }
    }
}

uint64_t model_purge_some(struct model *m, int queue, const struct op_queue_purge *op)
{
    static const struct {
        enum message_state state;
        enum step step;
    } walks[] = {{MESSAGE_SCHEDULED, COMES_DUE},
                 {MESSAGE_PARKED, PARKED_OVER},
                 {MESSAGE_READY, READY_OVER},
                 {MESSAGE_READY, GROUPED_OVER}};
    int64_t before_ms = op->before.set ? op->before.value : INT64_MAX;
    int64_t recent_ms = before_ms; /* of what became ready or was acked later */
    struct model_moment began = {m->next_id, m->now_ms};
    uint32_t states = op->states == 0 ? PURGE_STATES : op->states;
    uint64_t n = 0;

    if (op->cursor.data != NULL) {
        began = (struct model_moment){bytes_get_u64(op->cursor.data + 1),
                                      bytes_get_i64(op->cursor.data + 9)};
        recent_ms = before_ms <= began.ms ? before_ms : began.ms + 1;
    }
    if ((states & 1u << MESSAGE_READY) != 0 && op->tag.len == 0) {
        const int64_t ready_ms = recent_ms <= m->now_ms ? recent_ms : m->now_ms + 1;

        n = model_backfill_purge_some(
            m, queue, (states & 1u << MESSAGE_SCHEDULED) != 0 ? before_ms : ready_ms, began.id);
    }
    for (int i = 0; i < 4; i++) {
        bool recent = walks[i].state == MESSAGE_READY &&
                      (states & 1u << MESSAGE_SCHEDULED) == 0;
        struct model_message *msg;

        while ((states & 1u << walks[i].state) != 0 &&
               (msg = first_of(m, queue, walks[i].step, recent ? recent_ms : before_ms,
                               began, op->tag)) != NULL) {
            model_meet(m, ACT_PURGE_SOME, msg);
            model_remember(m, msg->id, GONE_PURGED, 0);
            model_take_away(m, msg);
            n++;
        }
    }
    if ((states & 1u << MESSAGE_ACKED) != 0 && op->tag.len == 0) {
        n += model_acked_purge(m, queue, recent_ms, ACT_PURGE_SOME);
    }
    m->queues[queue].purged += n;
    return n;
}
