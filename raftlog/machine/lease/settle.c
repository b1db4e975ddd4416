/* settle.c: the settle command: ack, extend, release, fail, reject, park.
 *
 * What a receipt may do, by where its message is and whether the receipt is the last
 * one handed out:
 *
 *   place of the message     ack            extend              release, fail, ...
 *   leased, in time          deleted        new deadline        ended
 *   leased, deadline passed  deleted, late  new deadline, late  ended, late
 *   back after a lapse       deleted, late  leased again, late  StaleReceipt (counted)
 *   given back by it         StaleReceipt*  StaleReceipt        StaleReceipt
 *   back otherwise, parked   deleted, late  StaleReceipt        StaleReceipt
 *   handed out again         StaleReceipt   StaleReceipt        StaleReceipt
 *   acked by this receipt    already        MessageNotFound     MessageNotFound
 *   in a dead-letter queue   MessageNotFound, which says where
 *
 * * from level 2 on; deleted, late before: a command that asked for a later retry and then
 *   ended well lost its message.
 *
 * The leader's own releases (undelivered, closed) are StaleReceipt, too, once the
 * receive was asked again under its attempt id. They do not count as given back: the
 * consumer may have done its work. Nor does an extend by 0, which is how programs of other
 * brokers say that others may have the message, too.
 *
 * With strict_receipts everything but the first row is StaleReceipt.
 *
 * Otherwise, with `any_delivery` (ack and extend, from level 4 on) an earlier receipt counts
 * like the last one, any ready message can be leased again, and both reach a dead letter
 * that nobody has received yet. */
#include "raftlog/machine/lease/active.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/apply.h"
#include "proto/bytes.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/history/notes.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/lease/kind_counts.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/lease/run_time.h"
#include "raftlog/machine/lease/suspect.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/once.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/standing.h"

int check_settle(struct machine *m, const struct op_settle *op, struct op_error *error)
{
    if (queue_find(&m->queues, op->queue) == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->count == 0 || op->count > LIMIT_BATCH) {
        return refuse_bounds(&m->arena, error, HF_E_INVALID_ARGUMENT, "entries", 1,
                             LIMIT_BATCH);
    }
    if (op->kind < SETTLE_ACK || op->kind > SETTLE_PARK) {
        return refuse_bounds(&m->arena, error, HF_E_INVALID_ARGUMENT, "kind",
                             SETTLE_ACK, SETTLE_PARK);
    }
    return HF_OK;
}

static const char *state_name(enum message_state state)
{
    static const char *const names[] = {"deleted",   "ready",  "leased",
                                        "scheduled", "parked", "acked"};

    return (unsigned)state < sizeof names / sizeof names[0] ? names[state] : "unknown";
}

static const char *gone_name(enum gone_reason reason)
{
    static const char *const names[] = {"unknown",          "acked",     "expired",
                                        "dead-lettered",    "cancelled", "purged",
                                        "its queue deleted"};

    return (unsigned)reason < sizeof names / sizeof names[0] ? names[reason]
                                                             : "unknown";
}

static void answer_gone(struct machine *m, struct op_settle_result *r,
                        enum gone_reason reason)
{
    r->error.gone = reason;
    if (reason == GONE_UNKNOWN) {
        (void)refuse(&m->arena, &r->error, HF_E_MESSAGE_NOT_FOUND, "receipt",
                     "the message is gone, and the queue no longer remembers why");
    } else {
        (void)refuse(&m->arena, &r->error, HF_E_MESSAGE_NOT_FOUND, "receipt",
                     "the message is gone: %s", gone_name(reason));
    }
}

static void answer_stale(struct machine *m, struct op_settle_result *r,
                         struct place place, const char *why)
{
    r->error.state = place.state;
    r->state = place.state;
    (void)refuse(&m->arena, &r->error, HF_E_STALE_RECEIPT, "receipt",
                 "%s; the message is %s", why, state_name(place.state));
}

/* The receipt of this queue, or a refusal. A receipt of a queue that was deleted since
 * says so. */
static bool read_receipt(struct machine *m, const struct queue *q, struct slice bytes,
                         struct receipt *receipt, struct op_settle_result *r)
{
    uint32_t number;

