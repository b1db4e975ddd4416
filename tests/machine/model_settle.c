/* model_settle.c: what receipts may do, and kicks. */
#include "tests/machine/model_inside.h"

#include <stdio.h>

/* What a receipt says, read by hand: see the drawing in op.h. */
struct receipt_words {
    bool sound; /* length and version */
    uint32_t queue;
    uint64_t id;
    uint32_t epoch;
    int64_t deadline_ms;
};

static uint64_t word(const uint8_t *at, int n)
{
    uint64_t v = 0;

    while (n-- > 0) {
        v = v << 8 | *at++;
    }
    return v;
}

static struct receipt_words read_receipt(struct slice r)
{
    struct receipt_words w = {.sound = r.len == RECEIPT_BYTES};

    if (w.sound) {
        w.queue = (uint32_t)word(r.data + 3, 4);
        w.id = model_receipt_id(r.data);
        w.epoch = (uint32_t)word(r.data + 15, 4);
        w.deadline_ms = (int64_t)word(r.data + 19, 8);
    }
    return w;
}

uint64_t model_receipt_id(const uint8_t *receipt)
{
    return word(receipt + 7, 8);
}

struct model_message *model_find_receipt(struct model *m, const uint8_t *receipt)
{
    return model_find(m, model_receipt_id(receipt));
}

static bool expect_settle(struct model *m, const struct op_settle_result *got,
                          int status, bool late, bool already, bool capped,
                          enum message_state state, int64_t visible)
{
    m->settled.status = status;
    m->settled.state = state;
    m->settled.visible_ms = visible;
    if (got == NULL) {
        return true;
    }
    if (got->error.status != status) {
        return model_differ(m, "settled with status %d, should be %d",
                            got->error.status, status);
    }
    if (status == HF_E_MESSAGE_NOT_FOUND || status == HF_E_RECEIPT_MALFORMED) {
        return true;
    }
    if (status == HF_E_STALE_RECEIPT) {
        return got->error.state == state ||
               model_differ(m, "a stale receipt shows state %d, should be %d",
                            (int)got->error.state, (int)state);
    }
    if (got->late != late || got->already != already || got->capped != capped ||
        got->state != state || got->next_visible_at != visible) {
        return model_differ(
            m,
            "settled late %d already %d capped %d state %d visible %lld, "
            "should be %d %d "
            "%d %d %lld",
            got->late, got->already, got->capped, (int)got->state,
            (long long)got->next_visible_at, late, already, capped, (int)state,
            (long long)visible);
    }
    return true;
}

void model_undelivered(struct model *m, struct model_message *msg)
{
    if (m->level >= 5) {
        model_rate_refund(m, msg->queue, 0, msg->since_ms);
        if (msg->group != 0) {
            model_rate_refund(m, msg->queue, msg->group, msg->since_ms);
        }
    }
    m->queues[msg->queue].received--;
    if (msg->deliveries == 0) {
        msg->first_received_ms = 0;
    }
}

static void meet(struct model *m, enum settle_kind kind, const struct model_message *msg)
{
    const bool gives_back = m->command == OP_RECEIVE || m->command == OP_RECEIVE_CANCEL;

    model_meet(m, gives_back ? ACT_GIVE_BACK : (enum act)(ACT_ACK + kind - SETTLE_ACK), msg);
}

