/* frozen_export.c: FROZEN_EXPORT, the only read of the messages of a frozen queue.
 *
 * It goes through the records of all messages in the order of their ids, and picks those of the queue
 * (owner.h). An index entry only adds the state and the counts, if it is where the message's own
 * records say. A message whose checksum does not hold is skipped and counted. Nothing here fails the
 * store, so this file does not use the functions of place.h that find a message.
 *
 * For a consumer group that is behind, a second pass picks its gap from its topic's history. */
#include "raftlog/machine/frozen/frozen.h"

#include "proto/bytes.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/bundle/cancel.h"
#include "raftlog/machine/delivery.h"
#include "raftlog/machine/frozen/owner.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/topic_history.h"
#include "raftlog/rules/refuse.h"

/* What a message takes in a response beside its body and fields, at most. */
#define DESCRIPTION_BYTES (LIMIT_ERROR + 1024U)
/* This bit of a cursor marks the second pass. */
#define CURSOR_IN_GAP (1ULL << 63)

struct export_page {
    struct machine *m;
    const struct queue *queues[3]; /* A topic has three. Any may be NULL. */
    struct arena *arena;
    struct op_frozen_export_reply *reply;
    uint64_t bytes;
    bool is_in_gap;
};

static bool find_slot(struct machine *m, enum store_tree tree, struct slice key,
                      struct slot *slot)
{
    struct slice value;
    struct slot found;

    if (!store_get(m->store, tree, key, &value) ||
        slot_decode(value, &found) != HF_OK) {
        return false;
    }
    *slot = found;
    return true;
}

static bool find_ack(struct machine *m, const struct queue *q, uint64_t id,
                     struct slice *time)
{
    uint8_t key[12];

    bytes_put_u32(key, q->number);
    bytes_put_u64(key + 4, id);
    return store_get(m->store, TREE_ACKED_AT, slice_of(key, sizeof key), time);
}

/* Without an index entry, `slot` has only the priority, and the state may be unknown. That is also so
 * for most leased messages, and for ready ones in groups, whose keys cannot be derived. */
static struct place find_place(struct machine *m, const struct queue *q, uint64_t id,
                               const struct message *message, struct slot *slot)
{
    const struct place guess = place_guess_leniently(m, id, message, slot);
    const enum lane lane = guess.state == MESSAGE_LEASED ? LANE_LEASE : LANE_SCHEDULED;
    uint8_t key[READY_KEY_BYTES];
    struct slice value;

    if (find_ack(m, q, id, &value)) {
        return (struct place){.state = MESSAGE_ACKED};
    }
    if (find_slot(m, TREE_READY,
                  ready_key(key, q->number, slot->priority, slot->position_ms, id),
                  slot)) {
        return (struct place){.state = MESSAGE_READY};
    }
    if (find_slot(m, TREE_PARKED, parked_key(key, q->number, slot->position_ms, id),
                  slot)) {
        return (struct place){.state = MESSAGE_PARKED};
    }
    if (guess.due_ms >= 0 &&
        find_slot(m, TREE_DUE, due_key(key, q->number, lane, guess.due_ms, id), slot)) {
        return (struct place){.state = lane == LANE_LEASE ? MESSAGE_LEASED
                                                          : MESSAGE_SCHEDULED,
                              .due_ms = guess.due_ms};
    }
    return (struct place){.state = MESSAGE_DELETED};
}

/* Find place_came of a message for which find_place has no slot. Returns false if the indexes do not
 * tell. */
static bool find_came(struct machine *m, const struct queue *q, uint64_t id,
                      int64_t position_ms, uint64_t *came)
{
    uint8_t key[DUE_KEY_BYTES];
    struct slice value;
    struct slot slot;

    if (find_ack(m, q, id, &value) && value.len == 8 &&
        find_slot(m, TREE_ACKED,
                  acked_key(key, q->number, bytes_get_i64(value.data), id), &slot)) {
        *came = place_came(id, &slot);
        return true;
    }
    /* A ready message in a group has this entry (group.h). */
    if (position_ms >= 0 &&
        store_get(m->store, TREE_DUE,
                  due_key(key, q->number, LANE_CHORE, position_ms, id), &value) &&
        value.len == 8) {
        *came = bytes_get_u64(value.data);
        return true;
    }
    return false;
}

