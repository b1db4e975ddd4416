/* place.c: index entries, and the counters that follow them. */
#include "raftlog/machine/place.h"

#include "raftlog/machine/bundle/part.h"
#include "proto/check.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/history/history.h"
#include "raftlog/machine/oldest.h"
#include "raftlog/machine/acked.h"
#include "proto/planted.h"
#include "proto/bytes.h"
#include "raftlog/machine/lease/consumer.h"
#include "raftlog/machine/lease/dead_count.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/removal.h"
#include "raftlog/machine/lease/retrying.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/routing/publisher.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/lease/requeue.h"

#define MOVED_BYTES 28u
/* A step's budget counts this many removed records as one unit. */
#define RECORDS_PER_UNIT 16u

struct slice ready_key(uint8_t key[READY_KEY_BYTES], uint32_t queue, uint32_t priority,
                       int64_t position_ms, uint64_t id)
{
    bytes_put_u32(key, queue);
    bytes_put_u32(key + 4, priority);
    bytes_put_i64(key + 8, position_ms);
    bytes_put_u64(key + 16, id);
    return slice_of(key, READY_KEY_BYTES);
}

struct slice parked_key(uint8_t key[PARKED_KEY_BYTES], uint32_t queue,
                        int64_t position_ms, uint64_t id)
{
    bytes_put_u32(key, queue);
    bytes_put_i64(key + 4, position_ms);
    bytes_put_u64(key + 12, id);
    return slice_of(key, PARKED_KEY_BYTES);
}

void place_ranges_add(struct place_ranges *r, const struct queue *q, enum store_tree tree,
                      struct slice from)
{
    CHECK(r->count < sizeof r->items / sizeof *r->items);
    if (from.len >= (tree == TREE_DUE ? 5u : 4u) && from.len <= sizeof r->items->from &&
        (bytes_get_u32(from.data) & ~GROUPED_BIT) == q->number) {
        r->items[r->count] = (struct place_range){.queue = q, .tree = tree, .len = from.len};
        memcpy(r->items[r->count++].from, from.data, from.len);
    }
}

static struct slice moved_key(uint8_t key[8], uint64_t id)
{
    bytes_put_u64(key, id);
    return slice_of(key, 8);
}

static uint64_t *counter_of(struct queue *q, enum message_state state)
{
    switch (state) {
    case MESSAGE_READY:
        return &q->ready;
    case MESSAGE_LEASED:
        return &q->leased;
    case MESSAGE_SCHEDULED:
        return &q->scheduled;
    case MESSAGE_PARKED:
        return &q->parked;
    default:
        break;
    }
    CHECK(!"a place is ready, leased, scheduled or parked");
    return NULL;
}

enum store_tree place_tree(enum message_state state)
{
    switch (state) {
    case MESSAGE_READY:
        return TREE_READY;
    case MESSAGE_PARKED:
        return TREE_PARKED;
    default:
        return TREE_DUE;
    }
}

int64_t place_retention_end(const struct machine *m, const struct queue *q, int64_t position_ms)
{
    int64_t retention_ms = q->config.value[QUEUE_retention];

    return retention_ms != 0
               ? seen_time_end_of(MACHINE_GAPS(m, gap_ends_retention), position_ms, retention_ms)
               : INT64_MAX;
}

static void note_moved(struct machine *m, const struct queue *q, uint64_t id,
                       struct slot *slot, struct place place)
{
    bool away = slot->arrival != 0;
    /* A key or a bundle leads to the message, which must then be found without a receipt. */
    bool keyed = (slot->flags & SLOT_KEYED) != 0 || slot->part != PART_NONE;
    /* The receipt of an earlier delivery does not know the deadline of this one. */
    bool again = m->level >= 4 && slot->epoch > 1;
    bool needed =
        away || slot->version != 0 || slot->first_position_ms != 0 ||
        (place.state == MESSAGE_LEASED
             ? place.extended || keyed || again || queue_is_holding(q)
             : place.state == MESSAGE_SCHEDULED && place.due_ms != slot->position_ms);
    uint8_t key[8];