static bool end_attempt(struct model *m, struct model_message *msg,
                        const struct op_settle *op, const struct op_settle_entry *e,
                        const struct op_settle_result *got)
{
    struct model_queue *q = &m->queues[msg->queue];
    bool late = msg->due_ms <= m->now_ms;
    int64_t wait = e->delay.set ? e->delay.value : 0;
    bool by_policy = op->kind == SETTLE_FAIL
                         ? !e->delay.set || op->backoff
                         : op->kind == SETTLE_RELEASE && !e->delay.set && op->backoff;
    const bool has_failed = op->kind == SETTLE_FAIL || op->kind == SETTLE_EXTEND;
    bool parked = false;
    bool given_up = false;
    enum model_cause cause = op->kind == SETTLE_REJECT ? MODEL_REJECTED : MODEL_USED_UP;
    int64_t paused_until_ms = 0;
    struct model_message ended;
    uint64_t id = msg->id;
    const int queue = msg->queue;
    const int group = msg->group;

    meet(m, op->kind, msg);
    /* The receipt stays used if an extend with any_delivery has leased the message again. */
    msg->ended |=
        m->level >= 2 && op->kind != SETTLE_EXTEND && !op->undelivered && !op->closed;
    if (!op->undelivered && !op->closed) {
        model_clear_suspicion(msg);
    }
    if (!op->undelivered) {
        model_end_attempt(m, msg, op->kind != SETTLE_RELEASE);
    }
    model_leave(m, msg);
    wait = op->backoff && wait > q->config.max_delay ? q->config.max_delay : wait;
    if (e->pause_group && wait > 0 && model_is_ordered(msg)) {
        model_rate_pause(m, queue, group, m->now_ms + wait);
        paused_until_ms = q->rates[group].paused_until_ms;
        wait = 0;
    }
    if (e->has_rank) {
        msg->version += e->rank != msg->priority;
        msg->priority = (uint32_t)e->rank;
    }
    switch (op->kind) {
    case SETTLE_EXTEND: /* by 0 */
    case SETTLE_FAIL:
        msg->failures++;
        q->failed++;
        (void)snprintf(msg->error, sizeof msg->error, "%.*s", (int)e->reason.len,
                       (const char *)e->reason.data);
        break;
    case SETTLE_RELEASE:
        if (op->undelivered) {
            msg->deliveries--;
            model_undelivered(m, msg);
        } else if (e->reason.len > 0) {
            (void)snprintf(msg->error, sizeof msg->error, "%.*s", (int)e->reason.len,
                           (const char *)e->reason.data);
        }
        break;
    default:
        (void)snprintf(msg->error, sizeof msg->error, "%.*s", (int)e->reason.len,
                       (const char *)e->reason.data);
        wait = 0;
        parked = op->kind == SETTLE_PARK;
        given_up = op->kind == SETTLE_REJECT;
        break;
    }
    /* A release gives up only by the count of deliveries, and one that did not arrive
     * never. */
    if (!parked && model_is_given_up(&q->config, msg) &&
        (op->kind != SETTLE_RELEASE ||
         (q->config.by_deliveries != 0 && !op->undelivered))) {
        given_up = true;
    }
    if (!given_up && e->max_failures != 0 && msg->failures >= e->max_failures) {
        given_up = true;
        cause = MODEL_OUT_OF_TRIES;
    }
    if (model_over(m, msg, given_up, cause)) {
        const struct model_message *left = model_find(m, id);

        if (op->undelivered && group != 0) { /* the refund of its rate may open the group */
            model_group_review(m, queue, group);
        }
        return expect_settle(m, got, HF_OK, late, false, false,
                             left != NULL && &m->queues[left->queue] == q
                                 ? MESSAGE_PARKED
                                 : MESSAGE_DELETED,
                             0);
    }
    msg->due_ms = 0;
    if (parked) {
        model_enter(m, msg, MESSAGE_PARKED);
        return expect_settle(m, got, HF_OK, late, false, false, MESSAGE_PARKED, 0);
    }
    if (by_policy) {
        struct model_message counted = *msg;
        const int64_t least = wait;
        int64_t jitter, base, spread;

        if (op->kind == SETTLE_RELEASE) {
            counted.failures = msg->deliveries > 0 ? msg->deliveries : 1;
        }
        base = model_retry_base(m, &counted, &jitter);
        spread = base * jitter / 100;

        /* The draw is the machine's: take what it says if it is within the bounds. */
        wait = got->state == MESSAGE_SCHEDULED ? got->next_visible_at - m->now_ms : 0;
        if (wait < least || wait < base - spread || (wait > base + spread && wait != least)) {
            return model_differ(
                m, "message %llu waits %lld, should be %lld give or take %lld",
                (unsigned long long)id, (long long)wait, (long long)base,
                (long long)spread);
        }
    }
    ended = *msg; /* The rest of its run follows its old position. */
    if (wait > 0) {
        msg->due_ms = m->now_ms + wait;
        msg->retry = true;
    } else if (has_failed) {
        model_wait_turn(m, msg, m->now_ms);
    }
    model_enter(m, msg, wait > 0 ? MESSAGE_SCHEDULED : MESSAGE_READY);
    ended.state = msg->state;
    ended.due_ms = msg->due_ms;
    model_return_run(m, &ended, op->undelivered);
    return expect_settle(m, got, HF_OK, late, false, false, ended.state,
                         paused_until_ms != 0 ? paused_until_ms : ended.due_ms);
}