    if (receipt_unpack(bytes, q->salt, receipt) == HF_OK &&
        receipt->queue == q->number && receipt->shard == m->shard) {
        return true;
    }
    number = bytes.len == RECEIPT_BYTES ? bytes_get_u32(bytes.data + 3) : 0;
    if (number != 0 && number < m->next_queue) {
        const struct queue *other = queue_find_number(&m->queues, number);

        if (other == NULL || (other->flags & QUEUE_DELETED) != 0) {
            answer_gone(m, r, GONE_QUEUE_DELETED);
            return false;
        }
    }
    (void)refuse(&m->arena, &r->error, HF_E_RECEIPT_MALFORMED, "receipt",
                 "the receipt is malformed or belongs to another queue");
    return false;
}

struct settling {
    struct machine *m;
    struct queue *q;
    const struct op_settle *op;
    const struct op_settle_entry *entry;
    uint64_t random;
};

static bool takes_any_delivery(const struct settling *s)
{
    return s->op->any_delivery && s->q->config.value[QUEUE_strict_receipts] == 0;
}

static void count_run(const struct settling *s, uint64_t id, const struct hold *h,
                      enum kind_outcome outcome)
{
    kind_counts_add(s->m, s->q, id, &h->slot, outcome,
                    run_time_add(s->m, s->q, &h->slot, h->place.state));
}

static void ack(struct settling *s, uint64_t id, struct hold *h,
                struct op_settle_result *r)
{
    const bool is_success = s->entry->means == 0 || s->entry->means == ACK_MEANS_UNREPORTED;

    r->late = h->place.state != MESSAGE_LEASED || h->place.due_ms <= s->m->now_ms;
    place_drop(s->m, s->q, h->place.state);
    consumer_settled(s->m, id, &h->slot);
    count_run(s, id, h,
              is_success                            ? KIND_SUCCEEDED
              : s->entry->means == ACK_MEANS_FAILED ? KIND_FAILED
                                                    : KIND_NEITHER);
    ending_note_ack(s->m, s->q, id, &h->slot, s->entry);
    acked_keep(s->m, s->q, id, &h->slot);
    gone_acked(s->m, id, h->slot.epoch);
    s->q->acked_total++;
    s->q->acks_done += is_success;
    s->q->acks_failed += s->entry->means == ACK_MEANS_FAILED;
    r->state = MESSAGE_DELETED;
}

static const char *why_over(const struct hold *h)
{
    return (h->slot.flags & SLOT_GIVEN_BACK) != 0 ? "this receipt was already used to "
                                                    "return the message"
                                                  : "the lease has ended";
}

/* Returns when the pause of the message's group ends, or 0 if it has no group. */
static int64_t pause_group(struct settling *s, uint64_t id, const struct slot *slot,
                           int64_t delay_ms)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    if ((slot->flags & SLOT_GROUPED) == 0 || !group_name_of(s->m, id, copy, &name)) {
        return 0;
    }
    return group_rate_pause(s->m, s->q, name, s->m->now_ms + delay_ms);
}

