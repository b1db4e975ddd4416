/* lease.c: finding what a receipt holds, claiming, ending. */
#include "raftlog/machine/lease/lease.h"

#include "proto/check.h"
#include "proto/error_text.h"
#include "proto/planted.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/history/notes.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/rules/retry.h"
#include "proto/bytes.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/lease/kind_counts.h"
#include "raftlog/machine/lease/rate.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/lease/suspect.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/lease/requeue.h"

/* The longest form in msgpack of a message's own retry policy: a map in which each pair has the
 * longest name and a list of steps. */
#define RETRY_BYTES_MAX (5u + LIMIT_RETRY_SETTINGS * (5u + 10u + 5u + LIMIT_RETRY_STEPS * 9u))

static void locate_gone(struct machine *m, struct queue *q, uint64_t id,
                        struct hold *hold)
{
    hold->kind = HOLD_GONE;
    hold->gone = place_gone(m, q, id, &hold->gone_epoch, &hold->moved_to);
}

void lease_locate(struct machine *m, struct queue *q, const struct receipt *receipt,
                  struct hold *hold)
{
    struct slice value;

    /* The ordinary case: still leased, never extended. */
    hold->kind = HOLD_CURRENT;
    hold->place = (struct place){
        .state = MESSAGE_LEASED, .due_ms = receipt->deadline_ms, .extended = false};
    if (due_find(m, q->number, LANE_LEASE, receipt->deadline_ms, receipt->message,
                 &value)) {
        if (!place_slot(m, value, &hold->slot)) {
            hold->kind = HOLD_STALE; /* the store has failed, and the slot is invalid */
            return;
        }
        if (place_is_purged(q, receipt->message, &hold->slot)) {
            locate_gone(m, q, receipt->message, hold);
        } else if (hold->slot.epoch != receipt->epoch && !PLANTED(epoch_ignored)) {
            hold->kind = HOLD_STALE;
        }
        return;
    }
    if (place_find(m, q, receipt->message, &hold->slot, &hold->place)) {
        if (hold->slot.epoch != receipt->epoch && !PLANTED(epoch_ignored)) {
            hold->kind = HOLD_STALE;
        }
        return;
    }
    if (hold->place.state == MESSAGE_LEASED) {
        hold->kind = HOLD_STALE; /* under a deadline that is not this receipt's */
        return;
    }
    locate_gone(m, q, receipt->message, hold);
}

/* The name of the message's group, if `group_rate` applies to it. */
static bool has_group_rate(struct machine *m, const struct queue *q, uint64_t id,
                           const struct slot *slot, uint8_t copy[LIMIT_GROUP],
                           struct slice *name)
{
    return q->config.value[QUEUE_group_rate] != 0 && (slot->flags & SLOT_GROUPED) != 0 &&
           group_name_of(m, id, copy, name);
}

static void charge_rates(struct machine *m, struct queue *q, uint64_t id,
                         const struct slot *slot)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    rate_charge(m, q);
    if (has_group_rate(m, q, id, slot, copy, &name)) {
        group_rate_charge(m, q, name);
    }
}

static void refund_rates(struct machine *m, struct queue *q, uint64_t id,
                         const struct slot *slot)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    rate_refund(m, q, slot->since_ms);
    if (has_group_rate(m, q, id, slot, copy, &name)) {
        group_rate_refund(m, q, name, slot->since_ms);
    }
}

int64_t lease_claim(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
                    struct slice consumer, int64_t lease_ms, uint64_t session)
{
    int64_t longest = q->config.value[QUEUE_max_lease_total];
    struct place place = {.state = MESSAGE_LEASED};

