/* fire.c: the fire command: move whatever is due in the named queues, at most
 * as many records in all as it says.
 *
 * The wheel of the leader only says where to look; what is due is decided here, from
 * the records and the stamp. A queue that is not due is left alone, one that is not
 * finished stays due and is touched, so that the leader fires it again after letting
 * other commands in. */
#include "raftlog/machine/age.h"
#include "raftlog/machine/bundle/cancel.h"
#include "raftlog/machine/bundle/chore.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/machine/frozen/discard.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/run_return.h"
#include "proto/planted.h"
#include "raftlog/machine/lease/attempt.h"
#include "proto/bytes.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/numbering.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/pause.h"
#include "raftlog/machine/push/breaker.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/schedule/recur.h"
#include "raftlog/machine/lease/redrive.h"
#include "raftlog/machine/lease/stranded.h"
#include "raftlog/machine/routing/timers.h"
#include "raftlog/machine/session.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/sweep.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/lease/requeue.h"
#include "raftlog/machine/lease/returned.h"

static void spend(uint32_t *budget, uint32_t cost)
{
    *budget -= cost < *budget ? cost : *budget;
}

/* What is due in a lane, one record after the other. `again`: the cursor is still
 * where the last one was. */
static bool due_now(struct machine *m, const struct queue *q, enum lane lane,
                    bool again, uint64_t *id, struct slice *value)
{
    const int64_t early_ms = PLANTED(fire_early) ? 10 : 0;
    uint8_t from[DUE_KEY_BYTES];
    struct slice key;
    bool found = again ? store_next(m->store, TREE_DUE, &key, value)
                       : store_seek(m->store, TREE_DUE,
                                    due_key(from, q->number, lane, 0, 0), &key, value);

    if (!found || key.len != DUE_KEY_BYTES || bytes_get_u32(key.data) != q->number ||
        key.data[4] != lane || bytes_get_i64(key.data + 5) > m->now_ms + early_ms) {
        return false;
    }
    *id = bytes_get_u64(key.data + 13);
    return true;
}

/* Of a run the first counts as failed, whichever of its leases is found first. The
 * cursor of `due` is on it then. */
static bool first_of_run(struct machine *m, struct queue *q, uint64_t *id,
                         struct slot *slot, uint32_t *budget)
{
    uint64_t found = *id;
    int64_t deadline_ms = 0;
    struct slice value;