static void end(struct settling *s, uint64_t id, struct hold *h, int64_t delay_ms,
                const struct op_settle_entry *e, struct op_settle_result *r)
{
    static const enum lease_end ends[] = {
        [SETTLE_EXTEND] = LEASE_FAILED, /* extend by 0: give back now */
        [SETTLE_RELEASE] = LEASE_RELEASED, [SETTLE_FAIL] = LEASE_FAILED,
        [SETTLE_REJECT] = LEASE_REJECTED,  [SETTLE_PARK] = LEASE_PARKED,
    };
    enum lease_end how = ends[s->op->kind];
    int64_t paused_until_ms = 0;
    struct place place;

    if (h->place.state == MESSAGE_READY && takes_any_delivery(s)) {
        r->late = true; /* an extend by 0 has nothing left to do */
        r->state = MESSAGE_READY;
        return;
    }
    if (h->place.state != MESSAGE_LEASED) {
        answer_stale(s->m, r, h->place, why_over(h));
        return;
    }
    /* Whoever asked again holds these receipts now: a connection that failed before
     * must not take the messages out of its hands. */
    if ((s->op->undelivered || s->op->closed) && (h->slot.flags & SLOT_REPEATED) != 0) {
        answer_stale(s->m, r, h->place, "the receive was repeated");
        return;
    }
    if (how != LEASE_RELEASED) {
        count_run(s, id, h, KIND_FAILED);
    }
    if (how == LEASE_RELEASED && s->op->undelivered) {
        how = LEASE_UNDELIVERED;
    }
    if (s->m->level >= 2 && s->op->kind != SETTLE_EXTEND && !s->op->undelivered &&
        !s->op->closed) {
        h->slot.flags |= SLOT_GIVEN_BACK;
    }
    if (!s->op->undelivered && !s->op->closed) {
        suspect_clear(&h->slot);
    }
    r->late = h->place.due_ms <= s->m->now_ms;
    place_drop(s->m, s->q, MESSAGE_LEASED);
    consumer_settled(s->m, id, &h->slot);
    if (e->has_rank && e->rank != h->slot.priority) {
        h->slot.priority = (uint32_t)e->rank;
        counter_renew(s->m, &h->slot.version); /* so `moved` tells its place */
    }
    if (s->op->backoff && (s->op->kind == SETTLE_FAIL ||
                           (s->op->kind == SETTLE_RELEASE && !e->delay.set))) {
        int64_t policy_ms = lease_backoff_ms(s->m, s->q, id, &h->slot, how, s->random);

        delay_ms = policy_ms > delay_ms ? policy_ms : delay_ms;
    }
    if (e->pause_group && delay_ms > 0) {
        paused_until_ms = pause_group(s, id, &h->slot, delay_ms);
    }
    /* In a paused group it waits as a ready message, so that a resume frees it with the others. */
    place = lease_end_with_limit(s->m, s->q, id, &h->slot, how,
                                 paused_until_ms != 0 ? 0 : delay_ms, e->reason, s->random,
                                 e->max_failures);
    r->state = place.state;
    r->next_visible_at = place.state == MESSAGE_READY ? paused_until_ms : place.due_ms;
}

static int check_checkpoint(struct settling *s, uint64_t id, struct op_error *error)
{
    const uint32_t len = s->entry->checkpoint.len;

    if (len > 0 && budget_is_overdrawn(s->m, s->q) &&
        len > notes_checkpoint(s->m, s->q, id).len) {
        return refuse(&s->m->arena, error, HF_E_QUEUE_FULL, "checkpoint",
                      "the checkpoint cannot grow, because the queue's budget is exceeded");
    }
    return HF_OK;
}

static void extend(struct settling *s, const struct receipt *receipt, struct hold *h,
                   int64_t lease_ms, struct op_settle_result *r)
{
    uint64_t id = receipt->message;
    int64_t now = s->m->now_ms;
    const struct slice checkpoint = s->entry->checkpoint;
    int64_t cap = h->slot.since_ms + s->q->config.value[QUEUE_max_lease_total];
    int64_t inflight = s->q->config.value[QUEUE_max_inflight];
    struct place place = {
        .state = MESSAGE_LEASED, .due_ms = now + lease_ms, .extended = true};
    bool leased = h->place.state == MESSAGE_LEASED;
    /* Only `lease_backoff` or a crash schedules a message after a lapse. */
    bool backs_off =
        h->place.state == MESSAGE_SCHEDULED &&
        standing_has_lapsed(&h->slot) && standing_is_between_attempts(&h->slot) &&
        s->m->level >= 4; /* alike at level 3, which lacks that attribute */

    if (!leased && !backs_off &&
        (h->place.state != MESSAGE_READY ||
         (!standing_has_lapsed(&h->slot) && !takes_any_delivery(s)))) {
        answer_stale(s->m, r, h->place, why_over(h));
        return;
    }
    if (!leased && (h->slot.flags & SLOT_GROUPED) != 0 &&
        !(backs_off ? group_admits(s->m, s->q, id, &h->slot, MESSAGE_SCHEDULED)
                    : group_allows(s->m, s->q, id))) {
        answer_stale(s->m, r, h->place, "the lease has ended and its group has moved "
                                        "on");
        return;
    }
    if (!leased && active_moved_on(s->q, &h->slot, receipt->deadline_ms)) {
        answer_stale(s->m, r, h->place,
                     "the lease has ended and another consumer has taken over");
        return;
    }
    if (!leased && inflight != 0 && s->q->leased >= (uint64_t)inflight) {
        answer_stale(s->m, r, h->place,
                     "the lease has ended and the queue is at max_inflight");
        return;
    }
    if (check_checkpoint(s, id, &r->error) != HF_OK) {
        return;
    }
    if (place.due_ms > cap && leased &&
        (suspect_heeds(&h->slot, s->op->isolation) || checkpoint.data != NULL)) {
        /* Even if the lease cannot grow: a suspect that stayed excused would never fail, and the
         * next attempt needs the checkpoint. */
        place.due_ms = cap > now ? cap : h->place.due_ms;
        r->capped = true;
    } else if (place.due_ms > cap) {
        if (cap <= now || (leased && cap == h->place.due_ms)) {
            (void)refuse_spans(&s->m->arena, &r->error, HF_E_LEASE_CAP_REACHED, "lease",
                               0, s->q->config.value[QUEUE_max_lease_total],
                               " in total, because of the queue's max_lease_total");
            r->state = h->place.state;
            r->next_visible_at = h->place.due_ms;
            return;
        }
        place.due_ms = cap;
        r->capped = true;
    }
    r->late = !leased || h->place.due_ms <= now;
    place_drop(s->m, s->q, h->place.state);
    standing_forget_lapse(&h->slot);
    if (backs_off) {
        standing_end_wait(&h->slot);
    }
    suspect_on_extend(&h->slot, s->op->isolation, s->m->level);
    if (checkpoint.data != NULL && notes_set_checkpoint(s->m, s->q, id, &h->slot, checkpoint)) {
        suspect_on_advance(&h->slot);
    }
    place_put(s->m, s->q, id, &h->slot, place);
    if (s->entry->progress.data != NULL) {
        notes_set_progress(s->m, s->q, id, &h->slot, s->entry->progress);
    }
    r->state = MESSAGE_LEASED;
    r->next_visible_at = place.due_ms;
}

