/* failed_change.c: FAILED_RETRY and FAILED_DELETE (level 4), and RETRYING_CHANGE (level 7).
 *
 * A parked message is retried as by a kick, and one in the dead-letter queue as by a redrive.
 * Either leaves its place and enters the next within one command, so it is never lost or
 * doubled. A message that waits for a retry is fired or cancelled as by MODIFY.
 *
 * A dry run takes the same steps, but is a read. */
#include "raftlog/machine/apply.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/history/ending.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/failed.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/modify.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/standing.h"

#define ID_IS_TAKEN "another message in the queue has the same dedup id"
#define HAS_EXPIRED "it has expired"

/* Change the message under the cursor. Returns NULL, or why it was skipped. */
typedef const char *change_fn(struct machine *m, struct queue *q, struct failed *f);

/* The fields that the three commands have in common. */
struct selection {
    enum failed_set set;
    struct slice queue;
    const struct op_failed_entry *entries;
    uint32_t count;
    struct failed_filter filter;
    struct slice cursor;
    bool dry_run;
};

#define SELECTION_OF(set, op)                                                          \
    (&(struct selection){(set), (op)->queue, (op)->entries, (op)->count,               \
                         FAILED_FILTER_OF(op), (op)->cursor, (op)->dry_run})

/* The failed messages of a group must return in order, whether they were parked or moved to the
 * dead-letter queue. Normally each takes its old position. But retention counts from the position,
 * and must start again for a message that was moved; so in a queue with retention all go to the
 * back, where their ids order them. Parked messages that block their group stay in front. */
static int64_t retry_position_ms(struct machine *m, const struct queue *q,
                                 const struct failed *f)
{
    const bool parked = f->holder == q;
    const int64_t *value = q->config.value;
    struct message message;

    if (m->level < 5 || (f->slot.flags & SLOT_GROUPED) == 0 || !group_keeps_order(q)) {
        return parked ? f->slot.position_ms : m->now_ms;
    }
    if (parked) {
        return value[QUEUE_retention] != 0 && value[QUEUE_dead_letter] != 0 &&
                       value[QUEUE_on_group_dead] == GROUP_CONTINUES &&
                       !standing_rules(m->level, MESSAGE_PARKED, &f->slot).blocks_group
                   ? m->now_ms
                   : f->slot.position_ms;
    }
    if (value[QUEUE_retention] != 0 || !message_peek(m->store, f->id, &message)) {
        return m->now_ms;
    }
    /* A message that was fired early may have failed before its original position. */
    return message.position_ms < f->at_ms ? message.position_ms : f->at_ms;
}

static const char *retry(struct machine *m, struct queue *q, struct failed *f)
{
    static const char *const obstacles[] = {
        [ADMIT_PAUSED] = "the queue is paused for sending",
        [ADMIT_TOO_LARGE] = "it is larger than the queue's max_message_bytes",
        [ADMIT_FULL] = "the queue is full",
        [ADMIT_OVER_BUDGET] = "the queue's budget is used up"};
    const int64_t position_ms = retry_position_ms(m, q, f);
    enum admission answer;

    if (once_is_taken(m, q, f->id)) {
        return ID_IS_TAKEN;
    }
    if (f->holder == q) {
        if (position_ms != f->slot.position_ms) {
            /* A changed version gives the message a `moved` record, through which its new
             * position is found. */
            counter_renew(m, &f->slot.version);
        }
        f->slot.position_ms = position_ms;
        return admin_unpark(m, q, f->id, &f->slot) != 0 ? NULL : HAS_EXPIRED;
    }
    answer = admit_stored(m, q, SOURCE_RETRY, f->holder, f->id, &f->slot);
    if (answer != ADMIT_YES) {
        return obstacles[answer];
    }
    place_drop(m, f->holder, f->place.state);
    dead_letter_bring(m, f->holder, q, f->id, &f->slot, position_ms);
    return NULL;
}

