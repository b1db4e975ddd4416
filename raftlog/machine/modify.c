/* modify.c: schedule control: cancel, reschedule, fire now, set the priority.
 *
 * What may be done to a message, by where it stands:
 *
 *                     cancel             reschedule, fire now   set priority
 *   SCHEDULED         removed            moved                  moved
 *   READY, new        include_ready      refused                moved
 *   READY, returned   include_returned*  refused                moved
 *   PARKED            include_ready      refused                refused
 *   LEASED            revoke             InFlight               InFlight
 *
 * * or revoke, from level 7 on: a cancel of a running job also covers one between two attempts.
 *   From level 11 on, include_ready is enough too.
 *
 * Take leases a message to the caller, from every place but LEASED; one of a group only if
 * it is the group's next (level 4).
 *
 * A key may stand for several messages: LIMIT_BATCH of them are looked at per command,
 * in the order of their ids; the cursor tells where to go on. The response counts those that
 * were left, and says why. It is an error only if the last command changes none, and from
 * level 7 on no earlier one did. The cursor is the u64 id of the last message that was
 * visited, followed from level 7 on by one byte if a message has been changed so far.
 *
 * A message that is new moves to the position of its new time, and its ttl goes with
 * it; one that has been delivered keeps its ttl, and lease/requeue.h decides its position.
 */
#include "raftlog/machine/modify.h"

#include "raftlog/machine/apply.h"
#include "proto/bytes.h"
#include "raftlog/machine/bundle/bundle.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/history/ending.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/cancel_attempt.h"
#include "raftlog/machine/delivery.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/rules/undecided.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/lease/rate.h"
#include "raftlog/machine/lease/suspect.h"
#include "raftlog/machine/routing/publisher.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/lease/requeue.h"

#include <stdio.h>

#define CURSOR_BYTES         8U
#define CURSOR_CHANGED_BYTES 9U

bool modify_cursor_is_valid(const struct machine *m, struct slice cursor)
{
    return cursor.data == NULL || cursor.len == CURSOR_BYTES ||
           (cursor.len == CURSOR_CHANGED_BYTES && m->level >= 7);
}

uint64_t modify_cursor_id(struct slice cursor)
{
    return cursor.len == CURSOR_BYTES || cursor.len == CURSOR_CHANGED_BYTES
               ? bytes_get_u64(cursor.data)
               : 0;
}

int check_modify(struct machine *m, const struct op_modify *op, struct op_error *error)
{
    if (queue_find(&m->queues, op->queue) == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->kind < MODIFY_CANCEL || op->kind > MODIFY_TAKE) {
        return refuse_bounds(&m->arena, error, HF_E_INVALID_ARGUMENT, "kind",
                             MODIFY_CANCEL, MODIFY_TAKE);
    }
    if (!modify_cursor_is_valid(m, op->cursor)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                      "the cursor is not valid for this request");
    }
    return HF_OK;
}

/* ---- what is asked for, and of what ---- */

/* Why messages of a key were left. The numbers are bits of a stored result (cancel_attempt.h). */
enum left_reason {
    LEFT_STATE = 0,
    LEFT_LEASED = 1,
    LEFT_RETURNED = 2,
    LEFT_READY = 3,
    LEFT_VERSION = 4,
    LEFT_REASONS = 5
};

struct change {
    struct machine *m;
    struct queue *q;
    const struct op_modify *op;
    struct slice actor;
    int64_t due_ms; /* RESCHEDULE, FIRE_NOW, TAKE */
    enum left_reason reason; /* why the message at hand is refused */
};

static const char *element_of(const struct op_modify *op)
{
    return op->has_id ? "id" : "key";
}

static int refuse_state(struct change *c, enum message_state state, const char *why,
                        struct op_error *error)
{
    error->state = state;
    return refuse(&c->m->arena, error, HF_E_INVALID_ARGUMENT, element_of(c->op), "%s",
                  why);
}

static int may_cancel(struct change *c, const struct lookup *found,
                      struct op_error *error)
{
    enum message_state state = found->place.state;