/* HF_OK, or refused: the argument of this kind of settling. -1 in *delay_ms: the retry
 * policy. */
static int read_delay(struct settling *s, const struct op_settle_entry *e,
                      int64_t *delay_ms, struct op_error *error)
{
    int64_t high = s->q->config.value[QUEUE_max_delay];

    *delay_ms = s->op->kind == SETTLE_FAIL ? -1 : 0;
    switch (s->op->kind) {
    case SETTLE_EXTEND:
        if (!e->delay.set) {
            return refuse(&s->m->arena, error, HF_E_INVALID_ARGUMENT, "lease",
                          "extend requires the new lease, counted from now");
        }
        high = LIMIT_LEASE_MAX_MS;
        break;
    case SETTLE_RELEASE:
    case SETTLE_FAIL:
        break;
    default:
        return HF_OK;
    }
    if (!e->delay.set) {
        return HF_OK;
    }
    if (s->op->backoff && s->op->kind != SETTLE_EXTEND && e->delay.value > high) {
        *delay_ms = high;
        return HF_OK;
    }
    if (e->delay.value < 0 || e->delay.value > high) {
        return s->op->kind == SETTLE_EXTEND
                   ? refuse_spans(&s->m->arena, error, HF_E_INVALID_ARGUMENT, "lease", 0,
                                  high, "")
                   : refuse_spans(&s->m->arena, error, HF_E_INVALID_ARGUMENT, "delay", 0,
                                  high, ", because of the queue's max_delay");
    }
    *delay_ms = e->delay.value;
    return HF_OK;
}

static void settle_held(struct settling *s, const struct receipt *receipt,
                        const struct op_settle_entry *e, int64_t delay_ms,
                        struct hold *h, struct op_settle_result *r)
{
    if (s->q->config.value[QUEUE_strict_receipts] != 0 &&
        (h->place.state != MESSAGE_LEASED || h->place.due_ms <= s->m->now_ms)) {
        answer_stale(s->m, r, h->place,
                     "the deadline has passed and the queue is strict");
        return;
    }
    switch (s->op->kind) {
    case SETTLE_ACK:
        if ((h->slot.flags & SLOT_GIVEN_BACK) != 0 && !takes_any_delivery(s)) {
            answer_stale(s->m, r, h->place, why_over(h));
            break;
        }
        ack(s, receipt->message, h, r);
        break;
    case SETTLE_EXTEND:
        if (delay_ms > 0) {
            extend(s, receipt, h, delay_ms, r);
            break;
        }
        end(s, receipt->message, h, 0, e, r);
        break;
    default:
        end(s, receipt->message, h, delay_ms, e, r);
        break;
    }
}

