/* model_redrive.c: tasks that bring messages back, one message after the other. */
#include "tests/machine/model_inside.h"

#include <stdlib.h>

#define CREDIT_MS 200
#define STEP_MS   100

static struct model_redrive *find_task(struct model *m, uint64_t number)
{
    for (uint32_t i = 0; i < m->redrive_count; i++) {
        if (m->redrives[i].number == number) {
            return &m->redrives[i];
        }
    }
    return NULL;
}

static int queue_numbered(const struct model *m, uint32_t number)
{
    for (int i = 0; i < MODEL_QUEUES; i++) {
        if (m->queues[i].exists && m->queues[i].number == number) {
            return i;
        }
    }
    return -1;
}

static bool check_task(struct model *m, const struct model_redrive *r,
                       const struct op_redrive_info *got)
{
    return (got->redrive == r->number && got->state == r->state &&
            got->matched == r->matched && got->moved == r->moved &&
            got->failed == r->failed && got->ended_at == r->ended_ms) ||
           model_differ(m,
                        "redrive %llu is in state %d, matched %llu moved %llu failed "
                        "%llu, ended at %lld; should be in %d, %llu %llu %llu, %lld",
                        (unsigned long long)got->redrive, (int)got->state,
                        (unsigned long long)got->matched,
                        (unsigned long long)got->moved, (unsigned long long)got->failed,
                        (long long)got->ended_at,
                        (int)r->state, (unsigned long long)r->matched,
                        (unsigned long long)r->moved, (unsigned long long)r->failed,
                        (long long)r->ended_ms);
}

bool model_redrive_start(struct model *m, const struct op_redrive_start *op,
                         const struct op_reply *reply)
{
    int from = model_queue_of(m, op->queue);
    int to = op->target.data != NULL ? model_queue_of(m, op->target) : -1;
    struct model_redrive *r;

    if (from < 0 || (op->target.data != NULL && to < 0)) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (from == to || model_filter_of(op->filter)->refused) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    m->redrives = realloc(m->redrives, (m->redrive_count + 1) * sizeof *m->redrives);
    r = &m->redrives[m->redrive_count++];
    *r = (struct model_redrive){.number = m->redrive_count,
                                .state = REDRIVE_RUNNING,
                                .source = m->queues[from].number,
                                .target = to >= 0 ? m->queues[to].number : 0,
                                .tags = model_filter_of(op->filter)->tags,
                                .dry_run = op->dry_run,
                                .rate = op->rate,
                                .limit = op->limit,
                                .before = m->next_id,
                                .due_ms = m->now_ms,
                                .paced_ms = m->now_ms,
                                .credit = 1000,
                                .whole = op->whole,
                                .waits = m->queues[from].backfill.lag > 0,
                                .stage = MODEL_READY};
    if (op->whole) { /* a filter that takes what has no tag takes all */
        r->stage = (r->tags & 1u) != 0 ? MODEL_RULES : MODEL_SCHEDULED;
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           check_task(m, r, &reply->redrive_list.redrives[0]);
}

bool model_redrive_control(struct model *m, const struct op_redrive_control *op,
                           const struct op_reply *reply)
{
    struct model_redrive *r = find_task(m, op->redrive);

    if (r == NULL) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    if (r->ended_ms != 0 &&
        !(op->kind == REDRIVE_CANCEL && r->state == REDRIVE_CANCELLED)) {
        return model_same_status(m, reply->error.status, HF_E_INVALID_ARGUMENT);
    }
    if (op->kind == REDRIVE_CANCEL && r->ended_ms == 0) {
        r->state = REDRIVE_CANCELLED;
        r->ended_ms = m->now_ms;
    } else if (op->kind == REDRIVE_PAUSE) {
        r->state = REDRIVE_PAUSED;
    } else if (op->kind == REDRIVE_RESUME && r->state == REDRIVE_PAUSED) {
        r->state = REDRIVE_RUNNING;
        r->due_ms = m->now_ms;
        r->paced_ms = m->now_ms;
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           check_task(m, r, &reply->redrive_list.redrives[0]);
}

/* ---- steps ---- */

/* In the order of the line, and then those with groups by their positions. */
static bool goes_before(const struct model_message *a, const struct model_message *b)
{
    if ((a->group != 0) != (b->group != 0)) {
        return b->group != 0;
    }
    if (a->group == 0) {
        return model_comes_before(a, b);
    }
    return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                            : a->id < b->id;
}

static struct model_message *next_message(struct model *m,
                                          const struct model_redrive *r, int queue)
{
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];
        /* From level 11 on, it does not even visit these, so it neither expires nor waits for them. */
        const bool is_passed =
            m->level >= 11 && msg->group == 0 && (r->tags & 1u << msg->tag) == 0;

        if (msg->queue == queue && msg->state == MESSAGE_READY && !is_passed &&
            !goes_before(msg, &r->at) && (best == NULL || goes_before(msg, best))) {
            best = msg;
        }
    }
    return best;
}