/* A purged message only waits for the sweep. One that has moved here may have come after the purge,
 * which only its index entry tells. If that entry is damaged, the message is exported. */
static bool is_purged(struct machine *m, const struct queue *q, uint64_t id,
                      const struct message *message, const struct slot *slot,
                      struct place place)
{
    const bool has_slot =
        place.state != MESSAGE_DELETED && place.state != MESSAGE_ACKED;
    const bool may_have_moved =
        message->queue != q->number || (slot->flags & SLOT_MOVED) != 0;
    uint64_t came;

    if (!has_slot && find_came(m, q, id, slot->position_ms, &came)) {
        return came < q->floor_id;
    }
    return (has_slot || !may_have_moved) && place_is_purged(q, id, slot);
}

/* A message of the history whose time is damaged is judged by its id. */
static bool is_in_gap(struct machine *m, const struct queue *q, uint64_t id)
{
    const struct queue_backfill *b = &q->backfill;
    struct slice time;

    if (!find_ack(m, queue_find_number(&m->queues, b->history), id, &time) ||
        time.len != 8) {
        return id >= b->next_id;
    }
    const int64_t routed_ms = bytes_get_i64(time.data);
    uint8_t key[ACKED_KEY_BYTES];
    struct slice value;
    struct slot kept;

    if (store_get(m->store, TREE_ACKED, acked_key(key, b->history, routed_ms, id),
                  &value) &&
        slot_decode(value, &kept) == HF_OK && !backfill_lacks(q, id, &kept)) {
        return false;
    }
    return id >= b->next_id && routed_ms >= b->next_ms &&
           backfill_reaches(q, routed_ms);
}

static bool has_rank_zero(struct machine *m, const struct queue *q, uint64_t id)
{
    const struct queue *history = queue_find_number(&m->queues, q->backfill.history);
    uint8_t key[ACKED_KEY_BYTES];
    struct slice time;
    struct slot kept;

    return find_ack(m, history, id, &time) && time.len == 8 &&
           find_slot(m, TREE_ACKED,
                     acked_key(key, history->number, bytes_get_i64(time.data), id),
                     &kept) &&
           topic_history_has_priority(&kept);
}

/* The place that the group's copy of this message of the history would have. */
static struct place place_in_gap(struct machine *m, const struct queue *q, uint64_t id,
                                 const struct message *message, struct slot *slot)
{
    slot->position_ms = message->position_ms;
    slot->priority = message->priority != 0 || has_rank_zero(m, q, id)
                         ? message->priority
                         : (uint32_t)q->config.value[QUEUE_priority_default];
    return message->position_ms > m->now_ms
               ? (struct place){.state = MESSAGE_SCHEDULED,
                                .due_ms = message->position_ms}
               : (struct place){.state = MESSAGE_READY};
}

/* Returns HF_E_CONFLICT if the message belongs on the next page. */
static int add_message(struct export_page *page, const struct queue *q, uint64_t id,
                       struct slice record)
{
    struct op_message *out = &page->reply->messages[page->reply->count];
    struct message message;
    struct place place;
    struct slot slot;
    int rc;

    if (!message_decode_header(record, &message)) {
        return HF_E_CORRUPT;
    }
    slot_init(&slot);
    place = find_place(page->m, q, id, &message, &slot);
    if (page->is_in_gap) {
        place = place_in_gap(page->m, q, id, &message, &slot);
    } else if (is_purged(page->m, q, id, &message, &slot, place) ||
               cancel_awaits(page->m, q, id)) {
        return HF_OK;
    }
    page->bytes +=
        (uint64_t)message.body_bytes + message.fields_bytes + DESCRIPTION_BYTES;
    if (page->reply->count > 0 && page->bytes > STEP(RESPONSE_BYTES)) {
        return HF_E_CONFLICT;
    }
    slot.arrival = 0; /* Reading a damaged history of moves would fail the store. */
    *out = (struct op_message){0};
    rc = delivery_describe(page->m, q, id, &slot, place, page->arena, out);
    page->reply->count += rc == HF_OK;
    return rc;
}