    CHECK(lease_ms >= 0);
    place.due_ms = m->now_ms + (lease_ms < longest ? lease_ms : longest);
    /* The time of a failure below level 11 follows from members that change here. */
    standing_set_failed_ms(m->level, slot, standing_failed_ms(MESSAGE_READY, slot));
    counter_renew(m, &slot->epoch);
    counter_add(m, &slot->deliveries);
    if (slot->first_received_ms == 0) {
        slot->first_received_ms = m->now_ms;
    }
    slot->since_ms = m->now_ms;
    standing_forget_delivery(slot);
    slot->flags &= (uint16_t)~SLOT_GIVEN_BACK;
    slot_set_consumer(slot, consumer);
    if ((slot->flags & SLOT_HELD) != 0) {
        slot->flags &= (uint16_t)~SLOT_HELD;
        consumer_let_go(m, id);
    }
    if (session != 0) {
        consumer_hold(m, q, id, slot, place.due_ms, session);
    }
    q->received++;
    if (q->backfill.history != 0) {
        backfill_note_life(m, q, GROUP_DELIVERED);
    }
    q->redelivered += slot->deliveries > 1;
    charge_rates(m, q, id, slot);
    if (q->leased >= STEP(LOOKUP_LEASES) - STEP(LOOKUP_LEASES) / 4 &&
        m->level >= LEVEL_INDEXED_LEASES) {
        place.extended = true; /* This gives it a `moved` record. */
        place_index_leases(m, q);
    } else {
        q->indexed_lease_ms = 0;
        q->indexed_lease_id = 0;
    }
    place_put(m, q, id, slot, place);
    return place.due_ms;
}

/* The wait before the next attempt by policy: the message's own over the queue's. */
static int64_t policy_delay(struct machine *m, const struct queue *q, uint64_t id,
                            const struct slot *slot, uint64_t random)
{
    struct queue_config config = q->config;

    if ((slot->flags & SLOT_OWN_RETRY) != 0) {
        uint8_t copy[RETRY_BYTES_MAX];
        struct op_error ignored = {0};
        struct slice policy;

        if (PLANTED(retry_keeps_bodies)) {
            store_expect(m->store,
                         message_read(m->store, id, &m->arena, &(struct message){0}) == HF_OK);
        }
        if (message_field(m->store, id, FIELD_RETRY, copy, sizeof copy, &policy) != HF_OK) {
            store_fail(m->store, HF_E_CORRUPT);
            return 0;
        }
        /* It was checked when it was sent; else the queue's holds. */
        (void)retry_parse(policy, &m->arena, &config, &ignored);
    }
    if (m->level >= 2 &&
        config.value[QUEUE_retry_max] < config.value[QUEUE_retry_initial]) {
        /* It bounds the growth: a queue whose first wait is ten minutes has it. */
        config.value[QUEUE_retry_max] = config.value[QUEUE_retry_initial];
    }
    return retry_delay_ms(&config, slot->failures, random, id);
}

int64_t lease_backoff_ms(struct machine *m, const struct queue *q, uint64_t id,
                         const struct slot *slot, enum lease_end end, uint64_t random)
{
    struct slot counted = *slot;

    counted.failures = end == LEASE_FAILED ? slot->failures + 1 : slot->deliveries;
    counted.failures += counted.failures == 0;
    return policy_delay(m, q, id, &counted, random);
}

bool lease_has_crashed_too_often(const struct queue *q, const struct slot *slot)
{
    const int64_t limit = q->config.value[QUEUE_max_crashes];

    return limit != 0 && slot->crashes >= limit;
}

/* Whether this end gives the message up. A release is not the message's fault: it never
 * does, unless it is deliveries that count, and this was one. */
static enum dead_reason given_up(const struct queue *q, const struct slot *slot,
                                 enum lease_end end)
{
    int64_t limit = q->config.value[QUEUE_max_failures];
    bool by_deliveries = q->config.value[QUEUE_max_failures_by] == BY_DELIVERIES;
    uint32_t count = by_deliveries ? slot->deliveries : slot->failures;