    if (state == MESSAGE_LEASED && c->op->revoke && !found->exact) {
        error->state = state;
        return refuse(&c->m->arena, error, HF_E_IN_FLIGHT, element_of(c->op),
                      "a consumer holds the message, and it is not among the %u "
                      "leases that end first: it cannot be revoked by its id; send "
                      "messages with a key, and revoke by key",
                      STEP(LOOKUP_LEASES));
    }
    if (state == MESSAGE_READY && found->slot.first_received_ms != 0) {
        if (c->op->include_returned || (c->op->revoke && c->m->level >= 7) ||
            (c->op->include_ready && c->m->level >= LEVEL_STANDINGS)) {
            return HF_OK;
        }
        c->reason = LEFT_RETURNED;
        return refuse_state(c, state,
                            "the message is READY again after a delivery: a consumer "
                            "may have acted on it, so it is cancelled only with revoke "
                            "(--revoke)",
                            error);
    }
    if (state == MESSAGE_READY && !c->op->include_ready) {
        c->reason = LEFT_READY;
        return refuse_state(c, state,
                            "the message is already READY: cancel it with "
                            "include_ready (--include-ready)",
                            error);
    }
    if (state == MESSAGE_PARKED && !c->op->include_ready) {
        c->reason = LEFT_READY;
        return refuse_state(c, state,
                            "the message is PARKED: remove it with include_ready "
                            "(--include-ready)",
                            error);
    }
    return HF_OK;
}

/* Taking it breaks no order that the queue promises. */
static bool has_its_turn(struct change *c, uint64_t id, const struct lookup *found)
{
    if (c->q->config.value[QUEUE_single_active_consumer] != 0) {
        return false;
    }
    if ((found->slot.flags & SLOT_GROUPED) == 0) {
        return true;
    }
    return c->m->level >= 4 &&
           (found->place.state == MESSAGE_READY
                ? group_allows(c->m, c->q, id)
                : group_admits(c->m, c->q, id, &found->slot, found->place.state));
}

/* Taking a message is a delivery. The status is not RateLimited, which clients would repeat
 * through the log until their timeout. */
static int check_rates(struct change *c, uint64_t id, const struct lookup *found,
                       struct op_error *error)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    if (rate_room(c->m, c->q) == 0) {
        return refuse_state(c, found->place.state,
                            "the queue is at its rate limit: try again later", error);
    }
    if ((found->slot.flags & SLOT_GROUPED) != 0 && group_name_of(c->m, id, copy, &name) &&
        group_rate_room(c->m, c->q, name) == 0) {
        return refuse_state(c, found->place.state,
                            group_rate_paused_until(c->m, c->q, name) != 0
                                ? "the message's group is paused: resume it, or try again later"
                                : "the message's group is at its group_rate limit: try "
                                  "again later", error);
    }
    return HF_OK;
}

static int may_change(struct change *c, uint64_t id, const struct lookup *found,
                      struct op_error *error)
{
    enum message_state state = found->place.state;
    uint64_t version = (uint64_t)found->slot.version + VERSION_FIRST;
    int rc = HF_OK;

    if (state == MESSAGE_LEASED && (c->op->kind != MODIFY_CANCEL || !c->op->revoke)) {
        c->reason = c->op->kind == MODIFY_CANCEL ? LEFT_LEASED : LEFT_STATE;
        error->state = state;
        return refuse(
            &c->m->arena, error, HF_E_IN_FLIGHT, element_of(c->op),
            c->op->kind == MODIFY_CANCEL
                ? "a consumer holds the message: it is too late to cancel it, except "
                  "with revoke (--revoke)"
                : "a consumer holds the message: it is too late to change it");
    }
    if (c->op->kind == MODIFY_CANCEL) {
        rc = may_cancel(c, found, error);
    } else if (c->op->kind == MODIFY_TAKE) {
        if (!has_its_turn(c, id, found)) {
            rc = refuse_state(c, state,
                              "its group or single_active_consumer guarantees an "
                              "order: receive the message in that order",
                              error);
        } else {
            rc = check_rates(c, id, found, error);
        }
        if (rc == HF_OK && state == MESSAGE_PARKED && once_is_taken(c->m, c->q, id)) {
            error->state = state;
            rc = once_refuse_taken(c->m, error);
        }
    } else if (state == MESSAGE_PARKED ||
               (state == MESSAGE_READY && c->op->kind != MODIFY_SET_PRIORITY)) {
        rc = refuse_state(c, state,
                          state == MESSAGE_PARKED
                              ? "the message is parked: run 'holdfast failed retry' first"
                              : "the message is already READY: it is no longer "
                                "scheduled",
                          error);
    }
    if (rc == HF_OK && c->op->if_version != 0 && c->op->if_version != version) {
        c->reason = LEFT_VERSION;
        error->state = state;
        rc = refuse(&c->m->arena, error, HF_E_VERSION_MISMATCH, "if_version",
                    "the message has version %llu: read it again before you change it",
                    (unsigned long long)version);
    }
    return rc;
}