static int visit(struct export_page *page, uint64_t id, struct slice record)
{
    const uint32_t owner = owner_of_message(page->m->store, id, record);

    if (page->is_in_gap) {
        const struct queue *q = page->queues[0];

        return owner == q->backfill.history && is_in_gap(page->m, q, id)
                   ? add_message(page, q, id, record)
                   : HF_OK;
    }
    for (size_t i = 0; i < 3; i++) {
        if (page->queues[i] != NULL && page->queues[i]->number == owner) {
            return add_message(page, page->queues[i], id, record);
        }
    }
    return HF_OK;
}

static int set_cursor(struct export_page *page, uint64_t cursor)
{
    uint8_t at[8];

    bytes_put_u64(at, cursor);
    page->reply->cursor = slice_of(arena_copy(page->arena, at, sizeof at), sizeof at);
    return page->reply->cursor.data != NULL ? HF_OK : HF_E_MEMORY_LOW;
}

/* The cursor is the id of the next message to visit. */
static int fill_page(struct export_page *page, const struct op_frozen_export *op)
{
    const bool has_gap = op->queue.data != NULL && group_state_has_gap(page->queues[0]);
    const uint64_t cursor =
        op->cursor.data != NULL ? bytes_get_u64(op->cursor.data) : 0;
    const uint64_t pass = has_gap ? cursor & CURSOR_IN_GAP : 0;
    uint8_t from[8] = {[7] = 1};
    struct slice key;
    struct slice value;

    page->is_in_gap = pass != 0;
    if (cursor != pass) {
        bytes_put_u64(from, cursor - pass);
    }
    for (uint32_t seen = 0;
         store_seek(page->m->store, TREE_MSG, slice_of(from, sizeof from), &key,
                    &value) &&
         key.len == sizeof from && bytes_get_u64(key.data) < page->m->next_id;
         seen++) {
        const uint64_t id = bytes_get_u64(key.data);
        const bool is_full = page->reply->count == op->limit ||
                             (seen > 0 && page->bytes > STEP(RESPONSE_BYTES)) ||
                             STEP_REACHED(EXPORT_VISITED, seen);
        const int rc = is_full ? HF_E_CONFLICT : visit(page, id, value);

        if (rc == HF_E_CONFLICT) {
            return set_cursor(page, pass | id);
        }
        if (rc == HF_E_MEMORY_LOW) {
            return rc;
        }
        page->reply->skipped += rc != HF_OK;
        bytes_put_u64(from, id + 1);
    }
    return has_gap && !page->is_in_gap
               ? set_cursor(page, CURSOR_IN_GAP | page->queues[0]->backfill.next_id)
               : HF_OK;
}

void frozen_export(struct machine *m, const struct op_frozen_export *op,
                   struct arena *arena, struct op_reply *reply)
{
    const bool is_queue = op->queue.data != NULL;
    struct export_page page = {.m = m, .arena = arena, .reply = &reply->frozen_export};
    struct frozen_record record;

    if (is_queue && queue_find(&m->queues, op->queue) == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    if (!frozen_find(m, is_queue ? FROZEN_QUEUE : FROZEN_TOPIC,
                     is_queue ? op->queue : op->topic, &record)) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT,
                     is_queue ? "queue" : "topic",
                     "only a frozen %s can be exported: freeze it first, or peek at "
                     "its messages",
                     is_queue ? "queue" : "topic");
        return;
    }
    if (op->cursor.data != NULL && op->cursor.len != 8) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not valid for this request");
        return;
    }
    page.queues[0] = is_queue ? queue_find(&m->queues, op->queue)
                              : queue_find_holding(&m->queues, op->topic, QUEUE_TIMERS);
    page.queues[1] = queue_find_holding(&m->queues, op->topic, QUEUE_PREPARED);
    page.queues[2] = queue_find_holding(&m->queues, op->topic, QUEUE_ROUTED);
    page.reply->messages = arena_get(arena, op->limit * sizeof *page.reply->messages);
    reply->error.status =
        page.reply->messages != NULL ? fill_page(&page, op) : HF_E_MEMORY_LOW;
}
