/* breaker.c: see breaker.h. */
#include "raftlog/machine/push/breaker.h"

#include "proto/receipt.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/push/probe.h"
#include "raftlog/rules/refuse.h"

#define HOLD_FIRST_MS     1000
#define HOLD_LONGEST_MS   60000
#define HOLD_REQUESTED_MS 3600000 /* the longest that Retry-After may ask for */
#define REVIEW_MS         3000
/* Reading this many messages costs about as much as moving one. */
#define READS_PER_MOVE 4u
#define HTTP_GONE      410u
#define GONE_TO_STOP   5u

enum push_state breaker_state(const struct target *t, int64_t now_ms)
{
    return t->state == PUSH_HELD && t->until_ms <= now_ms ? PUSH_TRYING : t->state;
}

static uint64_t settled(const struct queue *q)
{
    return q->acked_total + q->failed;
}

uint64_t breaker_window(const struct queue *q, const struct target *t)
{
    const uint64_t limit = (uint64_t)q->config.value[QUEUE_max_inflight];
    const uint64_t grown =
        settled(q) > t->settled_before ? settled(q) - t->settled_before : 0;
    const uint64_t window = t->first_window + grown;

    return t->first_window != 0 && window < (limit != 0 ? limit : LIMIT_CREDIT) ? window
                                                                                : 0;
}

/* ---- changes of state ---- */

static void enter(struct target *t, enum push_state state)
{
    t->state = state;
    t->until_ms = 0;
    t->first_window = 0;
    t->settled_before = 0;
    t->probe_epoch = 0;
    t->probe_deadline_ms = 0;
    t->review_ms = 0;
}

static void plan_review(const struct machine *m, struct target *t)
{
    t->review_ms = m->level >= 5 ? m->now_ms + REVIEW_MS : 0;
}

static void activate(struct target *t)
{
    enter(t, PUSH_ACTIVE);
    t->since_ms = 0;
    t->holds = 0;
    t->gone_count = 0;
    t->probe = (struct spot){0};
    t->probes = 0;
}

static void activate_slowly(const struct machine *m, const struct queue *q,
                            struct target *t)
{
    activate(t);
    plan_review(m, t);
    t->first_window = q->leased > 1 ? q->leased : 1;
    t->settled_before = settled(q);
}

void breaker_reset(struct target *t)
{
    if (t->state != PUSH_STOPPED) {
        activate(t);
    }
}

static void stop(const struct machine *m, struct target *t)
{
    enter(t, PUSH_STOPPED);
    t->since_ms = m->now_ms;
}

static int64_t hold_ms(uint32_t earlier_holds, int64_t requested_ms)
{
    int64_t ms = HOLD_FIRST_MS;

    if (requested_ms > 0) {
        ms = requested_ms > ms ? requested_ms : ms;
        return ms < HOLD_REQUESTED_MS ? ms : HOLD_REQUESTED_MS;
    }
    while (earlier_holds-- > 0 && ms < HOLD_LONGEST_MS) {
        ms *= 2;
    }
    return ms < HOLD_LONGEST_MS ? ms : HOLD_LONGEST_MS;
}

static void hold(const struct machine *m, struct target *t,
                 const struct op_push_control *op)
{
    const uint64_t gone =
        op->http_status == HTTP_GONE ? (uint64_t)t->gone_count + op->count : 0;

    if (gone >= GONE_TO_STOP) {
        stop(m, t);
        return;
    }
    if (t->state == PUSH_ACTIVE) {
        t->since_ms = m->now_ms;
    }
    enter(t, PUSH_HELD);
    t->gone_count = (uint8_t)gone;
    t->until_ms = m->now_ms + hold_ms(t->holds, op->retry_after_ms);
    t->holds += t->holds < UINT32_MAX;
    if (op->retry_after_ms == 0) {
        plan_review(m, t);
    }
}

/* ---- time ---- */

