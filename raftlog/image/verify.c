/* verify.c: read the whole state and hold it against the invariants I1 to I5. For
 * tests, and for a node that is asked to check itself; memory grows with the number of
 * messages. */
#include "proto/pack.h"
#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/routing/history_filter.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/admission/session_share.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/oldest.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/removal.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/push/target.h"
#include "raftlog/machine/schedule/recur.h"
#include "raftlog/machine/lease/redrive.h"
#include "raftlog/image/shape.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/access/sign_in.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/routing/publisher.h"
#include "raftlog/machine/frozen/owner.h"
#include "raftlog/machine/history/history_check.h"
#include "raftlog/machine/bundle/bundle_check.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/lease/requeue.h"
#include "raftlog/machine/lease/returned.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* What was seen of one message. */
struct seen {
    uint64_t id; /* 0 = empty */
    uint32_t places;
    bool cut;
    bool has_tenant;
    uint16_t slot_flags;
    int64_t expires_ms;
    bool moved;
    bool away;      /* it stands in another queue than it was sent to */
    uint32_t queue; /* where it stands */
    int64_t position_ms;
    int64_t requeued_ms; /* Its first position, if it is ready and has one. */
    uint32_t priority;
    uint32_t letters; /* moves that are remembered */
    bool holder;
    bool copy;
    bool original;       /* stands in no queue */
    bool grouped;
    bool tagged;
    bool has_publisher;
    uint32_t references; /* copies of it */
    uint32_t shared;     /* as stored */
    uint32_t keys;    /* in its record */
    uint32_t indexed; /* that lead to it */
};

/* What was counted of one queue. */
struct tally {
    uint32_t number;
    uint64_t ready, leased, scheduled, parked, bytes;
    int64_t earliest_ms[LANES];
    int64_t oldest_ms; /* of ready and parked */
    int64_t leased_ms; /* when the oldest lease was given */
    struct group grouped; /* its counts: what the messages say */
    struct group groups;  /* and what the records of groups say */
    uint64_t heads, group_count;
    uint64_t ranked, aged; /* messages that belong in `age`, and its records */
    uint64_t acked, acked_bytes;
    uint64_t side_bytes;
    uint64_t retrying; /* records of the current floor */
    uint64_t postponed;
    struct queue_amount awaiting_deletion;
};

struct verify {
    struct machine *m;
    struct store_view *view;
    bool any_frozen; /* Then the copies of an original cannot all be counted. */
    enum store_tree tree; /* whose shapes are looked at */
    char *why;
    size_t size;
    struct seen *messages;
    uint64_t slots; /* a power of two */
    uint64_t message_count;
    struct tally *tallies; /* one per queue, in the table's order */
    uint64_t names;
    uint64_t pauses;
    uint64_t sessions;
    uint64_t consumers;
    uint64_t published_ready, checks; /* prepared messages that belong in `checks`; its records */
    uint64_t acked, acked_at;      /* two counts of one */
    uint64_t tagged_first, tagged; /* two counts of one */
    uint64_t users, tokens, token_hashes, grants; /* as they are stored */
    uint64_t user_tokens, user_grants;            /* as their users count them */
    uint64_t subscriptions, subscribers, topic_subscriptions; /* three counts of one */
};