static const char *discard(struct machine *m, struct queue *q, struct failed *f)
{
    (void)q;
    place_drop(m, f->holder, f->place.state);
    /* The count of removed records is not needed, because the caller limits the work. */
    (void)ending_remove(m, f->holder, f->id, &f->slot,
                        &(struct ending){.kind = ENDING_DELETED});
    return NULL;
}

static const char *modify(struct machine *m, struct queue *q, const struct failed *f,
                          enum modify_kind kind)
{
    const struct op_modify op = {.kind = kind,
                                 .has_id = true,
                                 .id = {0, f->id},
                                 .include_ready = f->place.state == MESSAGE_READY};
    struct op_modify_reply reply;
    struct op_error ignored = {0};

    /* The state of the message allows this change, so only its age can be in the way. */
    return modify_do(m, q, &op, (struct slice){0}, &reply, &ignored) == HF_OK
               ? NULL
               : HAS_EXPIRED;
}

static const char *retry_now(struct machine *m, struct queue *q, struct failed *f)
{
    return f->place.state == MESSAGE_READY ? NULL : modify(m, q, f, MODIFY_FIRE_NOW);
}

static const char *cancel_retry(struct machine *m, struct queue *q, struct failed *f)
{
    return modify(m, q, f, MODIFY_CANCEL);
}

/* It stays in this queue, whether or not that has a dead-letter queue. */
static const char *park(struct machine *m, struct queue *q, struct failed *f)
{
    place_drop(m, q, f->place.state);
    standing_end_wait(&f->slot);
    standing_set_cause(m->level, &f->slot, CAUSE_OPERATOR);
    counter_renew(m, &f->slot.version);
    place_put(m, q, f->id, &f->slot, (struct place){.state = MESSAGE_PARKED});
    return NULL;
}

static void skip(struct op_failed_reply *reply, const char *why)
{
    reply->skipped++;
    reply->explanation = slice_text(why);
}

/* What `change` would return, as far as that does not depend on the changes before it. */
static const char *predict(struct machine *m, struct queue *q, const struct failed *f,
                           change_fn *change)
{
    if (change != retry) {
        return NULL;
    }
    if (once_is_taken(m, q, f->id)) {
        return ID_IS_TAKEN;
    }
    return f->holder == q && slot_awaits_deletion(&f->slot) ? HAS_EXPIRED : NULL;
}

static void change_one(struct failed_walk *w, struct failed *f, change_fn *change,
                       bool dry_run, struct op_failed_reply *reply)
{
    struct machine *m = w->m;
    const char *why = f->place.state == MESSAGE_LEASED
                          ? "a consumer of the dead-letter queue holds it"
                      : dry_run ? predict(m, w->q, f, change)
                                : change(m, w->q, f);

    if (why != NULL) {
        skip(reply, why);
        return;
    }
    reply->count++;
    if (!dry_run) {
        m->chain = machine_mix(m->chain, f->id);
    }
}

static int open_walk(struct machine *m, const struct selection *s,
                     struct failed_walk *w, struct arena *arena, struct op_error *error)
{
    struct queue *q = queue_find(&m->queues, s->queue);

    if (q == NULL) {
        (void)refuse_queue(arena, error, s->queue);
        return HF_E_QUEUE_NOT_FOUND;
    }
    return failed_walk_open(w, m, q, s->set, s->filter, s->cursor, arena, error);
}

static void change_all(struct machine *m, const struct selection *s, change_fn *change,
                       struct arena *arena, struct op_reply *reply)
{
    struct failed_walk w;
    struct failed f;