static bool probe_is_leased(struct machine *m, struct queue *q, const struct target *t)
{
    const struct receipt receipt = {.queue = q->number,
                                    .message = t->probe.id,
                                    .epoch = t->probe_epoch,
                                    .deadline_ms = t->probe_deadline_ms};
    struct hold found;

    if (t->probe_deadline_ms == 0) {
        return false;
    }
    lease_locate(m, q, &receipt, &found);
    return found.kind == HOLD_CURRENT && found.place.state == MESSAGE_LEASED;
}

/* Returns the number of messages that it read. */
static uint32_t review(struct machine *m, struct queue *q, struct target *t)
{
    const uint64_t window = breaker_window(q, t);
    struct probe next = {0};

    t->review_ms = 0;
    if (window != 0) {
        t->first_window += window;
        plan_review(m, t);
    } else if (t->state == PUSH_HELD || probe_is_leased(m, q, t)) {
        if (probe_choose(m, q, t, &next) && next.deliveries == 0) {
            enter(t, PUSH_TRYING);
        } else {
            plan_review(m, t);
        }
    }
    return next.scanned;
}

uint32_t breaker_sweep(struct machine *m, struct queue *q)
{
    struct target t;
    uint32_t scanned = 0;

    if (q->push_due_ms == 0 || q->push_due_ms > m->now_ms || !target_get(m, q, &t)) {
        return 0;
    }
    if (breaker_state(&t, m->now_ms) != t.state) {
        enter(&t, PUSH_TRYING);
    } else {
        scanned = review(m, q, &t);
    }
    target_put(m, q, &t);
    return scanned / READS_PER_MOVE;
}

/* ---- PUSH_CONTROL ---- */

int breaker_refuse_missing(struct machine *m, struct op_error *error)
{
    return refuse(&m->arena, error, HF_E_NOT_FOUND, "queue",
                  "the queue has no push target: create one with 'holdfast push set'");
}

static int refuse_stale(struct machine *m, struct op_error *error, const char *element)
{
    return refuse(&m->arena, error, HF_E_PUSH_TARGET_CHANGED, element,
                  "the push target was changed or removed: list the targets again");
}

int check_push_control(struct machine *m, const struct op_push_control *op,
                       struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);

    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->version != 0 && op->version != q->push_version) {
        return refuse_stale(m, error, "version");
    }
    return q->push_version != 0 ? HF_OK : breaker_refuse_missing(m, error);
}

/* From level 5 on several probes can be open. A success counts even if the next hold has begun. */
static bool is_about_probe(const struct machine *m, const struct target *t,
                           const struct op_push_control *op)
{
    if (m->level >= 5) {
        const enum push_state state = breaker_state(t, m->now_ms);

        return op->has_id && (state == PUSH_TRYING ||
                              (state == PUSH_HELD && op->kind == PUSH_CONTROL_RECOVER));
    }
    return t->probe_deadline_ms != 0 && op->has_id && op->id.low == t->probe.id;
}

static bool may_hold(const struct machine *m, const struct target *t,
                     const struct op_push_control *op)
{
    struct push_settings settings;

    target_settings(t, &settings);
    return settings.breaker &&
           (op->has_id ? is_about_probe(m, t, op) : t->state == PUSH_ACTIVE);
}

static size_t copy_text(uint8_t *to, size_t size, struct slice text)
{
    const size_t len = text.len < size ? text.len : size;

    if (len > 0) {
        memcpy(to, text.data, len);
    }
    return len;
}

static void note_error(const struct machine *m, struct target *t,
                       const struct op_push_control *op)
{
    if (op->reason.len > 0) {
        t->error_ms = m->now_ms;
        t->error_len = (uint16_t)copy_text(t->error, sizeof t->error, op->reason);
        t->gateway_len = (uint8_t)copy_text(t->gateway, sizeof t->gateway, op->gateway);
    }
}

