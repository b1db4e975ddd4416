/* reclaim.c: take messages from a consumer that hangs, without deleting them: one message
 * by its id, or all that a consumer holds, in steps.
 *
 * Each is READY again at once, in its old place and with its old counts; the receipt of
 * its holder is stale. The later messages of its run come back with it.
 *
 * The leases of a queue are in the order of their deadlines. A step looks at RECLAIM_LEASES
 * of them; its cursor is the deadline i64 and the message u64 where the next one begins.
 * A lease that is extended meanwhile moves ahead of the cursor and is met later. */
#include "raftlog/machine/lease/reclaim.h"

#include "proto/bytes.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/schedule/due.h"

#define CURSOR_BYTES 16u

int check_reclaim(struct machine *m, const struct op_reclaim *op,
                  struct op_error *error)
{
    if (queue_find(&m->queues, op->queue) == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->cursor.data != NULL &&
        (op->cursor.len != CURSOR_BYTES || bytes_get_i64(op->cursor.data) < 0)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                      "the cursor is not valid for this request");
    }
    return HF_OK;
}

/* End the lease under the cursor of `due`. Returns how many messages became ready, including the
 * later ones of its run. */
static uint64_t take(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    const struct slice no_reason = {NULL, 0};
    uint64_t leased = q->leased;

    if (run_return_if_due(m, q, id, slot)) {
        return 1;
    }
    place_drop(m, q, MESSAGE_LEASED);
    if ((slot->flags & SLOT_HELD) != 0) {
        /* The `lent` record stays, so that the consumer's next heartbeat reports the lease as
         * lost. */
        slot->flags &= (uint16_t)~SLOT_HELD;
        consumer_let_go(m, id);
    }
    /* A new epoch makes the holder's receipt stale. */
    counter_renew(m, &slot->epoch);
    (void)lease_end(m, q, id, slot, LEASE_RECLAIMED, 0, no_reason, 0);
    m->chain = machine_mix(m->chain, id);
    return leased - q->leased;
}

static int take_one(struct machine *m, struct queue *q, struct message_id id,
                    uint64_t *count, struct op_error *error)
{
    struct lookup found;
    int rc;

    (void)run_return_by_id(m, q, id.low);
    rc = lookup_message(m, q, id, &m->arena, &found, error);
    if (rc != HF_OK) {
        return rc;
    }
    if (found.place.state != MESSAGE_LEASED) {
        error->state = found.place.state;
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "id",
                      "no consumer holds the message: there is nothing to reclaim");
    }
    if (!found.exact) {
        lookup_lease(m, q, id.low, &found);
    }
    if (!found.exact) {
        error->state = MESSAGE_LEASED;
        return refuse(&m->arena, error, HF_E_IN_FLIGHT, "id",
                      "a consumer holds the message, and it is not among the %u "
                      "leases that end first: specify the consumer instead",
                      STEP(LOOKUP_LEASES));
    }
    *count = take(m, q, id.low, &found.slot);
    return HF_OK;
}

/* The first lease of the queue at or after a deadline and an id; the cursor is on it. */
static bool next_lease(struct machine *m, const struct queue *q, int64_t *deadline_ms,
                       uint64_t *id, struct slot *slot)
{
    struct slice value;

    return due_first(m, q->number, LANE_LEASE, *deadline_ms, *id, deadline_ms, id,
                     &value) &&
           place_slot(m, value, slot);
}

/* Where a step is among the leases of its queue. */
struct search {
    int64_t deadline_ms;
    uint64_t id;
    uint32_t seen;
    bool more; /* The step has reached its limit. */
};

static struct search search_of(const struct op_reclaim *op)
{
    return op->cursor.data != NULL
               ? (struct search){.deadline_ms = bytes_get_i64(op->cursor.data),
                                 .id = bytes_get_u64(op->cursor.data + 8)}
               : (struct search){0};
}

static void pass(struct search *s)
{
    s->id++; /* This cannot overflow, because ids stay far below the maximum. */
    s->seen++;
}

/* The consumer's next lease in this step, which has taken `taken` messages so far. */
static bool next_held(struct machine *m, const struct queue *q, struct slice consumer,
                      uint64_t taken, struct search *s, struct slot *slot)
{
    for (; next_lease(m, q, &s->deadline_ms, &s->id, slot); pass(s)) {
        if (STEP_REACHED(RECLAIM_LEASES, s->seen) ||
            STEP_REACHED(RECLAIM_LEASES, taken)) {
            s->more = true;
            return false;
        }
        if (!place_is_purged(q, s->id, slot) &&
            slice_equal(consumer, slice_of(slot->consumer, slot->consumer_len))) {
            return true;
        }
    }
    return false;
}

/* False: the arena is full. */
static bool tell_more(const struct search *s, struct arena *arena,
                      struct op_count_reply *reply)
{
    uint8_t at[CURSOR_BYTES];

    reply->more = s->more;
    if (s->more) {
        bytes_put_i64(at, s->deadline_ms);
        bytes_put_u64(at + 8, s->id);
        reply->cursor = slice_of(arena_copy(arena, at, CURSOR_BYTES), CURSOR_BYTES);
    }
    return !s->more || reply->cursor.data != NULL;
}

static void take_all(struct machine *m, struct queue *q, const struct op_reclaim *op,
                     struct op_count_reply *reply)
{
    struct search s = search_of(op);
    struct slot slot;

    for (; next_held(m, q, op->consumer, reply->count, &s, &slot); pass(&s)) {
        reply->count += take(m, q, s.id, &slot);
    }
    if (!tell_more(&s, &m->arena, reply)) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
}

bool reclaim_step_is_idle(struct machine *m, const struct op_reclaim *op,
                          struct arena *arena, struct op_count_reply *reply)
{
    struct search s = search_of(op);
    struct slot slot;

    return !op->has_id &&
           !next_held(m, queue_find(&m->queues, op->queue), op->consumer, 0, &s,
                      &slot) &&
           tell_more(&s, arena, reply);
}

void apply_reclaim(struct machine *m, const struct apply *a)
{
    const struct op_reclaim *op = &a->request->reclaim;
    struct op_reply *reply = a->reply;
    struct queue *q;

    if (check_reclaim(m, op, &reply->error) != HF_OK) {
        return;
    }
    q = queue_find(&m->queues, op->queue);
    if (op->has_id) {
        (void)take_one(m, q, op->id, &reply->count.count, &reply->error);
    } else {
        take_all(m, q, op, &reply->count);
    }
    m->chain = machine_mix(m->chain, reply->count.count);
}