static bool extend(struct model *m, struct model_message *msg,
                   const struct op_settle_entry *e, bool any, enum isolation isolation,
                   const struct op_settle_result *got)
{
    /* With any_delivery the receipt may be an earlier one. A heartbeat has none. */
    const struct receipt_words receipt = read_receipt(e->receipt);
    const int64_t first_ms = receipt.sound ? receipt.deadline_ms : msg->first_deadline_ms;
    const int64_t lease = e->delay.value;
    const struct model_config *c = &m->queues[msg->queue].config;
    bool leased = msg->state == MESSAGE_LEASED;
    bool late = !leased || msg->due_ms <= m->now_ms;
    int64_t due_ms = m->now_ms + lease;
    int64_t cap = msg->since_ms + c->max_lease_total;
    bool backs_off = msg->state == MESSAGE_SCHEDULED && msg->lapsed && msg->retry;
    bool capped = false;

    if (!leased && !backs_off && !(msg->state == MESSAGE_READY && (msg->lapsed || any))) {
        return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
    }
    if (!leased && model_is_ordered(msg) &&
        !(backs_off ? model_group_admits(m, msg) : model_group_allows(m, msg))) {
        return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
    }
    if (!leased && c->single &&
        (msg->since_ms < m->queues[msg->queue].active_since_ms ||
         (msg->since_ms == m->queues[msg->queue].active_since_ms &&
          first_ms == msg->since_ms))) {
        return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
    }
    if (!leased && c->max_inflight != 0 &&
        model_count_state(m, msg->queue, MESSAGE_LEASED) >= (uint64_t)c->max_inflight) {
        return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
    }
    if (due_ms > cap) {
        if ((cap <= m->now_ms || (leased && cap == msg->due_ms)) &&
            !(leased && (isolation || e->checkpoint.data != NULL))) {
            return expect_settle(m, got, HF_E_LEASE_CAP_REACHED, false, false, false,
                                 msg->state, msg->due_ms);
        }
        due_ms = cap > m->now_ms ? cap : msg->due_ms;
        capped = true;
    }
    meet(m, SETTLE_EXTEND, msg);
    msg->excused = isolation != 0 ? isolation == ISOLATION_END : msg->excused;
    msg->alone |= isolation == ISOLATION_BEGIN && m->level >= 10;
    if (e->checkpoint.data != NULL && !slice_equal(e->checkpoint, msg->checkpoint)) {
        msg->checkpoint = model_job_checkpoint(e->checkpoint);
        model_clear_suspicion(msg);
        msg->excused = true;
    }
    model_leave(m, msg);
    msg->due_ms = due_ms;
    msg->lapsed = false;
    msg->retry = false;
    model_enter(m, msg, MESSAGE_LEASED);
    if (e->progress.data != NULL) {
        msg->progress_epoch = msg->epoch;
        msg->progress_len = e->progress.len;
    }
    return expect_settle(m, got, HF_OK, late, false, capped, MESSAGE_LEASED, due_ms);
}