    if (needed) {
        uint8_t value[MOVED_BYTES] = {(uint8_t)place.state};

        bytes_put_u32(value + 4, away ? q->number : 0);
        bytes_put_i64(value + 8, place.due_ms);
        bytes_put_i64(value + 16, slot->position_ms);
        bytes_put_u32(value + 24, slot->priority);
        store_put(m->store, TREE_MOVED, moved_key(key, id),
                  slice_of(value, MOVED_BYTES));
        slot->flags |= SLOT_MOVED;
    } else if ((slot->flags & SLOT_MOVED) != 0) {
        (void)store_delete(m->store, TREE_MOVED,
                           moved_key(key, id)); /* I5: it is there */
        slot->flags &= (uint16_t)~SLOT_MOVED;
    }
}

void place_index_leases(struct machine *m, struct queue *q)
{
    struct place place = {.state = MESSAGE_LEASED, .extended = true};
    uint8_t bytes[SLOT_BYTES_MAX];
    uint8_t key[DUE_KEY_BYTES];
    struct slice value;
    struct slot slot;
    uint64_t id;

    for (uint32_t i = 0; i < LEASES_INDEXED_AT_ONCE && q->indexed_lease_ms != INT64_MAX; i++) {
        if (!due_first(m, q->number, LANE_LEASE, q->indexed_lease_ms, q->indexed_lease_id,
                       &place.due_ms, &id, &value) ||
            !place_slot(m, value, &slot)) {
            q->indexed_lease_ms = INT64_MAX; /* All have it. */
            q->indexed_lease_id = UINT64_MAX;
            return;
        }
        q->indexed_lease_ms = place.due_ms;
        q->indexed_lease_id = id + 1;
        if ((slot.flags & SLOT_MOVED) == 0 && !place_is_purged(q, id, &slot)) {
            note_moved(m, q, id, &slot, place);
            store_put(m->store, TREE_DUE, due_key(key, q->number, LANE_LEASE, place.due_ms, id),
                      slice_of(bytes, slot_encode(&slot, bytes)));
        }
    }
}

void place_put(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
               struct place place)
{
    BLAME(m, q->number);
    uint8_t bytes[SLOT_BYTES_MAX];
    uint8_t key[READY_KEY_BYTES];
    struct slice value;

    if (place.state != MESSAGE_PARKED) {
        slot->flags &= (uint16_t)~SLOT_STRANDED;
        standing_end_set_aside(slot);
    } else {
        slot->position_ms = slot_first_position_ms(slot);
        slot->first_position_ms = 0;
    }
    if (place.state == MESSAGE_SCHEDULED) {
        standing_record_postponement(m->level, slot);
    }
    if (slot->part != PART_NONE) {
        part_enters(m, id, slot, place.state);
    }
    note_moved(m, q, id, slot, place);
    charge_slot_stored(m, q, slot);
    value = slice_of(bytes, slot_encode(slot, bytes));
    switch (place.state) {
    case MESSAGE_READY:
        returned_note_ready(m, q);
        q->flags |= (slot->flags & SLOT_TENANT) != 0 ? QUEUE_HAD_TENANTS : 0;
        if (!slot_is_in_group(slot->flags, MESSAGE_READY)) {
            if (q->ready == q->grouped) {
                group_plain_turn(q);
            }
            oldest_note_ready(q, slot);
            store_put(
                m->store, TREE_READY,
                ready_key(key, q->number, slot->priority, slot->position_ms, id), value);
            returned_enter(m, q, slice_of(key, sizeof key), slot);
            if ((slot->flags & SLOT_TAGGED) != 0) {
                tags_put(m, q->number, id, slot->priority, slot->position_ms);
            }
            age_put(m, q, id, slot);
            if ((q->flags & QUEUE_PREPARED) != 0) {
                publisher_file(m, q, id, slot);
            }
        } /* else group_enter writes it */
        if (slot->first_position_ms != 0) {
            requeue_put(m, q, id, slot);
        }
        queue_expect(&m->queues, q, LANE_CHORE,
                     place_retention_end(m, q, slot_first_position_ms(slot)));
        queue_touch(&m->queues, q);
        break;
    case MESSAGE_LEASED:
        due_put(m, q, LANE_LEASE, place.due_ms, id, value);
        if (q->config.value[QUEUE_single_active_consumer] != 0) {
            queue_touch(&m->queues, q);
        }
        break;
    case MESSAGE_SCHEDULED:
        due_put(m, q, LANE_SCHEDULED, place.due_ms, id, value);
        plan_add(m, q, place.due_ms);
        retrying_enter(m, q, id, slot, place.due_ms);
        q->postponed += standing_counts_as_postponed(slot);
        break;
    default:
        store_put(m->store, TREE_PARKED,
                  parked_key(key, q->number, slot->position_ms, id), value);
        queue_expect(&m->queues, q, LANE_CHORE, place_retention_end(m, q, slot->position_ms));
        ending_announce(m, q, id);
        if (slot_awaits_deletion(slot)) {
            q->awaiting_deletion.messages++;
            q->awaiting_deletion.bytes += slot->bytes;
        }
        break;
    }
    ++*counter_of(q, place.state);
    dead_count_enter(m, q, id, slot);
    if (slot_is_in_group(slot->flags, place.state)) {
        group_enter(m, q, id, slot, place, value);
    }
    queue_changed(&m->queues, q);
}