/* ---- doing it ---- */

/* The ttl counts from when the message is ready first, which has moved by so much. */
static void move_ttl(struct change *c, uint64_t id, struct slot *slot, int64_t by_ms)
{
    static const uint8_t nothing[1];
    struct slice value;

    if (slot->expires_ms == 0 || by_ms == 0) {
        return;
    }
    if (due_find(c->m, c->q->number, LANE_EXPIRE, slot->expires_ms, id, &value)) {
        store_drop(c->m->store, TREE_DUE);
    }
    if (c->m->level >= LEVEL_UNDECIDED_EXPIRES && /* alike at level 7: no ttl is 0 */
        slot->expires_ms == slot->position_ms) {
        slot->expires_ms = 0; /* Its sender has confirmed it: see undecided.h. */
        return;
    }
    slot->expires_ms += by_ms;
    due_put(c->m, c->q, LANE_EXPIRE, slot->expires_ms, id, slice_of(nothing, 1));
}

/* False: it was over its time, and is removed. */
static bool move(struct change *c, uint64_t id, struct lookup *found)
{
    struct slot *slot = &found->slot;
    struct place place = {.state = MESSAGE_READY};

    place_drop(c->m, c->q, found->place.state);
    counter_renew(c->m, &slot->version);
    if (c->op->kind == MODIFY_SET_PRIORITY) {
        slot->priority = c->op->priority;
        place = found->place;
    } else if (found->place.state == MESSAGE_SCHEDULED) {
        if (!standing_is_between_attempts(slot)) {
            move_ttl(c, id, slot, c->due_ms - slot->position_ms);
            slot->position_ms = c->due_ms;
        }
        if (c->due_ms > c->m->now_ms || (c->q->flags & QUEUE_TIMERS) != 0) {
            place.state = MESSAGE_SCHEDULED;
            place.due_ms = c->due_ms;
        } else {
            requeue_end_wait(c->m, c->q, slot, c->m->now_ms);
        }
    }
    if (place.state == MESSAGE_READY && place_is_expired(c->m, c->q, slot)) {
        (void)place_expire(c->m, c->q, id, slot);
        return false;
    }
    if (c->op->kind == MODIFY_TAKE) {
        slot->flags &= (uint16_t)~SLOT_INDEPENDENT;
        suspect_on_lease(slot, false);
        place.state = MESSAGE_LEASED;
        place.due_ms =
            lease_claim(c->m, c->q, id, slot, c->actor, c->op->lease.value, 0);
    } else {
        place_put(c->m, c->q, id, slot, place);
    }
    found->place = place;
    return true;
}

static void remove_message(struct change *c, uint64_t id, const struct lookup *found)
{
    const struct ending cancelled = {.kind = ENDING_CANCELLED,
                                     .was_running = found->place.state == MESSAGE_LEASED};

    place_drop(c->m, c->q, found->place.state);
    (void)ending_remove(c->m, c->q, id, &found->slot, &cancelled);
}

/* It was over its time: gone, dead-lettered, or set aside for want of room there. */
static int refuse_expired(struct change *c, struct message_id id,
                          struct op_error *error)
{
    struct lookup found;
    int rc = lookup_message(c->m, c->q, id, &c->m->arena, &found, error);

    return rc != HF_OK
               ? rc
               : refuse_state(c, found.place.state,
                              "the message had expired, and was removed from the "
                              "queue", error);
}

static bool has_wanted_tag(struct change *c, uint64_t id)
{
    const struct slot any = {.flags = SLOT_TAGGED}; /* A lookup may not have read the slot. */

    return tags_match(c->m, id, &any, c->op->tag);
}

/* One message. The first that is changed is the one that the answer shows. */
static int change_one(struct change *c, struct message_id id,
                      struct op_modify_reply *out, struct op_error *error)
{
    struct message message;
    struct lookup found;
    enum message_state before;
    int rc;