static void finish(struct model *m, struct model_message *msg,
                   const struct op_settle_entry *ack)
{
    if (ack->means != 0) {
        model_bundle_leave(m, msg, GONE_CANCELLED); /* It is no success. */
    }
    if (ack->last_error.data != NULL) {
        (void)snprintf(msg->error, sizeof msg->error, "%.*s", (int)ack->last_error.len,
                       (const char *)ack->last_error.data);
    }
    msg->checkpoint = (struct slice){0};
    m->queues[msg->queue].acked_total++;
    model_settled(m, msg);
    model_remember(m, msg->id, GONE_ACKED, msg->epoch);
    model_job_result(m, ack);
    model_acked(m, msg);
    model_take_away(m, msg);
}

bool model_settle_current(struct model *m, struct model_message *msg,
                          const struct op_settle *op, const struct op_settle_entry *e,
                          const struct op_settle_result *got)
{
    struct model_queue *q = &m->queues[msg->queue];
    bool leased = msg->state == MESSAGE_LEASED;
    bool late = !leased || msg->due_ms <= m->now_ms;
    bool any = op->any_delivery && !q->config.strict;

    if (q->config.strict && late) {
        return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
    }
    if (op->kind == SETTLE_ACK) {
        if (msg->ended && !any) {
            return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
        }
        meet(m, SETTLE_ACK, msg);
        finish(m, msg, e);
        return expect_settle(m, got, HF_OK, late, false, false, MESSAGE_DELETED, 0);
    }
    if (op->kind == SETTLE_EXTEND && e->delay.value > 0) {
        return extend(m, msg, e, any, msg->expiries > 0 ? op->isolation : 0, got);
    }
    if (any && msg->state == MESSAGE_READY) {
        return expect_settle(m, got, HF_OK, true, false, false, MESSAGE_READY, 0);
    }
    if (!leased || ((op->undelivered || op->closed) && msg->repeated)) {
        return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
    }
    model_settled(m, msg);
    return end_attempt(m, msg, op, e, got);
}

/* How many of the last epochs are surely deliveries of the present content. */
static uint32_t sure_deliveries(const struct model_config *c,
                                const struct model_message *msg, uint32_t deliveries)
{
    bool maybe_replaced =
        c->dedup_mode == 2 /* replace */ && msg->version != 0 && msg->epoch > deliveries;

    return maybe_replaced && deliveries > 0 ? 1 : deliveries;
}

/* May a receipt of `queue` with any_delivery still settle this message of another queue? */
static bool reaches_dead_letter(struct model *m, int queue,
                                const struct model_message *msg, uint32_t epoch,
                                int64_t lease)
{
    const struct model_config *c = &m->queues[queue].config;
    const struct model_letter *last = &msg->letters[0];

    if (m->queues[msg->queue].frozen || last->queue != m->queues[queue].number || !last->used_up ||
        msg->state != MESSAGE_READY || msg->deliveries != 0 ||
        msg->position_ms != last->at_ms || msg->redriven_ms >= last->at_ms ||
        epoch + sure_deliveries(c, msg, last->deliveries) <= msg->epoch) {
        return false;
    }
    return lease == 0 ||
           (!model_is_ordered(msg) && !c->single && !model_is_full(m, queue, msg->bytes) &&
            !model_once_taken(m, queue, msg) &&
            m->now_ms + lease <= last->at_ms + c->max_lease_total &&
            (c->max_inflight == 0 ||
             model_count_state(m, queue, MESSAGE_LEASED) < (uint64_t)c->max_inflight));
}