/* Remove a ready message from the indexes beside `ready`. */
static void unfile(struct machine *m, const struct queue *q, uint64_t id,
                   const struct slot *slot)
{
    if ((slot->flags & SLOT_TAGGED) != 0 && !slot_is_in_group(slot->flags, MESSAGE_READY)) {
        tags_remove(m, q->number, id, slot->priority, slot->position_ms);
    }
    age_remove(m, q, id, slot);
    if (slot->first_position_ms != 0) {
        requeue_remove(m, q, id, slot);
    }
    if ((q->flags & QUEUE_PREPARED) != 0) {
        publisher_unfile(m, q, id, slot);
    }
}

/* The slot under the cursor is about to be deleted. */
static void uncharge(struct machine *m, struct queue *q, enum message_state state)
{
    struct slice key;
    struct slice value;
    struct slot slot;

    if (q->side_bytes != 0 && store_here(m->store, place_tree(state), &key, &value) &&
        place_slot(m, value, &slot)) {
        store_expect(m->store, q->side_bytes >= charge_of_slot(&slot));
        q->side_bytes -= charge_of_slot(&slot);
    }
}

/* The parked message under the cursor is about to leave its place. */
static void end_awaiting_deletion(struct machine *m, struct queue *q)
{
    struct queue_amount *awaiting = &q->awaiting_deletion;
    struct slice key;
    struct slice value;
    struct slot slot;

    if (awaiting->messages != 0 && store_here(m->store, TREE_PARKED, &key, &value) &&
        place_slot(m, value, &slot) && slot_awaits_deletion(&slot)) {
        store_expect(m->store, awaiting->bytes >= slot.bytes);
        awaiting->messages--;
        awaiting->bytes -= slot.bytes;
    }
}