    (void)run_return_by_id(c->m, c->q, id.low);
    rc = lookup_message(c->m, c->q, id, &c->m->arena, &found, error);
    if (rc == HF_OK && !publisher_admits(c->m, c->op->publisher, id.low)) {
        return publisher_refuse(c->m, error);
    }
    if (rc == HF_OK && !has_wanted_tag(c, id.low)) {
        return HF_E_MESSAGE_NOT_FOUND; /* Only change_keyed gets this, and leaves it out. */
    }
    if (rc == HF_OK && c->op->revoke && !found.exact) {
        lookup_lease(c->m, c->q, id.low, &found);
    }
    if (rc == HF_OK) {
        rc = may_change(c, id.low, &found, error);
    }
    if (rc != HF_OK) {
        return rc;
    }
    before = found.place.state;
    if (message_peek(c->m->store, id.low, &message)) {
        id = machine_message_id(c->m, message.sent_ms, id.low);
    }
    if (c->op->kind == MODIFY_CANCEL) {
        remove_message(c, id.low, &found);
        found.place = (struct place){.state = MESSAGE_DELETED};
    } else if (!move(c, id.low, &found)) {
        return refuse_expired(c, id, error);
    }
    c->m->chain = machine_mix(c->m->chain, id.low);
    if (c->op->kind == MODIFY_TAKE && before == MESSAGE_PARKED) {
        once_take(c->m, c->q, id.low);
    }
    if (c->op->kind == MODIFY_TAKE) {
        out->receipt = slice_of(delivery_receipt(c->m, c->q, id.low, found.slot.epoch,
                                                 found.place.due_ms, &c->m->arena),
                                RECEIPT_BYTES);
        if (out->receipt.data == NULL) {
            store_fail(c->m->store, HF_E_MEMORY_LOW);
        }
    }
    if (out->count++ == 0) {
        out->id = id;
        out->state_before = before;
        out->state = found.place.state;
        if (found.place.state != MESSAGE_DELETED) {
            out->due_ms = found.place.state == MESSAGE_SCHEDULED
                              ? found.place.due_ms
                              : found.slot.position_ms;
            out->version = (uint64_t)found.slot.version + VERSION_FIRST;
        }
    }
    return HF_OK;
}

static struct slice explain_left(struct machine *m, uint8_t reasons)
{
    static const char *const texts[LEFT_REASONS] = {
        [LEFT_STATE] = "this change is not possible for a message in that state",
        [LEFT_LEASED] = "a message that a consumer holds needs revoke (--revoke)",
        [LEFT_RETURNED] = "a message that is ready again after a delivery needs revoke "
                          "(--revoke)",
        [LEFT_READY] = "a ready or parked message needs include_ready (--include-ready)",
        [LEFT_VERSION] = "a message has another version than if_version",
    };
    char text[384];
    size_t len = 0;
    struct slice copy;

    for (unsigned i = 0; i < LEFT_REASONS; i++) {
        if ((reasons & 1U << i) != 0) {
            len += (size_t)snprintf(text + len, sizeof text - len, "%s%s",
                                    len > 0 ? "; " : "", texts[i]);
        }
    }
    copy = slice_of(arena_copy(&m->arena, text, len), len);
    if (copy.data == NULL) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
    return copy;
}

static bool has_changed_any(const struct change *c, const struct op_modify_reply *out)
{
    return out->count > 0 || c->op->cursor.len == CURSOR_CHANGED_BYTES;
}

static struct slice cursor_after(struct change *c, uint64_t id,
                                 const struct op_modify_reply *out)
{
    const size_t len =
        c->m->level >= 7 && has_changed_any(c, out) ? CURSOR_CHANGED_BYTES : CURSOR_BYTES;
    uint8_t *at = apply_array(c->m, len, 1);

    if (at == NULL) {
        return (struct slice){0};
    }
    memset(at, 1, len);
    bytes_put_u64(at, id);
    return slice_of(at, len);
}

/* The first refusal counts when nothing comes of it. */
static int change_keyed(struct change *c, struct modify_result *result,
                        struct op_error *error)
{
    const struct op_modify *op = c->op;
    struct op_modify_reply *out = result->reply;
    uint64_t id = modify_cursor_id(op->cursor);
    uint32_t seen = 0;
    int first = HF_OK;