    if (open_walk(m, s, &w, arena, &reply->error) != HF_OK) {
        return;
    }
    for (uint32_t i = 0; i < s->count; i++) {
        if (failed_find(m, w.q, s->set, s->entries[i].id, &f)) {
            change_one(&w, &f, change, s->dry_run, &reply->failed);
        } else {
            reply->failed.missing++;
            skip(&reply->failed, s->set == FAILED_DEAD
                                     ? "it is not a dead letter of this queue"
                                     : "it does not wait for a retry in this queue");
        }
    }
    if (s->count > 0) {
        return;
    }
    w.budget = STEP(FAILED_CHANGES);
    while (failed_walk_next(&w, &f)) {
        /* Deleting a large body costs one more unit for each 64 KiB. */
        uint32_t parts = f.slot.bytes >> 16;

        parts += keys_cost(m, f.id, &f.slot);
        w.budget -= parts < w.budget ? parts : w.budget;
        change_one(&w, &f, change, s->dry_run, &reply->failed);
        failed_walk_pass(&w);
    }
    (void)STEP_HIT(FAILED_CHANGES, w.budget == 0);
    if (failed_walk_cursor(&w, arena, &reply->failed.cursor)) {
        return;
    }
    if (s->dry_run) {
        reply->error.status = HF_E_MEMORY_LOW;
    } else {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
}

/* A walk that makes retries ready must not meet them again there. */
static enum failed_set set_of(const struct machine *m,
                              const struct op_retrying_change *op)
{
    return op->kind == RETRYING_RETRY && op->count == 0
               ? FAILED_RETRYING
               : failed_retrying_set(m, op->include_ready);
}

static struct selection selection_of(const struct machine *m,
                                     const struct op_request *request)
{
    switch (request->op) {
    case OP_FAILED_RETRY:
        return *SELECTION_OF(FAILED_DEAD, &request->failed_retry);
    case OP_FAILED_DELETE:
        return *SELECTION_OF(FAILED_DEAD, &request->failed_delete);
    default:
        return *SELECTION_OF(set_of(m, &request->retrying_change),
                             &request->retrying_change);
    }
}

static change_fn *change_of(const struct op_request *request)
{
    if (request->op != OP_RETRYING_CHANGE) {
        return request->op == OP_FAILED_RETRY ? retry : discard;
    }
    const enum retrying_action kind = request->retrying_change.kind;

    return kind == RETRYING_RETRY  ? retry_now
           : kind == RETRYING_PARK ? park
                                   : cancel_retry;
}

void machine_change_failed(struct machine *m, const struct op_request *request,
                           struct arena *arena, struct op_reply *reply)
{
    const struct selection s = selection_of(m, request);

    change_all(m, &s, change_of(request), arena, reply);
}

bool failed_step_is_idle(struct machine *m, const struct op_request *request,
                         struct arena *arena, struct op_failed_reply *reply)
{
    const struct selection s = selection_of(m, request);
    struct failed_walk w;
    struct failed f;

    if (s.count > 0 || open_walk(m, &s, &w, arena, &(struct op_error){0}) != HF_OK) {
        return false;
    }
    w.budget = STEP(FAILED_CHANGES);
    return !failed_walk_next(&w, &f) && failed_walk_cursor(&w, arena, &reply->cursor);
}

int check_failed_retry(struct machine *m, const struct op_failed_retry *op,
                       struct op_error *error)
{
    struct failed_walk w;

    return open_walk(m, SELECTION_OF(FAILED_DEAD, op), &w, &m->arena, error);
}

void apply_failed_retry(struct machine *m, const struct apply *a)
{
    machine_change_failed(m, a->request, &m->arena, a->reply);
}

int check_failed_delete(struct machine *m, const struct op_failed_delete *op,
                        struct op_error *error)
{
    struct failed_walk w;

    return open_walk(m, SELECTION_OF(FAILED_DEAD, op), &w, &m->arena, error);
}

void apply_failed_delete(struct machine *m, const struct apply *a)
{
    machine_change_failed(m, a->request, &m->arena, a->reply);
}

int check_retrying_change(struct machine *m, const struct op_retrying_change *op,
                          struct op_error *error)
{
    struct failed_walk w;

    return open_walk(m, SELECTION_OF(set_of(m, op), op), &w, &m->arena, error);
}

void apply_retrying_change(struct machine *m, const struct apply *a)
{
    machine_change_failed(m, a->request, &m->arena, a->reply);
}