void place_drop(struct machine *m, struct queue *q, enum message_state state)
{
    uint64_t *counter = counter_of(q, state);
    struct group_exit x;
    bool grouped = group_exit_begin(m, q, state, &x);
    struct slice key;
    struct slice value;

    if (state == MESSAGE_READY && store_here(m->store, TREE_READY, &key, &value) &&
        value.len >= 20) {
        const uint64_t id = bytes_get_u64(key.data + key.len - 8);
        struct slot filed; /* of a fresh slot, only what `unfile` reads is decoded */

        filed.flags = bytes_get_u16(value.data + 2);
        filed.priority = bytes_get_u32(value.data + 4);
        filed.position_ms = bytes_get_i64(value.data + 12);
        filed.first_position_ms = 0;
        if (!slot_value_is_fresh(value) && place_slot(m, value, &filed)) {
            returned_leave(m, key, &filed);
        }
        unfile(m, q, id, &filed);
        q->front.priority = 0; /* a receive sets it again */
    }
    if (state == MESSAGE_SCHEDULED && store_here(m->store, TREE_DUE, &key, &value)) {
        const int64_t due_ms = bytes_get_i64(key.data + 5);
        struct slot slot;

        if (queue_between_attempts(q) > 0 && place_slot(m, value, &slot) &&
            standing_is_between_attempts(&slot)) {
            q->postponed -= standing_counts_as_postponed(&slot);
            retrying_leave(m, q, bytes_get_u64(key.data + 13), due_ms);
        }
        plan_remove(m, q, due_ms);
    }
    if (state == MESSAGE_LEASED && m->on_lease != NULL &&
        store_here(m->store, TREE_DUE, &key, &value)) {
        m->on_lease(m->on_lease_ctx, q->number, bytes_get_u64(key.data + 13));
    }
    if (state == MESSAGE_PARKED) {
        end_awaiting_deletion(m, q);
    }
    uncharge(m, q, state);
    dead_count_leave(m, q, state);
    store_drop(m->store, place_tree(state));
    store_expect(m->store, *counter > 0);
    if (!(PLANTED(counter_kept) && state == MESSAGE_SCHEDULED)) {
        --*counter;
    }
    if (state == MESSAGE_LEASED && (q->config.value[QUEUE_max_inflight] != 0 ||
                                    q->push_version != 0 ||
                                    q->config.value[QUEUE_single_active_consumer] != 0)) {
        queue_touch(&m->queues, q);
    }
    if (grouped) {
        group_leave(m, q, state, &x);
    }
    queue_changed(&m->queues, q);
}

/* Its ttl has ended, or does not follow it. */
static void place_unexpire(struct machine *m, struct queue *q, uint64_t id,
                           struct slot *slot)
{
    struct slice value;

    if (slot->expires_ms != 0 &&
        due_find(m, q->number, LANE_EXPIRE, slot->expires_ms, id, &value)) {
        store_drop(m->store, TREE_DUE);
    }
    slot->expires_ms = 0;
}

static uint32_t remove_records(struct machine *m, struct queue *q, uint64_t id,
                               const struct slot *slot)
{
    /* The keys cost twice in a queue with a history, which has just written its own index of them. */
    uint32_t records =
        keys_cost(m, id, slot) * RECORDS_PER_UNIT * (history_keep_ms(m, q) != 0 ? 2 : 1);
    uint8_t key[8];
    struct slice value;

    if ((slot->flags & SLOT_KEYED) != 0) {
        keys_forget(m, q->number, id);
    }
    records += removal_remove(m, id, slot->flags);
    if ((slot->flags & SLOT_MOVED) != 0) {
        (void)store_delete(m->store, TREE_MOVED,
                           moved_key(key, id)); /* I5: it is there */
    }
    if (slot->expires_ms != 0 &&
        due_find(m, q->number, LANE_EXPIRE, slot->expires_ms, id, &value)) {
        store_drop(m->store, TREE_DUE);
    }
    if ((slot->flags & SLOT_HELD) != 0) {
        consumer_let_go(m, id);
    }
    if (slot->arrival != 0) {
        records += dead_letter_forget(m, id);
    }
    return records;
}

uint32_t place_forget(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot)
{
    store_expect(m->store, q->bytes >= slot->bytes);
    q->bytes -= slot->bytes;
    queue_changed(&m->queues, q);
    return remove_records(m, q, id, slot);
}

void place_forget_but_parts(struct machine *m, struct queue *q, uint64_t id,
                            const struct slot *slot)
{
    struct slot without_parts = *slot;

    without_parts.flags &= (uint16_t)~SLOT_CUT;
    (void)place_forget(m, q, id, &without_parts);
}