    if (end == LEASE_REJECTED) {
        return DEAD_REJECTED;
    }
    if (end == LEASE_LAPSED && lease_has_crashed_too_often(q, slot)) {
        return DEAD_CRASHES;
    }
    if (end == LEASE_PARKED || end == LEASE_UNDELIVERED || end == LEASE_RECLAIMED ||
        (end == LEASE_LAPSED && slot->excused) ||
        (end == LEASE_RELEASED && !by_deliveries) || limit == 0 ||
        (int64_t)count < limit) {
        return DEAD_NOT;
    }
    return by_deliveries ? DEAD_DELIVERIES : DEAD_FAILURES;
}

bool lease_is_last_try(const struct queue *q, const struct slot *slot)
{
    struct slot failed = *slot;

    failed.failures++;
    return given_up(q, &failed, LEASE_FAILED) != DEAD_NOT;
}

void lease_take_back(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    if (m->level >= 5) {
        refund_rates(m, q, id, slot);
    }
    q->redelivered -= slot->deliveries > 1 && q->redelivered > 0;
    slot->deliveries -= slot->deliveries > 0;
    q->received -= q->received > 0;
    if (slot->deliveries == 0) {
        slot->first_received_ms = 0;
    }
}

static void count_end(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
                      enum lease_end end, struct slice reason)
{
    q->stalled |= end == LEASE_LAPSED || end == LEASE_RECLAIMED;
    if (end != LEASE_UNDELIVERED && end != LEASE_RECLAIMED) {
        standing_set_cause(m->level, slot,
                           end == LEASE_RELEASED ? CAUSE_NO_FAILURE : CAUSE_FAILURE);
        if (end != LEASE_RELEASED) {
            standing_set_failed_ms(m->level, slot, m->now_ms);
        }
    }
    switch (end) {
    case LEASE_FAILED:
        counter_add(m, &slot->failures);
        q->failed++;
        slot_set_error(slot, reason);
        break;
    case LEASE_LAPSED:
        if (!slot->excused) {
            counter_add(m, &slot->failures);
            q->failed++;
            kind_counts_add(m, q, id, slot, KIND_FAILED, -1);
        }
        standing_note_lapse(slot);
        slot_set_error(slot, slice_text("lease_expired"));
        break;
    case LEASE_UNDELIVERED:
        lease_take_back(m, q, id, slot);
        break;
    case LEASE_REJECTED:
    case LEASE_PARKED:
        slot_set_error(slot, reason);
        break;
    case LEASE_RELEASED:
        if (m->level >= 5 && reason.len > 0) { /* alike at level 4, which rejects a reason */
            slot_set_error(slot, reason);
        }
        break;
    case LEASE_RECLAIMED:
        break;
    }
}

static void note_attempt(struct machine *m, struct queue *q, uint64_t id,
                         const struct slot *slot, enum lease_end end, struct slice reason)
{
    switch (end) {
    case LEASE_FAILED:
    case LEASE_REJECTED:
    case LEASE_PARKED:
        notes_add_attempt(m, q, id, slot, JOB_ATTEMPT_FAILED, reason);
        break;
    case LEASE_LAPSED:
        notes_add_attempt(m, q, id, slot, JOB_ATTEMPT_TIMED_OUT, reason);
        break;
    case LEASE_RELEASED:
    case LEASE_RECLAIMED:
        notes_add_attempt(m, q, id, slot, JOB_ATTEMPT_RELEASED, reason);
        break;
    case LEASE_UNDELIVERED:
        break;
    }
}

/* Given up, it stays here and its group waits for it. */
static bool blocks_group(const struct queue *q, const struct slot *slot)
{
    return (slot->flags & SLOT_GROUPED) != 0 &&
           q->config.value[QUEUE_on_group_dead] != GROUP_CONTINUES;
}

/* Given up, it has somewhere to go: then its time here does not matter any more. */
static bool moves_on(const struct queue *q, const struct slot *slot)
{
    return q->config.value[QUEUE_dead_letter] != 0 && !blocks_group(q, slot);
}

struct place lease_end(struct machine *m, struct queue *q, uint64_t id,
                       struct slot *slot, enum lease_end end, int64_t delay_ms,
                       struct slice reason, uint64_t random)
{
    return lease_end_with_limit(m, q, id, slot, end, delay_ms, reason, random, 0);
}