    while (keys_next(c->m, c->q->number, op->key, &id)) {
        struct op_error one = {0};
        int rc;

        if (STEP_REACHED(MODIFY_KEYED, seen++)) {
            out->more = true;
            result->last_id = id - 1; /* this one is looked at next time */
            break;
        }
        c->reason = LEFT_STATE;
        rc = change_one(c, (struct message_id){0, id}, out, &one);
        if (rc == HF_OK || rc == HF_E_MESSAGE_NOT_FOUND) {
            continue;
        }
        out->skipped++;
        result->reasons |= (uint8_t)(1U << c->reason);
        if (first == HF_OK) {
            first = rc;
            *error = one;
        }
    }
    if (has_changed_any(c, out) || out->more) { /* those of the next command may be changed */
        *error = (struct op_error){0};
        return HF_OK;
    }
    if (first == HF_OK) {
        char shown[65];

        refuse_printable(op->key, shown);
        first = refuse(&c->m->arena, error, HF_E_MESSAGE_NOT_FOUND, "key",
                       "no message in this %s has the key %s%s", queue_noun(c->q), shown,
                       op->tag.data != NULL ? " and this tag" : "");
    }
    return first;
}

/* A bundle stands for its final job, which has its name as a key. Cancelling only the parts with
 * that key would start the final job. A cancel without include_ready is meant for timers. */
static void cancel_bundle(struct change *c, struct op_modify_reply *out)
{
    const struct op_modify *op = c->op;
    struct bundle b;

    if (c->m->level < LEVEL_SAFE_BUNDLES || op->kind != MODIFY_CANCEL || !op->include_ready ||
        op->if_version != 0 || op->tag.data != NULL ||
        !(op->has_id ? op->id.high != 0 && bundle_find_by_id(c->m, c->q, op->id, &b)
                     : bundle_find(c->m, c->q, op->key, &b)) ||
        b.state == BUNDLE_FINISHED ||
        (b.state == BUNDLE_CANCELLED && (b.is_cancelling || b.pending + b.dead == 0))) {
        return;
    }
    bundle_cancel(c->m, &b);
    out->count = 1;
    out->id = machine_message_id(c->m, b.opened_ms, b.number);
    out->state_before = MESSAGE_SCHEDULED;
    out->state = MESSAGE_DELETED;
}

/* When it is to become READY: the bounds of a send hold. */
static int decide_due(struct change *c, struct op_error *error)
{
    struct op_send_entry when = {.delay = c->op->delay,
                                 .deliver_at = c->op->deliver_at};

    c->due_ms = c->m->now_ms;
    return c->op->kind == MODIFY_RESCHEDULE
               ? send_decide_due(c->m, c->q, &when, &c->due_ms, error)
               : HF_OK;
}

int modify_do(struct machine *m, struct queue *q, const struct op_modify *op,
              struct slice actor, struct op_modify_reply *out, struct op_error *error)
{
    BLAME(m, q->number);
    struct change c = {.m = m, .q = q, .op = op, .actor = actor};
    const bool recorded = op->kind == MODIFY_CANCEL && op->attempt.data != NULL;
    struct modify_result result = {.reply = out};
    int rc = decide_due(&c, error);

    memset(out, 0, sizeof *out);
    if (rc == HF_OK && !(recorded && cancel_attempt_find(m, q, op, &result))) {
        cancel_bundle(&c, out);
        if (!op->has_id) {
            rc = change_keyed(&c, &result, error);
        } else if (out->count == 0) {
            rc = change_one(&c, op->id, out, error);
        }
        if (recorded && rc == HF_OK) {
            cancel_attempt_put(m, q, op, &result);
        } else if (recorded) {
            error->attempt_window_ms = cancel_attempt_window_ms(m);
        }
    }
    if (out->more) {
        out->cursor = cursor_after(&c, result.last_id, out);
    }
    if (rc == HF_OK && result.reasons != 0) {
        out->explanation = explain_left(m, result.reasons);
    }
    return rc;
}

void apply_modify(struct machine *m, const struct apply *a)
{
    const struct op_modify *op = &a->request->modify;
    int rc = check_modify(m, op, &a->reply->error);

    if (rc != HF_OK) {
        return;
    }
    rc = modify_do(m, queue_find(&m->queues, op->queue), op, a->command->actor,
                   &a->reply->modify, &a->reply->error);
    m->chain = machine_mix(m->chain, (uint64_t)-rc);
}