    spend(budget, group_first_lapsed(m, q, id, &deadline_ms) / 16);
    if (*id == found) {
        return true;
    }
    if (!due_find(m, q->number, LANE_LEASE, deadline_ms, *id, &value)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return place_slot(m, value, slot);
}

static void fire_leases(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct slice value;
    bool again = false;
    uint64_t id;

    while (*budget > 0 && due_now(m, q, LANE_LEASE, again, &id, &value)) {
        struct slot slot;
        struct place place;

        if (!place_slot(m, value, &slot)) {
            return;
        }
        again = slot.expires_ms == 0 && !slot_is_in_group(slot.flags, MESSAGE_READY);
        if (place_is_purged(q, id, &slot)) {
            store_drop(m->store, TREE_DUE);
            spend(budget, 1 + place_sweep(m, q, id, &slot) / 16);
            continue;
        }
        if ((slot.flags & SLOT_GROUPED) != 0 && !first_of_run(m, q, &id, &slot, budget)) {
            return;
        }
        if (run_return_if_due(m, q, id, &slot)) {
            spend(budget, 1);
            continue;
        }
        spend(budget, keys_cost(m, id, &slot));
        place = lease_lapse(m, q, id, &slot);
        again = again && place.state != MESSAGE_SCHEDULED;
        m->chain = machine_mix(m->chain, id);
        /* One that was over its time went with its parts, a page each. One that moved
         * left them where they are. */
        spend(budget,
              place.state == MESSAGE_DELETED ? 1 + slot.bytes / (16 * STORE_PAGE) : 1);
    }
    due_settle_bound(m, q, LANE_LEASE);
}

static void fire_scheduled(struct machine *m, struct queue *q, uint32_t *budget)
{
    const struct place ready = {.state = MESSAGE_READY};
    struct slice value;
    bool again = false;
    uint64_t id;

    while (*budget > 0 && due_now(m, q, LANE_SCHEDULED, again, &id, &value)) {
        struct slice key;
        struct slot slot;

        if (!place_slot(m, value, &slot)) {
            return;
        }
        again = slot.expires_ms == 0 && !slot_is_in_group(slot.flags, MESSAGE_READY);
        if (place_is_purged(q, id, &slot)) {
            store_drop(m->store, TREE_DUE);
            spend(budget, 1 + place_sweep(m, q, id, &slot) / 16);
            continue;
        }
        if (standing_is_between_attempts(&slot) && store_here(m->store, TREE_DUE, &key, &value)) {
            requeue_end_wait(m, q, &slot, bytes_get_i64(key.data + 5));
        }
        place_drop(m, q, MESSAGE_SCHEDULED);
        m->chain = machine_mix(m->chain, id);
        if (place_is_expired(m, q, &slot)) {
            spend(budget, 1 + place_expire(m, q, id, &slot) / 16);
            continue;
        }
        place_put(m, q, id, &slot, ready);
        spend(budget, 1);
    }
    due_settle_bound(m, q, LANE_SCHEDULED);
}

/* A ttl ran out: the message goes wherever it stands, except from under a lease; then
 * its end decides. */
static void fire_ttl(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct slice value;
    uint64_t id;

    while (*budget > 0 && due_now(m, q, LANE_EXPIRE, false, &id, &value)) {
        struct slot slot;
        struct place place;
        uint32_t cost = 1;

        store_drop(m->store, TREE_DUE);
        /* One that was moved here may have a lower id than what was purged before. */
        if ((id >= q->floor_id || m->level >= 2) && /* alike at level 1 */
            place_find(m, q, id, &slot, &place) &&
            (place.state != MESSAGE_LEASED || PLANTED(ttl_under_lease))) {
            place_drop(m, q, place.state);
            cost += place_expire(m, q, id, &slot) / 16;
        }
        m->chain = machine_mix(m->chain, id);
        spend(budget, cost);
    }
    due_settle_bound(m, q, LANE_EXPIRE);
}

/* Returns true when the deleted queue has no records left. */
static bool sweep_deleted(struct machine *m, struct queue *q, uint32_t *budget)
{
    if (!cancel_late_parts(m, q, budget) || !bundle_drop_all(m, q, budget)) {
        return false;
    }
    if (queue_is_frozen(q)) {
        return recur_sweep(m, q, budget) && discard_step(m, q, budget);
    }
    (void)history_forget(m, q, INT64_MAX, budget);
    return history_count(q) == 0 && group_rate_fire(m, q, budget) && plan_sweep(m, q, budget) &&
           recur_sweep(m, q, budget) && sweep_step(m, q, budget) && once_drop(m, q, budget);
}

static void fire_queue(struct machine *m, struct queue *q, bool saves_space,
                       uint32_t *budget)
{
    BLAME(m, q->number);
    /* A FIRE that is to end leases does not tell whether space is short: see raftlog_fire_scope. */
    const bool ends_leases = due_ends_leases(m, q, m->now_ms);
    const uint64_t deadlines = q->deadlines;
    uint32_t unspent = 0;

    m->activity.timer = NULL;
    if ((q->flags & QUEUE_DELETED) != 0) {
        m->activity.timer = frozen_timer_name(FROZEN_TIMER_SWEEP);
        if (sweep_deleted(m, q, budget)) {
            numbering_release(m, q);
        } else {
            queue_touch(&m->queues, q);
        }
        return;
    }
    (void)cancel_late_parts(m, q, budget); /* First, because deliveries wait for it. */
    if (!saves_space && q->earliest_ms[LANE_LEASE] <= m->now_ms && m->grace_ms <= m->now_ms &&
        !(PLANTED(lease_not_ended) && q->earliest_ms[LANE_LEASE] <= m->grace_ms)) {
        fire_leases(m, q, budget);
    }
    pause_sweep(m, q);
    (void)group_rate_fire(m, q, budget); /* the rest stays due */
    spend(budget, breaker_sweep(m, q));
    if (age_is_due(m, q)) {
        age_begin(m, q);
    }
    if (returned_needs_sweep(m, q)) {
        returned_begin_sweep(m, q);
    }
    if (q->earliest_ms[LANE_SCHEDULED] <= m->now_ms && (q->flags & QUEUE_TIMERS) != 0) {
        unspent = timers_fire(m, q, budget);
    } else if (q->earliest_ms[LANE_SCHEDULED] <= m->now_ms) {
        fire_scheduled(m, q, budget);
    }
    if (q->earliest_ms[LANE_EXPIRE] <= m->now_ms) {
        fire_ttl(m, q, budget);
    }
    if (q->earliest_ms[LANE_CHORE] <= m->now_ms) {
        if ((q->flags & QUEUE_SWEEPING) != 0 && plan_sweep(m, q, budget) &&
            sweep_step(m, q, budget)) {
            q->flags &= ~(QUEUE_SWEEPING | QUEUE_CANDIDATES_PARTIAL);
            q->unswept_bytes = 0;
            returned_end_sweep(q);
        }
        once_sweep(m, q, budget);
        stranded_step(m, q, budget);
        sweep_retention(m, q, budget);
        bundle_chores(m, q, budget);
        sweep_expect(m, q);
    }
    if (saves_space || !ends_leases) {
        backfill_fire(m, q, saves_space, budget);
    }
    spend(budget, unspent);
    q->deadlines = deadlines; /* Otherwise each FIRE would earn the queue further ones. */
    /* Also when there was nothing to do, as in a grace: the leader, which thought that
     * there was, is told when there will be. */
    queue_touch(&m->queues, q);
}

/* The chores of queue 0 that share the budget, in their order. */
static void fire_chores(struct machine *m, bool saves_space, uint32_t *budget)
{
    static const struct {
        uint32_t (*fire)(struct machine *m, uint32_t budget);
        enum frozen_timer timer;
        bool takes_space;
    } chores[] = {
        {gone_sweep, FROZEN_TIMER_TOMBSTONES, false},
        {attempt_sweep, FROZEN_TIMER_ATTEMPTS, false},
        {session_sweep, FROZEN_TIMER_PRODUCER_SESSIONS, false},
        {consumer_sweep, FROZEN_TIMER_CONSUMER_SESSIONS, false},
        {recur_fire, FROZEN_TIMER_RECURRING, true},
        {redrive_fire, FROZEN_TIMER_REDRIVE, true},
    };

    for (size_t i = 0; i < sizeof chores / sizeof chores[0]; i++) {
        if (!frozen_stops_timer(m, chores[i].timer) &&
            !(saves_space && chores[i].takes_space)) {
            m->activity.timer = frozen_timer_name(chores[i].timer);
            spend(budget, chores[i].fire(m, *budget));
        }
    }
    m->chores_touched = true;
}

uint64_t apply_fire(struct machine *m, uint32_t limit, const uint32_t *queues,
                    uint32_t count)
{
    uint32_t budget = limit;
    uint32_t deferred = 0;

    for (uint32_t i = 0; i < count; i++) {
        const uint32_t number =
            m->level >= LEVEL_FIRE_SAVES_SPACE ? queues[i] & ~FIRE_SAVES_SPACE : queues[i];
        const bool saves_space = number != queues[i];
        struct queue *q;

        if (number == 0) {
            if (deferred == 0 && !frozen_stops_timer(m, FROZEN_TIMER_DEFERRED)) {
                m->activity.timer = frozen_timer_name(FROZEN_TIMER_DEFERRED);
                deferred = deferred_fire(m, limit);
            }
            fire_chores(m, saves_space, &budget);
            continue;
        }
        q = queue_find_number(&m->queues, number);
        if (q == NULL) {
            queue_touch_number(&m->queues, number);
        } else if (budget == 0 || frozen_stops_queue(m, q)) {
            queue_touch(&m->queues, q);
        } else {
            fire_queue(m, q, saves_space, &budget);
        }
    }
    (void)STEP_HIT(FIRE_RECORDS, budget == 0);
    return limit - budget + deferred;
}