static bool settle_dead_letter(struct model *m, int queue, struct model_message *msg,
                               const struct op_settle *op,
                               const struct op_settle_entry *e, int64_t lease,
                               const struct op_settle_result *got)
{
    if (op->kind == SETTLE_EXTEND && lease == 0) {
        return expect_settle(m, got, HF_OK, true, false, false, MESSAGE_DELETED, 0);
    }
    model_meet(m, ACT_SETTLE_DEAD_LETTER, msg);
    model_leave(m, msg);
    model_remember(m, msg->id, GONE_DEAD_LETTERED, m->queues[queue].number);
    msg->queue = queue;
    msg->arrival = m->next_id++;
    msg->deliveries = msg->letters[0].deliveries;
    msg->failures = msg->letters[0].failures;
    msg->last_attempt = ATTEMPT_UNRECORDED;
    model_set_failed_ms(m, msg, msg->letters[0].failed_ms);
    msg->first_received_ms = msg->since_ms = msg->letters[0].at_ms;
    memmove(msg->letters, msg->letters + 1, sizeof msg->letters - sizeof *msg->letters);
    msg->letters[LIMIT_DEAD_LETTERS - 1].queue = 0;
    if (op->kind == SETTLE_ACK) {
        model_enter(m, msg, MESSAGE_PARKED);
        finish(m, msg, e);
        return expect_settle(m, got, HF_OK, true, false, false, MESSAGE_DELETED, 0);
    }
    msg->due_ms = m->now_ms + lease;
    model_enter(m, msg, MESSAGE_LEASED);
    model_once_take(m, msg);
    return expect_settle(m, got, HF_OK, true, false, false, MESSAGE_LEASED, msg->due_ms);
}

bool model_settle_one(struct model *m, int queue, const struct op_settle *op,
                      const struct op_settle_entry *e,
                      const struct op_settle_result *got)
{
    struct receipt_words w = read_receipt(e->receipt);
    struct model_message *msg;
    bool any = op->any_delivery && !m->queues[queue].config.strict;
    int64_t lease = op->kind == SETTLE_EXTEND ? e->delay.value : 0;
    enum gone_reason reason;
    uint32_t epoch;

    if (op->kind == SETTLE_RELEASE || op->kind == SETTLE_FAIL) {
        if (e->delay.set && e->delay.value > m->queues[queue].config.max_delay && !op->backoff) {
            return expect_settle(m, got, HF_E_INVALID_ARGUMENT, 0, 0, 0,
                                 MESSAGE_DELETED, 0);
        }
    }
    if (!w.sound || w.queue != m->queues[queue].number) {
        bool deleted = w.sound && w.queue != 0 && w.queue < m->next_queue;

        for (int i = 0; i < MODEL_QUEUES; i++) {
            deleted =
                deleted && !(m->queues[i].exists && m->queues[i].number == w.queue);
        }
        return expect_settle(m, got,
                             deleted ? HF_E_MESSAGE_NOT_FOUND : HF_E_RECEIPT_MALFORMED,
                             0, 0, 0, MESSAGE_DELETED, 0);
    }
    msg = model_find(m, w.id);
    if (any && msg != NULL && msg->queue != queue &&
        reaches_dead_letter(m, queue, msg, w.epoch, lease)) {
        return settle_dead_letter(m, queue, msg, op, e, lease, got);
    }
    if (msg == NULL && model_may_be_in_frozen_queue(m, got->error.gone)) {
        return expect_settle(m, got, HF_E_MESSAGE_NOT_FOUND, 0, 0, 0, MESSAGE_DELETED, 0);
    }
    if (msg == NULL || msg->queue != queue) {
        reason = model_recall(m, w.id, &epoch);
        if (msg != NULL) {
            reason = GONE_DEAD_LETTERED;
        } else if (reason == GONE_DEAD_LETTERED && epoch == m->queues[queue].number) {
            reason = GONE_UNKNOWN;
        }
        if (op->kind == SETTLE_ACK && reason == GONE_ACKED && epoch == w.epoch) {
            return expect_settle(m, got, HF_OK, false, true, false, MESSAGE_DELETED, 0);
        }
        if (reason == GONE_UNKNOWN && w.id < m->queues[queue].floor_id) {
            reason = GONE_PURGED;
        }
        return expect_settle(m, got, HF_E_MESSAGE_NOT_FOUND, 0, 0, 0, MESSAGE_DELETED,
                             0) &&
               (got->error.gone == reason ||
                model_differ(m, "gone because %d, should be %d", (int)got->error.gone,
                             (int)reason));
    }
    if (msg->epoch != w.epoch &&
        !(any && ((msg->arrival == 0 && msg->version == 0) ||
                  w.epoch + sure_deliveries(&m->queues[queue].config, msg, msg->deliveries) > msg->epoch))) {
        return expect_settle(m, got, HF_E_STALE_RECEIPT, 0, 0, 0, msg->state, 0);
    }
    return model_settle_current(m, msg, op, e, got);
}