static int wrong(struct verify *v, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static int wrong(struct verify *v, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(v->why, v->size, format, args);
    va_end(args);
    return HF_E_CORRUPT;
}

static struct seen *find_seen(struct verify *v, uint64_t id)
{
    uint64_t at = machine_mix(0, id) & (v->slots - 1);

    while (v->messages[at].id != 0 && v->messages[at].id != id) {
        at = (at + 1) & (v->slots - 1);
    }
    return &v->messages[at];
}

/* What comes after it trusts the shape of each record. */
static int see_shape(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    if (!shape_is_sound(v->tree, key, value)) {
        return wrong(v, "a record of the tree %s is damaged", store_tree_name(v->tree));
    }
    v->message_count += v->tree == TREE_MSG;
    return HF_OK;
}

/* Different keys in a message. */
static uint32_t count_keys(struct slice keys)
{
    struct slice seen[LIMIT_KEYS];
    struct pack_reader r;
    uint32_t total = 0;
    uint32_t count = 0;

    pack_reader_init(&r, keys);
    if (keys.data == NULL || pack_read_array(&r, &total) != HF_OK) {
        return 0;
    }
    for (uint32_t i = 0; i < total && count < LIMIT_KEYS; i++) {
        uint32_t k = 0;

        if (pack_read_bytes(&r, &seen[count]) != HF_OK) {
            return count;
        }
        while (k < count && !slice_equal(seen[k], seen[count])) {
            k++;
        }
        count += k == count;
    }
    return count;
}

static int see_message(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    uint64_t id = bytes_get_u64(key.data);
    struct seen *seen = find_seen(v, id);
    struct message message;
    int rc;

    (void)value;
    arena_reset(&v->m->check_arena);
    rc = message_read(v->m->store, id, &v->m->check_arena, &message);
    if (rc != HF_OK) {
        return wrong(v, "message %llu cannot be read: %s", (unsigned long long)id,
                     status_name(rc));
    }
    if (id >= v->m->next_id) {
        return wrong(v, "message %llu is not below the next id",
                     (unsigned long long)id);
    }
    if (message.cut && message.original == 0 &&
        removal_covers_part(v->m, id, message_parts(&message) - 1)) {
        return wrong(v, "a part of message %llu is about to be deleted",
                     (unsigned long long)id);
    }
    seen->id = id;
    seen->cut = message.cut;
    seen->copy = message.original != 0;
    seen->grouped = message.grouped;
    seen->tagged = message.field[FIELD_TAG].data != NULL && !message.is_original;
    seen->has_publisher = message.field[FIELD_PUBLISHER].data != NULL;
    seen->has_tenant = message.field[FIELD_TENANT].data != NULL;
    seen->original = message.is_original;
    if (seen->copy) {
        struct seen *original = find_seen(v, message.original);

        if (original->id == 0 || !original->original) {
            return wrong(v, "message %llu is a copy of %llu, which does not exist",
                         (unsigned long long)id, (unsigned long long)message.original);
        }
        original->references++;
    }
    seen->keys = message.is_original ? 0 : count_keys(message.field[FIELD_KEYS]);
    return HF_OK;
}

static struct tally *tally_of(struct verify *v, uint32_t number, const struct queue **q)
{
    *q = queue_find_number(&v->m->queues, number);
    return *q != NULL ? &v->tallies[(*q)->position] : NULL;
}

/* An entry of `ready`, `parked` or a lane with slots. */
static int see_place(struct verify *v, uint32_t number, uint64_t id, struct slice value,
                     enum message_state state, uint32_t priority, int64_t at_ms)
{
    const struct queue *q;
    struct tally *t = tally_of(v, number, &q);
    struct seen *seen = find_seen(v, id);
    bool must_be_moved;
    struct slot slot;

    if (t == NULL) {
        return wrong(v, "message %llu is in queue %u, which does not exist",
                     (unsigned long long)id, number);
    }
    if (slot_decode(value, &slot) != HF_OK) {
        return wrong(v, "the slot of message %llu is damaged", (unsigned long long)id);
    }
    if (seen->id == 0) {
        return wrong(v, "message %llu is in state %d without a record",
                     (unsigned long long)id, (int)state);
    }
    if (seen->places++ != 0) {
        return wrong(v, "message %llu is in two places", (unsigned long long)id);
    }
    if (!bundle_check_part(v->m, id, &slot)) {
        return wrong(v, "the bundle of message %llu does not count it as its slot says",
                     (unsigned long long)id);
    }
    if (((slot.flags & SLOT_COPY) != 0) != seen->copy) {
        return wrong(v, "slot and record of message %llu differ in SLOT_COPY",
                     (unsigned long long)id);
    }
    if (((slot.flags & SLOT_TAGGED) != 0) != seen->tagged) {
        return wrong(v, "slot and record of message %llu differ in SLOT_TAGGED",
                     (unsigned long long)id);
    }
    v->published_ready +=
        state == MESSAGE_READY && seen->has_publisher && (q->flags & QUEUE_PREPARED) != 0;
    if (v->m->level >= 6) { /* I14 */
        seen->grouped = (slot.flags & SLOT_GROUPED) != 0;
    }
    v->tagged_first += state == MESSAGE_READY && seen->tagged &&
                       !slot_is_in_group(slot.flags, state);
    if (((slot.flags & SLOT_TENANT) != 0) != seen->has_tenant) {
        return wrong(v, "slot and record of message %llu differ in SLOT_TENANT",
                     (unsigned long long)id);
    }
    if (((slot.flags & SLOT_GROUPED) != 0) != seen->grouped) {
        return wrong(v, "slot and record of message %llu differ in SLOT_GROUPED",
                     (unsigned long long)id);
    }
    if (((slot.flags & SLOT_CUT) != 0) != seen->cut) {
        return wrong(v, "slot and record of message %llu differ in SLOT_CUT",
                     (unsigned long long)id);
    }
    if ((state == MESSAGE_READY &&
         (slot.priority != priority || slot.position_ms != at_ms)) ||
        (state == MESSAGE_PARKED && slot.position_ms != at_ms)) {
        return wrong(v, "slot and key of message %llu differ", (unsigned long long)id);
    }
    if (slot.arrival != 0 && ((slot.flags & SLOT_MOVED) == 0 || slot.arrival <= id ||
                              slot.arrival >= v->m->next_id)) {
        return wrong(v, "message %llu was moved, but has no move record",
                     (unsigned long long)id);
    }
    must_be_moved = slot.arrival != 0 || slot.version != 0 || slot.first_position_ms != 0 ||
                    (state == MESSAGE_SCHEDULED && slot.position_ms != at_ms) ||
                    (state == MESSAGE_LEASED && ((slot.flags & SLOT_KEYED) != 0 || queue_is_holding(q) ||
                                                 slot.part != PART_NONE));
    if (((slot.flags & SLOT_MOVED) != 0) != must_be_moved &&
        (must_be_moved || state != MESSAGE_LEASED)) {
        return wrong(v, "message %llu in state %d %s a record of its place",
                     (unsigned long long)id, (int)state,
                     must_be_moved ? "needs" : "needs no");
    }
    if (((slot.flags & SLOT_KEYED) != 0) != (seen->keys != 0)) {
        return wrong(v, "message %llu has %u keys, its slot says otherwise",
                     (unsigned long long)id, seen->keys);
    }
    seen->slot_flags = slot.flags;
    seen->expires_ms = slot.expires_ms;
    seen->away = slot.arrival != 0;
    seen->queue = number;
    seen->position_ms = slot.position_ms;
    seen->requeued_ms = state == MESSAGE_READY ? slot.first_position_ms : 0;
    seen->priority = slot.priority;
    if (place_is_purged(q, id, &slot)) {
        if ((q->flags & QUEUE_SWEEPING) == 0) {
            return wrong(v, "message %llu is purged, but no sweep is pending",
                         (unsigned long long)id);
        }
        return HF_OK;
    }
    if (seen->requeued_ms != 0 &&
        !store_get(v->m->store, TREE_AGE,
                   requeue_key((uint8_t[AGE_KEY_BYTES]){0}, number, seen->requeued_ms, id),
                   &(struct slice){0})) {
        return wrong(v, "message %llu is not found by its first position", (unsigned long long)id);
    }
    t->ready += state == MESSAGE_READY;
    t->leased += state == MESSAGE_LEASED;
    t->scheduled += state == MESSAGE_SCHEDULED;
    t->postponed += state == MESSAGE_SCHEDULED && standing_counts_as_postponed(&slot);
    t->parked += state == MESSAGE_PARKED;
    t->bytes += slot.bytes;
    if (slot_awaits_deletion(&slot)) {
        t->awaiting_deletion.messages++;
        t->awaiting_deletion.bytes += slot.bytes;
    }
    t->side_bytes += charge_of_slot(&slot);
    if (slot_is_in_group(slot.flags, state)) {
        t->grouped.ready += state == MESSAGE_READY;
        t->grouped.leased += state == MESSAGE_LEASED;
        t->grouped.waiting +=
            state == MESSAGE_SCHEDULED && standing_rules(v->m->level, state, &slot).blocks_group;
        t->grouped.parked += state == MESSAGE_PARKED;
        t->grouped.set_aside += standing_of(v->m->level, state, &slot) == STANDING_SET_ASIDE;
    }
    if (state == MESSAGE_LEASED && slot.since_ms < t->leased_ms) {
        t->leased_ms = slot.since_ms;
    }
    t->ranked += state == MESSAGE_READY && !slot_is_in_group(slot.flags, state) &&
                 age_covers(v->m, slot.priority);
    if (((state == MESSAGE_READY &&
          (slot.priority < STEP(RANKS_SEARCHED) || age_is_complete(q))) ||
         state == MESSAGE_PARKED) &&
        slot_first_position_ms(&slot) < t->oldest_ms) {
        t->oldest_ms = slot_first_position_ms(&slot);
    }
    return HF_OK;
}

/* Whether the index of returned.h has all records that it must have for this entry of `ready`. */
static bool has_returned_records(struct verify *v, struct slice key, struct slice value)
{
    const struct queue *q =
        queue_find_number(&v->m->queues, bytes_get_u32(key.data) & ~GROUPED_BIT);
    uint8_t at[RETURNED_KEY_MAX];
    struct slice floor;
    struct slot slot;

    if (q == NULL || (q->flags & QUEUE_RETURNED_INDEXED) == 0 ||
        slot_decode(value, &slot) != HF_OK ||
        place_is_purged(q, bytes_get_u64(key.data + key.len - 8), &slot)) {
        return true;
    }
    for (int i = 0; i < RETURNED_KINDS; i++) {
        const enum returned_kind kind = (enum returned_kind)i;

        if (returned_is_of_kind(v->m, &slot, kind) &&
            (!store_get(v->m->store, TREE_RETRYING, returned_key(at, kind, key), &floor) ||
             bytes_get_u64(floor.data) != q->floor_id)) {
            return false;
        }
    }
    return true;
}

static int see_returned(struct verify *v, struct slice key)
{
    uint8_t at[GROUPED_KEY_BYTES];
    struct slice entry;
    struct slot slot;

    return store_get(v->m->store, TREE_READY, returned_ready_key(at, key), &entry) &&
                   slot_decode(entry, &slot) == HF_OK &&
                   returned_is_of_kind(v->m, &slot, returned_kind_of(key))
               ? HF_OK
               : wrong(v, "message %llu is listed as ready again, but is not",
                       (unsigned long long)bytes_get_u64(key.data + key.len - 8));
}

static int see_ready(void *ctx, struct slice key, struct slice value)
{
    if (!has_returned_records(ctx, key, value)) {
        return wrong(ctx, "message %llu is ready again, but is not listed so",
                     (unsigned long long)bytes_get_u64(key.data + key.len - 8));
    }
    if (key.len == GROUPED_KEY_BYTES && value.len >= 8) {
        return see_place(ctx, bytes_get_u32(key.data) & ~GROUPED_BIT,
                         bytes_get_u64(key.data + 20), value, MESSAGE_READY,
                         bytes_get_u32(value.data + 4), bytes_get_i64(key.data + 12));
    }
    return see_place(ctx, bytes_get_u32(key.data), bytes_get_u64(key.data + 16), value,
                     MESSAGE_READY, bytes_get_u32(key.data + 4),
                     bytes_get_i64(key.data + 8));
}

static int see_age(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    uint64_t id = bytes_get_u64(key.data + 12);
    uint32_t rank = bytes_get_u32(value.data);
    const struct queue *q;
    struct tally *t = tally_of(v, bytes_get_u32(key.data), &q);
    uint8_t at[READY_KEY_BYTES];
    struct slice entry;

    if ((bytes_get_u32(key.data) & GROUPED_BIT) != 0) {
        const struct seen *seen = find_seen(v, id);

        return seen->requeued_ms != 0 &&
                       slice_equal(key, requeue_key(at, seen->queue, seen->requeued_ms, id))
                   ? HF_OK
                   : wrong(v, "the first position of message %llu is left over",
                           (unsigned long long)id);
    }
    if (t == NULL || !age_covers(v->m, rank) ||
        !store_get(v->m->store, TREE_READY,
                   ready_key(at, q->number, rank, bytes_get_i64(key.data + 4), id),
                   &entry)) {
        return wrong(v, "the age of message %llu is left over", (unsigned long long)id);
    }
    t->aged++;
    return HF_OK;
}

static int see_retrying(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    uint64_t id = bytes_get_u64(key.data + 12);
    const struct queue *q;
    struct tally *t = tally_of(v, bytes_get_u32(key.data) & ~GROUPED_BIT, &q);
    uint8_t at[DUE_KEY_BYTES];
    struct slice entry;
    struct slot slot;

    if (t != NULL && (q->flags & QUEUE_SWEEPING) != 0 && bytes_get_u64(value.data) != q->floor_id) {
        return HF_OK;
    }
    if (returned_is_key(key)) {
        return see_returned(v, key);
    }
    if (t == NULL ||
        !store_get(v->m->store, TREE_DUE,
                   due_key(at, q->number, LANE_SCHEDULED, bytes_get_i64(key.data + 4), id),
                   &entry) ||
        slot_decode(entry, &slot) != HF_OK || !standing_is_between_attempts(&slot)) {
        return wrong(v, "message %llu is listed as a retry, but waits for none",
                     (unsigned long long)id);
    }
    t->retrying++;
    return HF_OK;
}

static int see_check(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    const uint8_t *end = key.data + key.len;
    uint64_t id = bytes_get_u64(end - 8);
    uint8_t at[READY_KEY_BYTES];

    v->checks += !publisher_is_checker_key(slice_of(key.data + 5, key.data[4]));
    return store_get(v->m->store, TREE_READY,
                     ready_key(at, bytes_get_u32(key.data), bytes_get_u32(end - 20),
                               bytes_get_i64(end - 16), id),
                     &value) &&
                   publisher_is_filed_under(v->m, slice_of(key.data + 5, key.data[4]), id)
               ? HF_OK
               : wrong(v, "the check of message %llu is left over", (unsigned long long)id);
}

static int see_parked(void *ctx, struct slice key, struct slice value)
{
    return see_place(ctx, bytes_get_u32(key.data), bytes_get_u64(key.data + 12), value,
                     MESSAGE_PARKED, 0, bytes_get_i64(key.data + 4));
}

static int see_due(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    uint32_t number = bytes_get_u32(key.data);
    uint8_t lane = key.data[4];
    int64_t due_ms = bytes_get_i64(key.data + 5);
    uint64_t id = bytes_get_u64(key.data + 13);
    const struct queue *q;
    struct tally *t = tally_of(v, number, &q);

    if (number == 0) {
        if (lane == LANE_EXPIRE && due_ms < v->m->consumer_due_ms) {
            return wrong(v, "a consumer session is due before the bound");
        }
        if (lane == LANE_CHORE && due_ms < v->m->session_due_ms) {
            return wrong(v, "a session chore is due before the bound");
        }
        return HF_OK;
    }
    if (t != NULL && due_ms < t->earliest_ms[lane]) {
        t->earliest_ms[lane] = due_ms;
    }
    if (lane == LANE_CHORE) {
        return HF_OK; /* of a grouped message; counted with its group */
    }
    if (lane == LANE_EXPIRE) {
        const struct seen *seen = find_seen(v, id);

        /* The record of a purged message may go before its ttl. */
        if (t == NULL || (seen->id == 0 && id >= q->floor_id)) {
            return wrong(v, "a ttl refers to message %llu, which does not exist",
                         (unsigned long long)id);
        }
        return HF_OK;
    }
    return see_place(v, number, id, value,
                     lane == LANE_LEASE ? MESSAGE_LEASED : MESSAGE_SCHEDULED, 0,
                     due_ms);
}

static int see_blob(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    const struct seen *seen = find_seen(v, bytes_get_u64(key.data));

    (void)value;
    return (seen->id != 0 && seen->cut) ||
                   removal_covers_part(v->m, bytes_get_u64(key.data), bytes_get_u16(key.data + 8))
               ? HF_OK
               : wrong(v, "a part of message %llu is left over",
                       (unsigned long long)bytes_get_u64(key.data));
}

static int see_moved(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct seen *seen = find_seen(v, bytes_get_u64(key.data));

    if (seen->id == 0) {
        return wrong(v, "a move record refers to message %llu, which does not exist",
                     (unsigned long long)bytes_get_u64(key.data));
    }
    seen->moved = true;
    if (bytes_get_u32(value.data + 4) != (seen->away ? seen->queue : 0) ||
        bytes_get_i64(value.data + 16) != seen->position_ms ||
        bytes_get_u32(value.data + 24) != seen->priority) {
        return wrong(v, "the move record of message %llu has a different place",
                     (unsigned long long)seen->id);
    }
    return HF_OK;
}

static int see_key(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    uint64_t id = bytes_get_u64(key.data + key.len - 8);
    struct seen *seen = find_seen(v, id);

    (void)value;
    if (seen->id == 0 || seen->places == 0 || seen->queue != bytes_get_u32(key.data)) {
        return wrong(v, "a key of queue %u refers to message %llu, which does not "
                        "exist",
                     bytes_get_u32(key.data), (unsigned long long)id);
    }
    seen->indexed++;
    return HF_OK;
}

static int see_dead(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct seen *seen = find_seen(v, bytes_get_u64(key.data));
    struct dead_letter letter;

    if (seen->id == 0 || dead_letter_decode(value, &letter) != HF_OK) {
        return wrong(v, "a dead-letter record of message %llu is left over or damaged",
                     (unsigned long long)bytes_get_u64(key.data));
    }
    seen->letters++;
    return HF_OK;
}

/* The message in `ready` or the head that a tag leads to is there, and has that tag. */
static int see_tagged(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    const uint8_t *end = key.data + key.len;
    uint32_t number = bytes_get_u32(key.data);
    uint64_t id = bytes_get_u64(end - 8);
    bool head = (number & GROUPED_BIT) != 0;
    const struct queue *q = queue_find_number(&v->m->queues, number & ~GROUPED_BIT);
    uint8_t at[READY_KEY_BYTES];
    uint8_t copy[LIMIT_TAG];
    struct slice entry;
    struct slice tag;

    if (head && q != NULL && (q->flags & QUEUE_SWEEPING) != 0 && value.len == 8 &&
        bytes_get_u64(value.data) != q->floor_id) {
        return HF_OK;
    }
    v->tagged++;
    (void)ready_key(at, number & ~GROUPED_BIT, bytes_get_u32(end - 20),
                    bytes_get_i64(end - 16), id);
    if (!store_get(v->m->store, head ? TREE_HEAD : TREE_READY, slice_of(at, sizeof at),
                   &entry)) {
        return wrong(v, "the tag of message %llu is left over", (unsigned long long)id);
    }
    if (message_field(v->m->store, id, FIELD_TAG, copy, sizeof copy, &tag) != HF_OK ||
        tag.data == NULL || !slice_equal(tag, slice_of(key.data + 5, key.data[4]))) {
        return wrong(v, "message %llu is indexed under a tag that it does not have",
                     (unsigned long long)id);
    }
    return HF_OK;
}

static int see_acked(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    uint64_t id = bytes_get_u64(key.data + 12);
    struct seen *seen = find_seen(v, id);
    const struct queue *q;
    struct tally *t = tally_of(v, bytes_get_u32(key.data), &q);
    uint8_t look[12];
    struct slice at;
    struct slot slot;

    if (t == NULL || seen->id == 0 || slot_decode(value, &slot) != HF_OK ||
        seen->places++ != 0) {
        return wrong(v, "acked message %llu has no record, or is also in another "
                        "state",
                     (unsigned long long)id);
    }
    memcpy(look, key.data, 4);
    memcpy(look + 4, key.data + 12, 8);
    if (!store_get(v->m->store, TREE_ACKED_AT, slice_of(look, sizeof look), &at) ||
        at.len != 8 || memcmp(at.data, key.data + 4, 8) != 0) {
        return wrong(v, "acked message %llu is not found by its id",
                     (unsigned long long)id);
    }
    v->acked++;
    seen->slot_flags = slot.flags;
    seen->keys = acked_keeps_keys(q, &slot) ? seen->keys : 0;
    seen->away = slot.arrival != 0;
    seen->queue = q->number;
    seen->position_ms = slot.position_ms;
    seen->priority = slot.priority;
    if (!place_is_purged(q, id, &slot)) {
        t->acked++;
        t->acked_bytes += slot.bytes;
        t->side_bytes += charge_of_slot(&slot);
    }
    return HF_OK;
}

static int see_history_filter(struct verify *v, struct slice key, struct slice value)
{
    const uint32_t number = bytes_get_u32(key.data) & ~GROUPED_BIT;
    const struct queue *q = queue_find_number(&v->m->queues, number);
    struct history_filter f;

    if (q == NULL || (q->flags & QUEUE_ROUTED) == 0 || !history_filter_decode(key, value, &f) ||
        find_seen(v, f.last_id)->id == 0 || find_seen(v, f.last_id)->queue != number) {
        return wrong(v, "a filter of queue %u does not end with a message of a history",
                     number);
    }
    return HF_OK;
}

static int see_acked_at(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    if ((bytes_get_u32(key.data) & GROUPED_BIT) != 0) {
        return see_history_filter(v, key, value);
    }
    v->acked_at++;
    return HF_OK;
}

/* How many entries of a tree begin with these 12 bytes. */
static uint32_t count_range(struct verify *v, enum store_tree tree,
                            const uint8_t prefix[12])
{
    struct slice key;
    struct slice value;
    uint32_t count = 0;
    bool more = store_seek(v->m->store, tree, slice_of(prefix, 12), &key, &value);

    while (more && key.len > 12 && memcmp(key.data, prefix, 12) == 0) {
        count++;
        more = store_next(v->m->store, tree, &key, &value);
    }
    return count;
}

static int see_group(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    const struct queue *q;
    struct tally *t = tally_of(v, bytes_get_u32(key.data), &q);
    uint8_t at[GROUPED_KEY_BYTES];
    struct slice head;
    struct group g;

    if (t == NULL || !group_decode(q, value, &g)) {
        return t != NULL && (q->flags & QUEUE_SWEEPING) != 0
                   ? HF_OK
                   : wrong(v, "a group of queue %u is left over",
                           bytes_get_u32(key.data));
    }
    if (g.returning && !run_return_is_recorded(v->m, key)) {
        return wrong(v, "a group of queue %u waits for a run that does not return",
                     q->number);
    }
    t->group_count++;
    t->heads += g.open;
    t->groups.ready += g.ready;
    t->groups.leased += g.leased;
    t->groups.waiting += g.waiting;
    t->groups.parked += g.parked;
    t->groups.set_aside += g.set_aside;
    (void)grouped_key(at, q->number, g.number, 0, 0);
    if (count_range(v, TREE_READY, at) != g.ready) {
        return wrong(v, "a group of queue %u counts %u ready messages, which is wrong",
                     q->number, g.ready);
    }
    bytes_put_u32(at, q->number);
    if (count_range(v, TREE_HELD, at) != g.leased) {
        return wrong(v, "a group of queue %u counts %u leased messages, which is "
                        "wrong",
                     q->number, g.leased);
    }
    memcpy(g.key, key.data, key.len);
    g.key_len = key.len;
    if ((q->flags & QUEUE_SWEEPING) == 0 && g.open != group_should_open(v->m, q, &g)) {
        return wrong(v, "a group of queue %u is %s and should not be", q->number,
                     g.open ? "open" : "closed");
    }
    if (g.open && !store_get(v->m->store, TREE_HEAD, head_key(at, q->number, &g), &head)) {
        return wrong(v, "a group of queue %u is open without a head", q->number);
    }
    if (g.open && g.head_tagged != find_seen(v, g.head_id)->tagged) {
        return wrong(v, "a group of queue %u has the wrong tag flag for its head",
                     q->number);
    }
    v->tagged_first += g.open && g.head_tagged;
    return HF_OK;
}

static int see_shared(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct seen *seen = find_seen(v, bytes_get_u64(key.data));

    if (seen->id == 0 || !seen->original || value.len != 4) {
        return wrong(v, "a count of copies of message %llu is left over",
                     (unsigned long long)bytes_get_u64(key.data));
    }
    seen->shared = bytes_get_u32(value.data);
    return HF_OK;
}

/* Both directions of a subscription, and its ends. */
static int see_topicsub(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    uint32_t number = bytes_get_u32(key.data + key.len - 4);
    struct slice topic = slice_of(key.data, key.len - 5);
    uint8_t back[4 + LIMIT_QUEUE_NAME];
    struct topic_subscription sub;
    struct where_error why;
    struct slice other;

    if (topic_subscription_decode(value, &sub) != HF_OK ||
        (sub.where.data != NULL && where_check(sub.where, &why) == 0)) {
        return wrong(v, "a subscription of queue %u has an invalid filter", number);
    }
    bytes_put_u32(back, number);
    memcpy(back + 4, topic.data, topic.len);
    v->subscriptions++;
    if (queue_find_number(&v->m->queues, number) == NULL ||
        !store_get(v->m->store, TREE_TOPIC, topic, &other) ||
        !store_get(v->m->store, TREE_QUEUESUB, slice_of(back, 4 + topic.len), &other)) {
        return wrong(v, "queue %u subscribes to a topic, and one of the two does not "
                        "exist",
                     number);
    }
    return HF_OK;
}

/* Those of tokens and grants are told by the user whose name is before the zero. */
static bool see_owner(struct verify *v, struct slice key)
{
    const uint8_t *end = memchr(key.data, 0, key.len);
    struct user user;

    return end != NULL &&
           user_find(v->m, slice_of(key.data, (uint32_t)(end - key.data)), &user);
}

static int see_user(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct user user;

    (void)key;
    if (user_decode(value, &user) != HF_OK) {
        return wrong(v, "the record of a user is damaged");
    }
    v->users++;
    v->user_tokens += user.tokens;
    v->user_grants += user.grants;
    return HF_OK;
}

static int see_token(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct user_token token;
    struct slice back;

    if (user_token_decode(value, &token) != HF_OK || !see_owner(v, key) ||
        !store_get(v->m->store, TREE_THASH, slice_of(token.hash, USER_HASH_BYTES),
                   &back) ||
        !slice_equal(back, key)) {
        return wrong(v, "a token is damaged, has no user, or is not found by its hash");
    }
    v->tokens++;
    return HF_OK;
}

static int see_sign_in(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct slice hash;

    return value.len == SIGN_IN_RECORD_BYTES &&
                   (see_owner(v, key) || user_key_of(key, slice_text(SIGN_IN_ROOT), &hash))
               ? HF_OK
               : wrong(v, "a sign-in is damaged or has no user");
}

static int see_thash(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    (void)key;
    (void)value;
    v->token_hashes++;
    return HF_OK;
}

static int see_grant(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    if (value.len != 4 || !see_owner(v, key)) {
        return wrong(v, "a grant is damaged or has no user");
    }
    v->grants++;
    return HF_OK;
}

static int see_queuesub(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    (void)key;
    (void)value;
    v->subscribers++;
    return HF_OK;
}

static int see_skipping(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    return store_get(v->m->store, TREE_TOPICSUB, key, &value)
               ? HF_OK
               : wrong(v, "a subscription that may be skipped does not exist"); /* I35 */
}

static int see_topic(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct topic topic;

    (void)key;
    if (topic_decode(value, &topic) != HF_OK) {
        return wrong(v, "the record of a topic is damaged");
    }
    v->topic_subscriptions += topic.subscriptions;
    return HF_OK;
}

static int see_pause(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    const struct queue *q = queue_find_number(&v->m->queues, bytes_get_u32(key.data));

    v->pauses++;
    return q != NULL && value.len == 12u + q->pause_reason_len &&
                   value.data[1] == q->paused && q->paused != PAUSE_NONE &&
                   bytes_get_i64(value.data + 4) == q->paused_until
               ? HF_OK
               : wrong(v, "queue %u and its pause record disagree", bytes_get_u32(key.data));
}

static int see_name(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    const struct queue *q = queue_find(&v->m->queues, key);

    v->names++;
    return q != NULL && q->number == bytes_get_u32(value.data)
               ? HF_OK
               : wrong(v, "a name belongs to no queue");
}

static int see_session(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    (void)key;
    (void)value;
    v->sessions++;
    return HF_OK;
}

static int see_holder(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;
    struct seen *seen = find_seen(v, bytes_get_u64(key.data));

    if (seen->id == 0 || value.len != 8) {
        return wrong(v, "a holder record refers to message %llu, which does not exist",
                     (unsigned long long)bytes_get_u64(key.data));
    }
    seen->holder = true;
    return HF_OK;
}

static int see_consumer(void *ctx, struct slice key, struct slice value)
{
    struct verify *v = ctx;

    (void)key;
    (void)value;
    v->consumers++;
    return HF_OK;
}

/* I26. */
static bool holds_for_topic(struct verify *v, const struct queue *q)
{
    const struct slice name = slice_of(q->name, q->name_len);
    const uint32_t kind = q->flags & QUEUE_HOLDING;
    struct slice topic;

    return store_get(v->m->store, TREE_TOPIC, name, &topic) &&
           queue_find_holding(&v->m->queues, name, kind) == q &&
           (kind == QUEUE_PREPARED || q->scheduled == queue_messages(q));
}

/* I37. */
static bool follows_a_history(struct verify *v, const struct queue *q)
{
    const struct queue *history = queue_find_number(&v->m->queues, q->backfill.history);

    return history != NULL && (history->flags & (QUEUE_ROUTED | QUEUE_DELETED)) == QUEUE_ROUTED &&
           q->backfill.number <= history->sent &&
           group_state_lacks_subscription(q) ==
               (topic_subscription_charge(v->m, q->number,
                                          slice_of(history->name, history->name_len)) == 0);
}

static int compare_queue(struct verify *v, const struct queue *q, const struct tally *t)
{
    struct frozen_record frozen;

    if (q->name_len != 0 &&
        queue_is_frozen(q) != frozen_find(v->m, queue_is_holding(q) ? FROZEN_TOPIC : FROZEN_QUEUE,
                                          slice_of(q->name, q->name_len), &frozen)) {
        return wrong(v, "queue %u and the record of its freeze disagree", q->number); /* I31 */
    }
    if (!group_state_is_valid(q)) {
        return wrong(v, "queue %u has the flags %#x, which are no state of a group", q->number,
                     q->backfill.flags); /* I37 */
    }
    if (q->backfill.history != 0 && !queue_is_holding(q) && !follows_a_history(v, q)) {
        return wrong(v, "queue %u and the history of its topic disagree", q->number);
    }
    if (queue_is_frozen(q)) {
        return HF_OK;
    }
    if (q->ready != t->ready || q->leased != t->leased ||
        q->scheduled != t->scheduled || q->parked != t->parked ||
        q->bytes != t->bytes) {
        return wrong(v,
                     "queue %u counts ready %llu leased %llu scheduled %llu parked "
                     "%llu bytes %llu, "
                     "it holds %llu %llu %llu %llu %llu",
                     q->number, (unsigned long long)q->ready,
                     (unsigned long long)q->leased, (unsigned long long)q->scheduled,
                     (unsigned long long)q->parked, (unsigned long long)q->bytes,
                     (unsigned long long)t->ready, (unsigned long long)t->leased,
                     (unsigned long long)t->scheduled, (unsigned long long)t->parked,
                     (unsigned long long)t->bytes);
    }
    if (q->awaiting_deletion.messages != t->awaiting_deletion.messages ||
        q->awaiting_deletion.bytes != t->awaiting_deletion.bytes) {
        return wrong(v, "queue %u miscounts the messages that await their deletion", q->number);
    }
    if (q->side_bytes != t->side_bytes) {
        return wrong(v, "queue %u is charged %llu bytes for fields and errors, but has %llu",
                     q->number, (unsigned long long)q->side_bytes,
                     (unsigned long long)t->side_bytes);
    }
    if (q->postponed != t->postponed) {
        return wrong(v, "queue %u miscounts its postponed messages", q->number);
    }
    if (q->retrying != t->retrying) {
        return wrong(v, "queue %u counts %llu retries, but lists %llu", q->number,
                     (unsigned long long)q->retrying, (unsigned long long)t->retrying);
    }
    if (q->acked != t->acked || q->acked_bytes != t->acked_bytes) {
        return wrong(v, "queue %u counts %llu acked messages of %llu bytes, it has %llu, "
                     "%llu", q->number, (unsigned long long)q->acked,
                     (unsigned long long)q->acked_bytes, (unsigned long long)t->acked,
                     (unsigned long long)t->acked_bytes);
    }
    if (q->grouped != t->grouped.ready || q->groups != t->group_count ||
        q->heads != t->heads || t->grouped.ready != t->groups.ready ||
        t->grouped.leased != t->groups.leased ||
        t->grouped.waiting != t->groups.waiting ||
        t->grouped.parked != t->groups.parked || t->grouped.set_aside != t->groups.set_aside) {
        return wrong(v,
                     "queue %u counts %llu groups, %llu open, %llu messages; it has "
                     "%llu, %llu, %u ready %u leased %u waiting %u parked, in groups %u "
                     "%u %u %u",
                     q->number, (unsigned long long)q->groups,
                     (unsigned long long)q->heads, (unsigned long long)q->grouped,
                     (unsigned long long)t->group_count, (unsigned long long)t->heads,
                     t->grouped.ready, t->grouped.leased, t->grouped.waiting,
                     t->grouped.parked, t->groups.ready, t->groups.leased,
                     t->groups.waiting, t->groups.parked);
    }
    if ((q->flags & QUEUE_DELETED) != 0) {
        return HF_OK;
    }
    if (queue_is_holding(q) && !holds_for_topic(v, q)) {
        return wrong(v, "queue %u holds messages for no topic, or a timer that is not scheduled",
                     q->number);
    }
    if (age_is_complete(q) && t->ranked != t->aged) {
        return wrong(v, "queue %u has %llu ranked messages, %llu are found by age",
                     q->number, (unsigned long long)t->ranked, (unsigned long long)t->aged);
    }
    if (t->leased_ms < q->active_since_ms) {
        return wrong(v, "queue %u has a lease held by a consumer that is not the "
                        "active one",
                     q->number);
    }
    for (int lane = LANE_LEASE; lane <= LANE_EXPIRE; lane++) {
        if (q->earliest_ms[lane] > t->earliest_ms[lane]) {
            return wrong(
                v, "the bound of lane %d of queue %u is later than its first record",
                lane, q->number);
        }
    }
    if (t->oldest_ms != INT64_MAX &&
        seen_time_is_late(&v->m->gaps, q->earliest_ms[LANE_CHORE],
                          place_retention_end(v->m, q, t->oldest_ms))) {
        return wrong(v, "the retention bound of queue %u is too late", q->number);
    }
    return HF_OK;
}

static int compare(struct verify *v)
{
    uint64_t named = 0;
    uint64_t paused = 0;

    for (uint64_t i = 0; i < v->slots; i++) {
        const struct seen *seen = &v->messages[i];

        if (seen->id == 0) {
            continue;
        }
        if (seen->original) {
            if (seen->places != 0 || seen->references > seen->shared ||
                (!v->any_frozen && (seen->references == 0 || seen->references != seen->shared))) {
                return wrong(v, "message %llu has %u copies, %u are counted",
                             (unsigned long long)seen->id, seen->references,
                             seen->shared);
            }
            continue;
        }
        if (seen->places != 1) {
            return wrong(v, "message %llu is in no queue",
                         (unsigned long long)seen->id);
        }
        if (seen->moved != ((seen->slot_flags & SLOT_MOVED) != 0)) {
            return wrong(v, "message %llu and its move record disagree",
                         (unsigned long long)seen->id);
        }
        if (seen->indexed != seen->keys) {
            return wrong(v, "message %llu is found by %u of its %u keys",
                         (unsigned long long)seen->id, seen->indexed, seen->keys);
        }
        if (seen->holder != ((seen->slot_flags & SLOT_HELD) != 0)) {
            return wrong(v, "message %llu and its holder disagree",
                         (unsigned long long)seen->id);
        }
        /* A redrive may move one that was never given up. */
        if ((seen->letters != 0 && !seen->away) || seen->letters > LIMIT_DEAD_LETTERS) {
            return wrong(v, "message %llu remembers %u moves",
                         (unsigned long long)seen->id, seen->letters);
        }
    }
    if (v->consumers != v->m->consumers) {
        return wrong(v, "%u consumer sessions are counted, %llu are stored",
                     v->m->consumers, (unsigned long long)v->consumers);
    }
    for (uint32_t i = 0; i < v->m->queues.count; i++) {
        int rc = compare_queue(v, v->m->queues.all[i], &v->tallies[i]);

        if (rc != HF_OK) {
            return rc;
        }
        named += v->m->queues.all[i]->name_len != 0 && !queue_is_holding(v->m->queues.all[i]);
        paused += v->m->queues.all[i]->paused != PAUSE_NONE;
    }
    if (named != v->names) {
        return wrong(v, "%llu queues have a name, %llu names are stored",
                     (unsigned long long)named, (unsigned long long)v->names);
    }
    if (v->acked != v->acked_at) {
        return wrong(v, "%llu acked messages, %llu are found by id",
                     (unsigned long long)v->acked, (unsigned long long)v->acked_at);
    }
    if (paused != v->pauses) {
        return wrong(v, "%llu queues are paused, %llu pauses are stored",
                     (unsigned long long)paused, (unsigned long long)v->pauses);
    }
    if (v->tagged != v->tagged_first) {
        return wrong(v, "%llu queued messages have a tag, the index has %llu",
                     (unsigned long long)v->tagged_first,
                     (unsigned long long)v->tagged);
    }
    if (v->subscriptions != v->subscribers ||
        v->subscriptions != v->topic_subscriptions) {
        return wrong(v, "%llu subscriptions, %llu of queues, %llu are counted",
                     (unsigned long long)v->subscriptions,
                     (unsigned long long)v->subscribers,
                     (unsigned long long)v->topic_subscriptions);
    }
    if (v->users != user_count(v->m) || v->tokens != v->user_tokens ||
        v->tokens != v->token_hashes || v->grants != v->user_grants) {
        return wrong(v, "%llu users, %llu tokens and %llu grants do not match their "
                        "counters",
                     (unsigned long long)v->users, (unsigned long long)v->tokens,
                     (unsigned long long)v->grants);
    }
    if (v->sessions != v->m->sessions) {
        return wrong(v, "%u sessions are counted, %llu are stored", v->m->sessions,
                     (unsigned long long)v->sessions);
    }
    return HF_OK;
}

static int read_all(struct verify *v)
{
    static const struct {
        enum store_tree tree;
        int (*each)(void *ctx, struct slice key, struct slice value);
    } steps[] = {
        {TREE_MSG, see_message},   {TREE_READY, see_ready},     {TREE_DUE, see_due},
        {TREE_PARKED, see_parked}, {TREE_ACKED, see_acked}, {TREE_ACKED_AT, see_acked_at}, {TREE_BLOB, see_blob},       {TREE_MOVED, see_moved},
        {TREE_QNAME, see_name}, {TREE_PAUSE, see_pause},    {TREE_SESSION, see_session}, {TREE_DEAD, see_dead},
        {TREE_TAGGED, see_tagged}, {TREE_GROUP, see_group},   {TREE_SHARED, see_shared}, {TREE_TOPIC, see_topic}, {TREE_TOPICSUB, see_topicsub},
        {TREE_QUEUESUB, see_queuesub}, {TREE_SKIPPING, see_skipping},
        {TREE_USER, see_user}, {TREE_TOKEN, see_token}, {TREE_THASH, see_thash}, {TREE_GRANT, see_grant},
        {TREE_KEY, see_key}, {TREE_AGE, see_age}, {TREE_SIGN_IN, see_sign_in},
        {TREE_HOLDER, see_holder}, {TREE_CONSUMER, see_consumer},
        {TREE_RETRYING, see_retrying}, {TREE_CHECKS, see_check},
    };
    uint32_t queue;
    const char *fault = history_check(v->m, v->view, &queue);

    if (fault != NULL) {
        return wrong(v, "the history of queue %u is damaged: %s", queue, fault);
    }
    fault = bundle_check(v->m, v->view);
    if (fault != NULL) {
        return wrong(v, "%s", fault);
    }
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        int rc = owner_each_unfrozen(v->m, v->view, steps[i].tree, steps[i].each, v);

        if (rc != HF_OK) {
            return rc;
        }
    }
    if (v->checks != v->published_ready) {
        return wrong(v, "%llu checks are due, but %llu are found by publisher",
                     (unsigned long long)v->published_ready, (unsigned long long)v->checks);
    }
    return compare(v);
}