/* What is scheduled, in the order of its times. */
static struct model_message *next_scheduled(struct model *m,
                                            const struct model_redrive *r, int queue)
{
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->state == MESSAGE_SCHEDULED &&
            (msg->due_ms > r->at.due_ms ||
             (msg->due_ms == r->at.due_ms && msg->id >= r->at.id)) &&
            (best == NULL || msg->due_ms < best->due_ms ||
             (msg->due_ms == best->due_ms && msg->id < best->id))) {
            best = msg;
        }
    }
    return best;
}

/* It goes on in another queue as it is. */
static void carry(struct model *m, struct model_message *msg, int to)
{
    enum message_state state = msg->state;

    model_leave(m, msg);
    model_remember(m, msg->id, GONE_DEAD_LETTERED, m->queues[to].number);
    msg->arrival = m->next_id++;
    msg->moved = true;
    msg->queue = to;
    msg->epoch++;
    msg->lapsed = false;
    msg->repeated = false;
    model_enter(m, msg, state);
    model_once_take(m, msg);
}

/* Of a whole queue; the message is not too old for it. */
static bool is_too_old(const struct model *m, const struct model_message *msg, int to)
{
    struct model_message there = *msg;

    there.queue = to;
    return model_is_expired(m, &there);
}

static void bring(struct model *m, struct model_redrive *r, struct model_message *msg)
{
    int to = queue_numbered(m, r->target != 0 ? r->target : msg->letters[0].queue);

    r->matched++;
    if (to < 0 || to == msg->queue || m->queues[to].frozen ||
        model_is_too_large_to_move(m, to, msg) ||
        model_paused(m, to, PAUSE_SEND) || model_is_full(m, to, msg->bytes) ||
        (r->whole && is_too_old(m, msg, to)) || model_once_taken(m, to, msg)) {
        r->failed++;
        return;
    }
    if (r->dry_run) {
        return;
    }
    r->moved++;
    model_meet(m, r->whole ? ACT_MOVE : ACT_REDRIVE, msg);
    if (r->whole) {
        carry(m, msg, to);
        return;
    }
    model_leave(m, msg);
    msg->epoch++;
    msg->redriven_ms = m->level >= 4 ? m->now_ms : 0;
    model_arrive(m, msg, to);
    model_once_take(m, msg);
}

static void bring_rule(struct model *m, struct model_redrive *r, int from)
{
    r->matched++;
    if (!model_recur_bring(m, from, queue_numbered(m, r->target), r->key, r->dry_run)) {
        r->failed++;
    } else if (!r->dry_run) {
        r->moved++;
    }
    r->key++;
}

static void wait_for_credit(const struct model *m, struct model_redrive *r)
{
    int64_t wait = (1000 - r->credit + r->rate - 1) / r->rate;

    r->due_ms = m->now_ms + (wait > STEP_MS ? wait : STEP_MS);
}

static void end(const struct model *m, struct model_redrive *r,
                enum redrive_state state)
{
    r->state = state;
    r->ended_ms = m->now_ms;
}