bool model_settle(struct model *m, const struct op_settle *op,
                  const struct op_reply *reply)
{
    int queue = model_queue_of(m, op->queue);

    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (!model_same_status(m, reply->error.status, HF_OK)) {
        return false;
    }
    if (reply->settle.count != op->count) {
        return model_differ(m, "%u results for %u receipts", reply->settle.count,
                            op->count);
    }
    for (uint32_t i = 0; i < op->count; i++) {
        if (!model_settle_one(m, queue, op, &op->entries[i],
                              &reply->settle.results[i])) {
            return false;
        }
    }
    return true;
}

bool model_unpark(struct model *m, struct model_message *msg)
{
    if (model_awaits_deletion(msg)) {
        return false;
    }
    model_meet(m, ACT_RETRY, msg);
    model_leave(m, msg);
    if (model_is_expired(m, msg)) {
        model_expire(m, msg);
        return false;
    }
    msg->deliveries = 0;
    msg->failures = 0;
    model_clear_suspicion(msg);
    model_forget_attempt(m, msg);
    msg->lapsed = false;
    model_enter(m, msg, MESSAGE_READY);
    model_once_take(m, msg);
    return true;
}

static struct model_message *oldest_parked(struct model *m, int queue, struct model_spot after)
{
    struct model_message *best = NULL;

    for (uint32_t i = 0; i < m->count; i++) {
        struct model_message *msg = &m->messages[i];

        if (msg->queue == queue && msg->state == MESSAGE_PARKED &&
            (msg->position_ms > after.at ||
             (msg->position_ms == after.at && msg->id > after.id)) &&
            (best == NULL || msg->position_ms < best->position_ms ||
             (msg->position_ms == best->position_ms && msg->id < best->id))) {
            best = msg;
        }
    }
    return best;
}

bool model_kick(struct model *m, const struct op_kick *op, const struct op_reply *reply)
{
    int queue = model_queue_of(m, op->queue);
    struct model_spot after = {0};
    uint64_t kicked = 0;
    uint64_t skipped = 0;
    struct model_message *msg;

    if (queue < 0) {
        return model_same_status(m, reply->error.status, HF_E_QUEUE_NOT_FOUND);
    }
    if (op->has_id) {
        msg = model_find(m, op->id.low);
        if (msg == NULL || msg->queue != queue || msg->state != MESSAGE_PARKED) {
            return model_same_status(m, reply->error.status, HF_E_MESSAGE_NOT_FOUND);
        }
        if (model_once_taken(m, queue, msg)) {
            return model_same_status(m, reply->error.status, HF_E_IN_USE);
        }
        kicked = model_unpark(m, msg);
    } else {
        while (kicked < op->count && (msg = oldest_parked(m, queue, after)) != NULL) {
            if (model_awaits_deletion(msg) || model_once_taken(m, queue, msg)) {
                after = (struct model_spot){.at = msg->position_ms, .id = msg->id};
                skipped++;
            } else {
                kicked += model_unpark(m, msg);
            }
        }
    }
    return model_same_status(m, reply->error.status, HF_OK) &&
           ((reply->count.count == kicked && reply->count.skipped == skipped) ||
            model_differ(m, "%llu kicked, should be %llu",
                         (unsigned long long)reply->count.count,
                         (unsigned long long)kicked));
}