uint32_t place_sweep(struct machine *m, struct queue *q, uint64_t id,
                     const struct slot *slot)
{
    (void)ending_note(m, q, id, slot, &(struct ending){.kind = ENDING_PURGED});
    return place_sweep_acked(m, q, id, slot);
}

uint32_t place_sweep_acked(struct machine *m, struct queue *q, uint64_t id,
                           const struct slot *slot)
{
    unfile(m, q, id, slot); /* its entry went without place_drop */
    return remove_records(m, q, id, slot);
}

void place_unmove(struct machine *m, uint64_t id, struct slot *slot)
{
    uint8_t key[8];

    if ((slot->flags & SLOT_MOVED) != 0) {
        (void)store_delete(m->store, TREE_MOVED, moved_key(key, id)); /* I5 */
        slot->flags &= (uint16_t)~SLOT_MOVED;
    }
}

bool place_slot(struct machine *m, struct slice value, struct slot *slot)
{
    if (slot_decode(value, slot) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return true;
}

static bool find_key(struct machine *m, enum store_tree tree, struct slice wanted,
                     struct slot *slot)
{
    struct slice key;
    struct slice value;

    return store_seek(m->store, tree, wanted, &key, &value) &&
           slice_equal(key, wanted) && place_slot(m, value, slot);
}

/* What the `moved` record says; queue 0 is the one the message was sent to. */
struct moved {
    enum message_state state;
    uint32_t queue;
    int64_t due_ms;
    int64_t position_ms;
    uint32_t priority;
};

static bool read_moved(struct machine *m, uint64_t id, struct moved *moved)
{
    uint8_t key[8];
    struct slice value;

    /* No message has the number 0; under that key stands the tree's sentinel. */
    if (id == 0 || !store_get(m->store, TREE_MOVED, moved_key(key, id), &value)) {
        return false;
    }
    if (value.len != MOVED_BYTES) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    moved->state = (enum message_state)value.data[0];
    moved->queue = bytes_get_u32(value.data + 4);
    moved->due_ms = bytes_get_i64(value.data + 8);
    moved->position_ms = bytes_get_i64(value.data + 16);
    moved->priority = bytes_get_u32(value.data + 24);
    return true;
}

static bool find_ready(struct machine *m, const struct queue *q, uint64_t id, bool grouped,
                       uint32_t priority, int64_t position_ms, struct slot *slot)
{
    uint8_t key[GROUPED_KEY_BYTES];

    if (grouped) {
        return q->groups > 0 && group_find_ready(m, q, id, position_ms, key) &&
               find_key(m, TREE_READY, slice_of(key, GROUPED_KEY_BYTES), slot);
    }
    return find_key(m, TREE_READY, ready_key(key, q->number, priority, position_ms, id), slot);
}

/* In a place that has a key of its own, at this position. `grouped` is from the message's record;
 * from level 6 on, it may have joined or left a group since (lease/partition.h). */
static bool find_placed(struct machine *m, const struct queue *q, uint64_t id,
                        bool grouped, enum message_state state, uint32_t priority,
                        int64_t position_ms, struct slot *slot)
{
    uint8_t key[PARKED_KEY_BYTES];

    if (state != MESSAGE_READY) {
        return find_key(m, TREE_PARKED, parked_key(key, q->number, position_ms, id), slot);
    }
    return find_ready(m, q, id, grouped, priority, position_ms, slot) ||
           (m->level >= 6 && find_ready(m, q, id, !grouped, priority, position_ms, slot));
}

static bool find_moved(struct machine *m, const struct queue *q, uint64_t id,
                       const struct message *message, const struct moved *moved,
                       struct slot *slot, struct place *place)
{
    bool here =
        moved->queue != 0 ? moved->queue == q->number : message->queue == q->number;
    struct slice value;

    if (!here) {
        return false;
    }
    place->state = moved->state;
    place->due_ms = moved->due_ms;
    place->extended = moved->state == MESSAGE_LEASED;
    switch (moved->state) {
    case MESSAGE_LEASED:
    case MESSAGE_SCHEDULED:
        return due_find(m, q->number,
                        moved->state == MESSAGE_LEASED ? LANE_LEASE : LANE_SCHEDULED,
                        moved->due_ms, id, &value) &&
               place_slot(m, value, slot);
    default:
        return find_placed(m, q, id, message->grouped, moved->state, moved->priority, moved->position_ms,
                           slot);
    }
}

/* Where its record says; with nothing there it is leased. */
static bool find_unmoved(struct machine *m, const struct queue *q, uint64_t id,
                         const struct message *message, struct slot *slot,
                         struct place *place)
{
    struct slice value;

    if (message->queue != q->number) {
        return false;
    }
    place->state = MESSAGE_READY;
    if (find_placed(m, q, id, message->grouped, MESSAGE_READY, message->priority, message->position_ms,
                    slot)) {
        return true;
    }
    place->state = MESSAGE_SCHEDULED;
    place->due_ms = message->position_ms;
    if (due_find(m, q->number, LANE_SCHEDULED, message->position_ms, id, &value)) {
        return place_slot(m, value, slot);
    }
    place->state = MESSAGE_PARKED;
    place->due_ms = 0;
    if (find_placed(m, q, id, false, MESSAGE_PARKED, 0, message->position_ms, slot)) {
        return true;
    }
    if (id >= q->floor_id && !acked_holds(m, q, id)) {
        place->state = MESSAGE_LEASED;
    } else {
        *place = (struct place){.state = MESSAGE_DELETED};
    }
    return false;
}

bool place_find(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
                struct place *place)
{
    const struct place nowhere = {.state = MESSAGE_DELETED};
    struct message message;
    struct moved moved;
    bool found;

    *place = nowhere;
    if (!message_peek(m->store, id, &message)) {
        return false;
    }
    if (!read_moved(m, id, &moved)) {
        found = find_unmoved(m, q, id, &message, slot, place);
        if (!found) {
            return false;
        }
    } else {
        found = find_moved(m, q, id, &message, &moved, slot, place);
    }
    if (!found || place_is_purged(q, id, slot)) {
        *place = nowhere;
        return false;
    }
    return true;
}

struct place place_guess(struct machine *m, uint64_t id, const struct message *message,
                         struct slot *slot)
{
    struct moved moved = {MESSAGE_DELETED, 0, message->position_ms, message->position_ms,
                          message->priority};

    if (read_moved(m, id, &moved)) {
        slot->flags |= SLOT_MOVED;
    }
    slot->priority = moved.priority;
    slot->position_ms = moved.position_ms;
    return (struct place){.state = moved.state, .due_ms = moved.due_ms};
}

struct place place_guess_leniently(struct machine *m, uint64_t id, const struct message *message,
                                   struct slot *slot)
{
    uint8_t key[8];
    struct slice value;

    if (store_get(m->store, TREE_MOVED, moved_key(key, id), &value) && value.len != MOVED_BYTES) {
        slot->priority = message->priority;
        return (struct place){.state = MESSAGE_DELETED};
    }
    return place_guess(m, id, message, slot);
}

struct queue *place_queue(struct machine *m, uint64_t id)
{
    struct message message;
    struct moved moved;
    struct queue *q;

    if (id == 0 || !message_peek(m->store, id, &message)) {
        return NULL;
    }
    q = queue_find_number(&m->queues, read_moved(m, id, &moved) && moved.queue != 0
                                          ? moved.queue
                                          : message.queue);
    return q != NULL && queue_is_in_service(q) && !queue_is_holding(q)
               ? q
               : NULL;
}

struct queue *place_moved_to(struct machine *m, uint64_t id)
{
    struct moved moved;

    return read_moved(m, id, &moved) && moved.queue != 0
               ? queue_reach_number(&m->queues, moved.queue)
               : NULL;
}

enum gone_reason place_gone(struct machine *m, struct queue *q, uint64_t id,
                            uint32_t *epoch, uint32_t *moved_to)
{
    struct moved moved = {.queue = 0};
    struct queue *other;
    struct slot slot;
    struct place place;
    enum gone_reason reason;

    *epoch = 0;
    *moved_to = 0;
    if (read_moved(m, id, &moved) && moved.queue != 0 && moved.queue != q->number) {
        other = queue_find_number(&m->queues, moved.queue);
        if (other != NULL && (queue_is_frozen(other) ? (other->flags & QUEUE_DELETED) == 0
                                                     : place_find(m, other, id, &slot, &place))) {
            *moved_to = moved.queue;
            return GONE_DEAD_LETTERED;
        }
    }
    reason = gone_find(m, id, epoch);
    if (reason == GONE_DEAD_LETTERED) {
        /* The word beside the reason is the queue. One that it came to says nothing
         * about how it left there. */
        *moved_to = *epoch != q->number ? *epoch : 0;
        *epoch = 0;
        reason = *moved_to != 0 ? GONE_DEAD_LETTERED : GONE_UNKNOWN;
    }
    return reason == GONE_UNKNOWN && id < q->floor_id ? GONE_PURGED : reason;
}

bool place_has_deadline_by(const struct machine *m, const struct queue *q,
                           const struct slot *slot, int64_t now_ms)
{
    return (slot->expires_ms != 0 && slot->expires_ms <= now_ms) ||
           place_retention_end(m, q, slot_first_position_ms(slot)) <=
               now_ms + (PLANTED(retention_ends_early) ? 1000 : 0);
}

bool place_is_expired(const struct machine *m, const struct queue *q,
                      const struct slot *slot)
{
    return place_has_deadline_by(m, q, slot, m->now_ms) || slot_awaits_deletion(slot);
}

/* `expires_ms` is 0, unless the message is to await its deletion at that time. */
static void park_anew(struct machine *m, struct queue *q, uint64_t id, struct slot *slot,
                      int64_t expires_ms)
{
    static const uint8_t nothing[1];
    const struct place parked = {.state = MESSAGE_PARKED};

    place_unexpire(m, q, id, slot);
    if (expires_ms != 0) {
        slot->expires_ms = expires_ms;
        slot->ttl_has_ended = true;
        due_put(m, q, LANE_EXPIRE, expires_ms, id, slice_of(nothing, 1));
    }
    standing_forget_delivery(slot);
    standing_end_set_aside(slot);
    slot->position_ms = m->now_ms;
    slot->first_position_ms = 0;
    counter_renew(m, &slot->version); /* its place cannot be derived any more */
    place_put(m, q, id, slot, parked);
}

void place_set_aside(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    park_anew(m, q, id, slot, 0);
}

/* When an expired message may leave its queue. The gaps of a ttl count from the send, because the
 * slot does not say when it began, and that of an undecided message is all delay. */
static int64_t seen_end_ms(struct machine *m, const struct queue *q, uint64_t id,
                           const struct slot *slot)
{
    const struct time_gaps *gaps = MACHINE_GAPS(m, gap_ends_ttl);
    const int64_t retention_end_ms = place_retention_end(m, q, slot_first_position_ms(slot));
    struct message message;

    if (gaps->count == 0 || slot->expires_ms == 0 || retention_end_ms <= m->now_ms ||
        !message_peek(m->store, id, &message)) {
        return m->now_ms;
    }
    const int64_t since_ms = slot_awaits_deletion(slot) ? slot->position_ms : message.sent_ms;
    const int64_t ttl_end_ms = seen_time_end_of(gaps, since_ms, slot->expires_ms - since_ms);

    return ttl_end_ms < retention_end_ms ? ttl_end_ms : retention_end_ms;
}

bool place_keeps_expired(const struct machine *m, const struct queue *q)
{
    return q->config.value[QUEUE_on_expire] == EXPIRE_DEAD_LETTERS &&
           (m->level >= 4 || q->config.value[QUEUE_dead_letter] != 0);
}

/* Nothing may wait for a message that will never be delivered. */
static void leave_group_and_bundle(struct machine *m, uint64_t id, struct slot *slot)
{
    if ((slot->flags & SLOT_GROUPED) != 0) {
        group_select_take_out(slot);
        if (slot->epoch == 0) {
            counter_renew(m, &slot->epoch); /* See group_select_may_have_left. */
        }
    }
    if (slot->part != PART_NONE) {
        slot->part = (uint8_t)part_leaves(m, id, slot, ENDING_EXPIRED);
    }
}

uint32_t place_expire(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot)
{
    /* A queue that keeps its expired messages deletes nothing, so it need not wait. */
    const int64_t end_ms = place_keeps_expired(m, q) ? m->now_ms : seen_end_ms(m, q, id, slot);
    struct slot kept = *slot;

    if (end_ms > m->now_ms) {
        leave_group_and_bundle(m, id, &kept);
        slot_set_error(&kept, slice_text("expired"));
        park_anew(m, q, id, &kept, end_ms);
        return 1;
    }
    q->expired++;
    if (!place_keeps_expired(m, q)) {
        return ending_remove(m, q, id, slot, &(struct ending){.kind = ENDING_EXPIRED});
    }
    q->dead_lettered++;
    if (dead_letter_move(m, q, id, &kept, DEAD_EXPIRED)) {
        return 1 + keys_cost(m, id, slot) * RECORDS_PER_UNIT;
    }
    slot_set_error(&kept, slice_text("expired"));
    place_set_aside(m, q, id, &kept);
    return 1;
}

/* The position of the oldest ungrouped READY entry, purged or not; INT64_MAX: none. Below
 * level 4 a message behind more ranks than are searched may outstay the retention. */
static int64_t oldest_entry_ms(struct machine *m, const struct queue *q)
{
    uint8_t from[READY_KEY_BYTES];
    struct age_entry indexed;
    struct slice key;
    struct slice value;
    int64_t oldest_ms = age_first(m, q, 0, 0, &indexed) ? indexed.position_ms : INT64_MAX;
    uint64_t next = 0;
    uint32_t ranks = 0;

    while (age_needs_search(q, next, ranks++) &&
           store_seek(m->store, TREE_READY,
                      ready_key(from, q->number, (uint32_t)next, 0, 0), &key, &value) &&
           bytes_get_u32(key.data) == q->number) {
        int64_t at = bytes_get_i64(key.data + 8);

        oldest_ms = at < oldest_ms ? at : oldest_ms;
        next = (uint64_t)bytes_get_u32(key.data + 4) + 1;
    }
    return oldest_ms;
}

void place_settle_retention(struct machine *m, struct queue *q)
{
    uint8_t from[PARKED_KEY_BYTES];
    struct slice key;
    struct slice value;
    int64_t oldest = oldest_entry_ms(m, q);
    int64_t at = 0;
    uint64_t id;

    if (oldest == INT64_MAX) {
        store_expect(m->store, q->ready == q->grouped); /* I1 */
    }
    if (q->groups != 0 &&
        due_first(m, q->number, LANE_CHORE, 0, 0, &at, &id, &value) && at < oldest) {
        oldest = at;
    }
    if (!store_seek(m->store, TREE_PARKED, parked_key(from, q->number, 0, 0), &key,
                    &value) ||
        bytes_get_u32(key.data) != q->number) {
        store_expect(m->store, q->parked == 0); /* I1 */
    } else if (bytes_get_i64(key.data + 4) < oldest) {
        oldest = bytes_get_i64(key.data + 4);
    }
    at = requeue_oldest_ms(m, q);
    oldest = at < oldest ? at : oldest;
    q->earliest_ms[LANE_CHORE] =
        oldest == INT64_MAX ? INT64_MAX : place_retention_end(m, q, oldest);
    once_expect(m, q);
    history_expect(m, q);
    bundle_expect(m, q);
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
}