/* A consumer group first copies what waits for it in the history, as far as it has room. */
static bool waits_for_lag(const struct model *m, struct model_redrive *r, int from)
{
    bool is_held_up;

    if (r->waits) {
        r->is_short = model_follow_is_catching_up(m, from, &is_held_up);
        r->waits = r->is_short && !is_held_up;
        r->before = m->next_id;
    }
    return r->waits;
}

static void step(struct model *m, struct model_redrive *r)
{
    int from = queue_numbered(m, r->source);
    bool paced = r->rate != 0 && !r->dry_run;
    int64_t most = (int64_t)r->rate * CREDIT_MS;
    struct model_message *msg;

    if (from < 0 || (r->target != 0 && queue_numbered(m, r->target) < 0)) {
        end(m, r, REDRIVE_FAILED);
        return;
    }
    if (model_number_is_frozen(m, r->source) || model_number_is_frozen(m, r->target)) {
        r->state = REDRIVE_PAUSED;
        return;
    }
    if (waits_for_lag(m, r, from)) {
        r->due_ms = m->now_ms + STEP_MS;
        return;
    }
    r->credit += (m->now_ms - r->paced_ms < 1000 ? m->now_ms - r->paced_ms : 1000) *
                 (int64_t)r->rate;
    most = most < 1000 ? 1000 : most;
    r->credit = r->credit < most ? r->credit : most;
    r->paced_ms = m->now_ms;
    for (;;) {
        bool full = r->limit != 0 && r->matched - r->failed >= r->limit;

        if (r->stage == MODEL_RULES && !full) {
            int key = r->key; /* a rule that is set while the task waits may come before it */

            if (!model_recur_next(m, from, &key)) {
                r->stage = MODEL_SCHEDULED;
                continue;
            }
            if (paced && r->credit < 1000) {
                wait_for_credit(m, r);
                return;
            }
            r->key = key;
            bring_rule(m, r, from);
            r->credit -= paced ? 1000 : 0;
            continue;
        }
        msg = r->stage == MODEL_SCHEDULED && !full ? next_scheduled(m, r, from) : NULL;
        if (r->stage == MODEL_SCHEDULED && !full && msg == NULL) {
            r->stage = MODEL_READY;
            memset(&r->at, 0, sizeof r->at);
        }
        msg = msg != NULL ? msg : next_message(m, r, from);
        /* Without credit, it also stops at a purged message that has not been swept yet. */
        if (msg == NULL && !full && paced && r->credit < 1000 && m->queues[from].floor_id != 0 &&
            model_follow_redrive_runs(m, r->number)) {
            wait_for_credit(m, r);
            return;
        }
        if (msg == NULL || full) {
            end(m, r, r->is_short && !full ? REDRIVE_FAILED : REDRIVE_DONE);
            return;
        }
        if (paced && r->credit < 1000) {
            wait_for_credit(m, r);
            return;
        }
        r->at = *msg;
        r->at.id++;
        if (msg->state == MESSAGE_READY && model_is_expired(m, msg)) {
            model_expire(m, msg);
        } else if ((msg->arrival != 0 ? msg->arrival : msg->id) < r->before &&
                   (r->tags & 1u << msg->tag) != 0) {
            bring(m, r, msg);
            r->credit -= paced ? 1000 : 0;
        }
    }
}

void model_redrive_fire(struct model *m)
{
    for (uint32_t i = 0; i < m->redrive_count; i++) {
        if (m->redrives[i].state == REDRIVE_RUNNING && !model_timer_is_frozen(m, "redrive") &&
            m->redrives[i].due_ms <= m->now_ms) {
            step(m, &m->redrives[i]);
        }
    }
}

bool model_check_redrives(struct model *m, const struct op_redrive_list_reply *page)
{
    if (page->count != m->redrive_count) {
        return model_differ(m, "%u redrives, should be %u", page->count,
                            m->redrive_count);
    }
    for (uint32_t i = 0; i < page->count; i++) {
        if (!check_task(m, &m->redrives[i], &page->redrives[i])) {
            return false;
        }
    }
    return true;
}