/* Has an earlier request with this receipt done what this one asks for? An extend by 0
 * leaves no mark, but only an expiry, which has a mark, leads to the same state. */
static bool was_given_back(const struct settling *s, const struct hold *h,
                           int64_t delay_ms)
{
    if (s->op->kind == SETTLE_EXTEND) {
        return delay_ms == 0 && h->place.state == MESSAGE_READY &&
               !standing_has_lapsed(&h->slot);
    }
    return s->op->kind != SETTLE_ACK && (h->slot.flags & SLOT_GIVEN_BACK) != 0;
}

/* ---- any_delivery ---- */

/* A redrive or a replay makes a new job of a message, which old receipts must not end. The
 * last `deliveries` epochs are surely of the present job. All epochs are, if the message was
 * never `renewed`.
 *
 * A replacement also makes a new job, but keeps `deliveries`, and its epoch is not recorded.
 * If there may have been one since the first delivery, only the last receipt counts. */
static bool is_of_this_job(const struct queue *q, const struct receipt *receipt,
                           const struct slot *slot, uint32_t deliveries, bool renewed)
{
    if (q->config.value[QUEUE_dedup_mode] == DEDUP_REPLACE && slot->version != 0 &&
        slot->epoch > deliveries && deliveries > 1) {
        deliveries = 1;
    }
    return receipt->epoch <= slot->epoch &&
           (!renewed || slot->epoch - receipt->epoch < deliveries);
}

/* Complete a stale hold if its receipt may settle the message all the same. */
static bool adopt(struct settling *s, const struct receipt *receipt, struct hold *h)
{
    struct lookup found = {.exact = false};

    found.exact = place_find(s->m, s->q, receipt->message, &found.slot, &found.place);
    if (!found.exact && found.place.state == MESSAGE_LEASED) { /* below level 4 */
        lookup_lease(s->m, s->q, receipt->message, &found);
    }
    if (!found.exact ||
        !is_of_this_job(s->q, receipt, &found.slot, found.slot.deliveries,
                        found.slot.arrival != 0 || found.slot.version != 0)) {
        return false;
    }
    h->slot = found.slot;
    h->place = found.place;
    return true;
}

/* Is there room to lease a dead letter in its old queue again? A group or a single active
 * consumer has moved on. */
static bool can_return(const struct settling *s, uint64_t id, const struct slot *slot,
                       int64_t lease_ms)
{
    const int64_t *value = s->q->config.value;

    return (slot->flags & SLOT_GROUPED) == 0 &&
           value[QUEUE_single_active_consumer] == 0 &&
           (value[QUEUE_max_inflight] == 0 ||
            s->q->leased < (uint64_t)value[QUEUE_max_inflight]) &&
           slot->position_ms + value[QUEUE_max_lease_total] >= s->m->now_ms + lease_ms &&
           admit_stored(s->m, s->q, SOURCE_LATE_EXTEND, NULL, id, slot) == ADMIT_YES;
}

/* The worker of the last attempt was slow, but did not fail. False: nothing was done. */
static bool settle_dead_letter(struct settling *s, const struct receipt *receipt,
                               int64_t lease_ms, struct hold *h,
                               struct op_settle_result *r)
{
    uint64_t id = receipt->message;
    uint32_t deliveries = 0;
    struct queue *holder =
        dead_letter_untouched(s->m, s->q, h->moved_to, id, &h->slot, &deliveries);
    struct place leased = {
        .state = MESSAGE_LEASED, .due_ms = s->m->now_ms + lease_ms, .extended = true};