static int prepare(struct verify *v)
{
    for (int tree = 0; tree < STORE_TREES; tree++) {
        int rc;

        v->tree = (enum store_tree)tree;
        rc = owner_each_unfrozen(v->m, v->view, v->tree, see_shape, v);
        if (rc != HF_OK) {
            return rc;
        }
    }
    v->slots = 64;
    while (v->slots < 2 * v->message_count) {
        v->slots *= 2;
    }
    v->messages = calloc(v->slots, sizeof *v->messages);
    v->tallies = calloc((size_t)v->m->queues.count + 1, sizeof *v->tallies);
    if (v->messages == NULL || v->tallies == NULL) {
        return HF_E_MEMORY_LOW;
    }
    for (uint32_t i = 0; i < v->m->queues.count; i++) {
        for (int lane = 0; lane < LANES; lane++) {
            v->tallies[i].earliest_ms[lane] = INT64_MAX;
        }
        v->tallies[i].oldest_ms = INT64_MAX;
        v->tallies[i].leased_ms = INT64_MAX;
    }
    return HF_OK;
}

int machine_verify(struct machine *m, char *why, size_t size)
{
    struct verify v = {.m = m, .any_frozen = owner_any_frozen(m), .why = why, .size = size};
    int rc = machine_commit(m);

    (void)snprintf(why, size, "the state cannot be read");
    if (rc == HF_OK) {
        rc = store_view_open(m->store, &v.view);
    }
    if (rc != HF_OK) {
        return rc;
    }
    rc = prepare(&v);
    if (rc == HF_OK) {
        rc = read_all(&v);
    }
    if (rc == HF_OK) {
        rc = plan_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = group_rate_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = candidate_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = recur_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = once_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = target_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = redrive_verify(m, why, size);
    }
    if (rc == HF_OK && !policy_table_counts_hold(&m->policies, m->store)) {
        (void)snprintf(why, size, "a policy's count of queues is wrong");
        rc = HF_E_CORRUPT;
    }
    if (rc == HF_OK) {
        rc = charge_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = session_share_verify(m, v.view, why, size);
    }
    if (rc == HF_OK) {
        rc = oldest_verify(m, why, size);
    }
    free(v.messages);
    free(v.tallies);
    store_view_close(v.view);
    return rc;
}