struct place lease_end_with_limit(struct machine *m, struct queue *q, uint64_t id,
                                  struct slot *slot, enum lease_end end, int64_t delay_ms,
                                  struct slice reason, uint64_t random, uint32_t max_failures)
{
    const int64_t leased_position_ms = slot->position_ms;
    struct place place = {.state = MESSAGE_READY};
    enum dead_reason dead;
    bool expired;

    count_end(m, q, id, slot, end,
              m->level >= 4 ? reason : error_text_head(reason, LIMIT_REASON));
    note_attempt(m, q, id, slot, end, reason);
    dead = given_up(q, slot, end);
    if (dead == DEAD_NOT && max_failures != 0 && slot->failures >= max_failures) {
        dead = DEAD_FAILURES;
    }
    expired = place_is_expired(m, q, slot);
    if (expired && (dead == DEAD_NOT || !moves_on(q, slot))) {
        uint64_t parked = q->parked;

        (void)place_expire(m, q, id,
                           slot); /* the caller's budget counts attempts, not records */
        place.state = q->parked != parked ? MESSAGE_PARKED : MESSAGE_DELETED;
        return place;
    }
    if (dead != DEAD_NOT) {
        q->dead_lettered++;
        standing_set_failed_ms(m->level, slot, m->now_ms); /* also after a release */
        if (!blocks_group(q, slot) && dead_letter_move(m, q, id, slot, dead)) {
            place.state = MESSAGE_DELETED;
            return place;
        }
        if (expired) {
            place_set_aside(m, q, id, slot);
            place.state = MESSAGE_PARKED;
            return place;
        }
        if (PLANTED(dead_letter_dropped)) {
            (void)place_forget(m, q, id, slot);
            place.state = MESSAGE_DELETED;
            return place;
        }
    }
    if (dead != DEAD_NOT || end == LEASE_PARKED) {
        place.state = MESSAGE_PARKED;
    } else if (end == LEASE_FAILED && delay_ms < 0) {
        delay_ms = policy_delay(m, q, id, slot, random);
    }
    if (place.state == MESSAGE_READY && delay_ms > 0) {
        place.state = MESSAGE_SCHEDULED;
        place.due_ms = m->now_ms + delay_ms;
        standing_begin_wait(slot);
    } else if (place.state == MESSAGE_READY && (end == LEASE_FAILED || end == LEASE_LAPSED)) {
        requeue_retry(m, q, slot, m->now_ms);
    }
    place_put(m, q, id, slot, place);
    if ((slot->flags & SLOT_GROUPED) != 0 && place.state != MESSAGE_PARKED) {
        run_return_after(m, q, id, slot, leased_position_ms, end == LEASE_UNDELIVERED);
    }
    return place;
}

struct place lease_lapse(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    const struct slice none = {NULL, 0};
    int64_t delay_ms = 0;
    struct slice key;
    struct slice value;
    bool crashes;

    slot->excused |= excuse_covers(m, slot->since_ms);
    crashes = suspect_crashes(slot);
    if (q->config.value[QUEUE_lease_backoff] != 0 &&
        store_here(m->store, TREE_DUE, &key, &value)) {
        int64_t deadline_ms = bytes_get_i64(key.data + 5);
        struct slot failed = *slot;

        /* An excused first attempt has no failure, and waits as after one. */
        failed.failures += !slot->excused || slot->failures == 0;
        /* The deadline seeds the jitter: it differs from one attempt to the next. */
        delay_ms = policy_delay(m, q, id, &failed, (uint64_t)deadline_ms) -
                   (m->now_ms - deadline_ms);
    }
    if (m->level >= 5) {
        suspect_on_expiry(slot);
    }
    if (crashes && suspect_wait_ms(slot) > delay_ms) {
        delay_ms = suspect_wait_ms(slot);
    }
    place_drop(m, q, MESSAGE_LEASED);
    return lease_end(m, q, id, slot, LEASE_LAPSED, delay_ms, none, 0);
}