    if (holder == NULL || !is_of_this_job(s->q, receipt, &h->slot, deliveries, true) ||
        (lease_ms > 0 &&
         (!can_return(s, id, &h->slot, lease_ms) || once_is_taken(s->m, s->q, id)))) {
        return false;
    }
    r->late = true;
    r->state = MESSAGE_DELETED; /* an extend by 0 leaves it in the dead-letter queue */
    if (s->op->kind == SETTLE_EXTEND && lease_ms == 0) {
        return true;
    }
    place_drop(s->m, holder, MESSAGE_READY);
    dead_letter_undo(s->m, holder, s->q, id, &h->slot);
    if (s->op->kind == SETTLE_ACK) {
        /* It needs a place here first: a retained message keeps its `moved` record. */
        place_put(s->m, s->q, id, &h->slot, (struct place){.state = MESSAGE_PARKED});
        if (!place_find(s->m, s->q, id, &h->slot, &h->place)) {
            store_fail(s->m->store, HF_E_CORRUPT);
            return true;
        }
        ack(s, id, h, r);
        return true;
    }
    place_put(s->m, s->q, id, &h->slot, leased);
    once_take(s->m, s->q, id);
    r->state = MESSAGE_LEASED;
    r->next_visible_at = leased.due_ms;
    return true;
}

static void locate(struct settling *s, const struct receipt *receipt, struct hold *h)
{
    lease_locate(s->m, s->q, receipt, h);
    if (h->kind == HOLD_STALE && takes_any_delivery(s) && adopt(s, receipt, h)) {
        h->kind = HOLD_CURRENT;
    }
}

static void settle_one(struct settling *s, const struct op_settle_entry *e,
                       struct op_settle_result *r)
{
    struct receipt receipt;
    struct hold h;
    int64_t delay_ms;

    if (read_delay(s, e, &delay_ms, &r->error) != HF_OK ||
        !read_receipt(s->m, s->q, e->receipt, &receipt, r)) {
        return;
    }
    locate(s, &receipt, &h);
    if (h.kind == HOLD_CURRENT && h.place.state == MESSAGE_LEASED &&
        run_return_if_due(s->m, s->q, receipt.message, &h.slot)) {
        locate(s, &receipt, &h);
    }
    switch (h.kind) {
    case HOLD_CURRENT:
        settle_held(s, &receipt, e, delay_ms, &h, r);
        r->given_back =
            r->error.status == HF_E_STALE_RECEIPT && was_given_back(s, &h, delay_ms);
        break;
    case HOLD_STALE:
        answer_stale(s->m, r, h.place, "the message was delivered again");
        break;
    case HOLD_GONE:
        if (s->op->kind == SETTLE_ACK && h.gone == GONE_ACKED &&
            h.gone_epoch == receipt.epoch) {
            r->already = true;
            r->state = MESSAGE_DELETED;
            break;
        }
        if (h.gone != GONE_DEAD_LETTERED) {
            answer_gone(s->m, r, h.gone);
        } else if (!takes_any_delivery(s) ||
                   !settle_dead_letter(s, &receipt, delay_ms, &h, r)) {
            (void)lookup_refuse_dead(s->m, s->q, receipt.message, h.moved_to, "receipt",
                                     &s->m->arena, &r->error);
        }
        break;
    }
    s->m->chain = machine_mix(s->m->chain, receipt.message);
}

void settle_entry(struct machine *m, struct queue *q, const struct op_settle *op,
                  const struct op_settle_entry *e, uint64_t random,
                  struct op_settle_result *r)
{
    BLAME(m, q->number);
    struct settling s = {.m = m, .q = q, .op = op, .entry = e, .random = random};

    settle_one(&s, e, r);
    r->result_dropped =
        e->result.data != NULL && r->error.status == HF_OK && history_keep_ms(m, q) == 0;
    q->stalled &= r->error.status != HF_OK || r->already;
    m->chain = machine_mix(m->chain, ((uint64_t)(-r->error.status) << 8) ^
                                         (uint64_t)r->state ^
                                         ((uint64_t)r->next_visible_at << 16));
}

void apply_settle(struct machine *m, const struct apply *a)
{
    const struct op_settle *op = &a->request->settle;
    struct op_reply *reply = a->reply;
    struct queue *q;

    if (check_settle(m, op, &reply->error) != HF_OK) {
        return;
    }
    q = queue_find(&m->queues, op->queue);
    reply->settle.results = apply_array(m, op->count, sizeof *reply->settle.results);
    if (reply->settle.results == NULL) {
        return;
    }
    reply->settle.count = op->count;
    for (uint32_t i = 0; i < op->count; i++) {
        settle_entry(m, q, op, &op->entries[i], a->command->random,
                     &reply->settle.results[i]);
    }
}