/* False: the command does not apply in the target's state. */
static bool control(const struct machine *m, const struct queue *q, struct target *t,
                    const struct op_push_control *op)
{
    if (op->kind == PUSH_CONTROL_HOLD && may_hold(m, t, op)) {
        hold(m, t, op);
    } else if (op->kind == PUSH_CONTROL_STOP && t->state != PUSH_STOPPED) {
        stop(m, t);
    } else if (op->kind == PUSH_CONTROL_RESUME && t->state == PUSH_HELD) {
        enter(t, PUSH_TRYING);
    } else if ((op->kind == PUSH_CONTROL_RESUME && t->state == PUSH_STOPPED) ||
               (op->kind == PUSH_CONTROL_RECOVER && is_about_probe(m, t, op))) {
        activate_slowly(m, q, t);
    } else if (op->kind != PUSH_CONTROL_NOTE) {
        return false;
    }
    note_error(m, t, op);
    return true;
}

void apply_push_control(struct machine *m, const struct apply *a)
{
    const struct op_push_control *op = &a->request->push_control;
    struct op_push_control_reply *reply = &a->reply->push_control;
    struct queue *q = queue_find(&m->queues, op->queue);
    struct target t;

    if (check_push_control(m, op, &a->reply->error) != HF_OK || !target_get(m, q, &t)) {
        return;
    }
    if (control(m, q, &t, op)) {
        target_put(m, q, &t);
    }
    reply->state = breaker_state(&t, m->now_ms);
    reply->until = reply->state == PUSH_HELD ? t.until_ms : 0;
}

/* ---- receives ---- */

int breaker_check_receive(struct machine *m, const struct op_receive *op,
                          struct op_error *error)
{
    if (op->queue_count != 1 || op->filter.data != NULL) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "push_version",
                      "a receive for push takes one queue and no filter");
    }
    return queue_find(&m->queues, op->queues[0])->push_version == op->push_version
               ? HF_OK
               : refuse_stale(m, error, "push_version");
}

uint64_t breaker_room(struct machine *m, struct queue *q, bool *probes)
{
    struct target t;
    uint64_t window;

    *probes = false;
    if (!target_get(m, q, &t)) {
        return 0;
    }
    switch (breaker_state(&t, m->now_ms)) {
    case PUSH_ACTIVE:
        window = breaker_window(q, &t);
        return window == 0 ? UINT64_MAX : window > q->leased ? window - q->leased : 0;
    case PUSH_TRYING:
        *probes = !probe_is_leased(m, q, &t);
        return *probes;
    default:
        return 0;
    }
}

bool breaker_choose_probe(struct machine *m, const struct queue *q, struct spot *out)
{
    struct target t;
    struct probe probe;

    if (m->level < 5 || !target_get(m, q, &t) || !probe_choose(m, q, &t, &probe)) {
        return false;
    }
    *out = probe.spot;
    return true;
}

bool breaker_next_probe(struct machine *m, const struct queue *q, struct line *line,
                        struct spot *out)
{
    struct target t;

    return target_get(m, q, &t) &&
           ((t.probe.id != 0 && line_before(line, &t.probe, out)) ||
            line_before(line, NULL, out));
}

void breaker_note_probe(struct machine *m, const struct spot *spot,
                        const struct claim *claim)
{
    struct target t;

    if (target_get(m, claim->queue, &t)) {
        enter(&t, PUSH_TRYING);
        plan_review(m, &t);
        t.probes += m->level >= 5;
        t.probe = *spot;
        t.probe.id = claim->id; /* differs if the head of its group has just expired */
        t.probe_epoch = claim->slot.epoch;
        t.probe_deadline_ms = claim->first_deadline_ms;
        target_put(m, claim->queue, &t);
    }
}

bool breaker_is_probe(struct machine *m, const struct claim *claim)
{
    struct target t;

    return target_get(m, claim->queue, &t) && t.probe_deadline_ms != 0 &&
           t.probe.id == claim->id && t.probe_epoch == claim->slot.epoch;
}

bool machine_may_push(struct machine *m, uint32_t queue, uint64_t version)
{
    struct queue *q = queue_reach_number(&m->queues, queue);
    bool probes;

    /* A stale receive goes on, so that it is rejected. */
    return version == 0 || q == NULL || q->push_version != version ||
           breaker_room(m, q, &probes) > 0;
}
