/* acked.c: keeping acked messages, and giving them out again. */
#include "raftlog/machine/acked.h"

#include "proto/planted.h"
#include "proto/bytes.h"
#include "raftlog/machine/admission/admit.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/machine/counter.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/once.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/lease/suspect.h"
#include "raftlog/machine/routing/backfill.h"
#include "raftlog/machine/routing/backfill_copy.h"
#include "raftlog/machine/routing/history_filter.h"
#include "raftlog/machine/standing.h"

/* Where a replay continues: acked i64, id u64. */
#define CURSOR_BYTES 16u

struct slice acked_key(uint8_t key[ACKED_KEY_BYTES], uint32_t queue,
                       int64_t acked_ms, uint64_t id)
{
    bytes_put_u32(key, queue);
    bytes_put_i64(key + 4, acked_ms);
    bytes_put_u64(key + 12, id);
    return slice_of(key, ACKED_KEY_BYTES);
}

static struct slice look_key(uint8_t key[12], uint32_t queue, uint64_t id)
{
    bytes_put_u32(key, queue);
    bytes_put_u64(key + 4, id);
    return slice_of(key, 12);
}

static bool over_space(const struct queue *q)
{
    int64_t most = q->config.value[QUEUE_retain_acked_bytes];

    return most != 0 && q->acked_bytes > (uint64_t)most;
}

static int64_t end_of(const struct machine *m, const struct queue *q, int64_t acked_ms)
{
    return seen_time_end_of(MACHINE_GAPS(m, gap_ends_acked), acked_ms,
                            q->config.value[QUEUE_retain_acked]);
}

/* The ttl and the keys are those of a live message. */
static void leave_live(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    struct slice value;

    if (slot->expires_ms != 0 &&
        due_find(m, q->number, LANE_EXPIRE, slot->expires_ms, id, &value)) {
        store_drop(m->store, TREE_DUE);
    }
    slot->expires_ms = 0;
    if ((slot->flags & SLOT_KEYED) != 0 && !acked_keeps_keys(q, slot)) {
        keys_forget(m, q->number, id);
    }
    if (slot->arrival == 0) {
        place_unmove(m, id, slot);
    } /* else the queue it was sent to would take it for leased */
    q->bytes -= slot->bytes;
}

void acked_keep(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    uint8_t bytes[SLOT_BYTES_MAX];
    uint8_t key[ACKED_KEY_BYTES];
    uint8_t word[8];

    if (q->config.value[QUEUE_retain_acked] == 0) {
        (void)place_forget(m, q, id, slot); /* one at a time: no budget needed */
        return;
    }
    leave_live(m, q, id, slot);
    charge_slot_stored(m, q, slot);
    store_put(m->store, TREE_ACKED, acked_key(key, q->number, m->now_ms, id),
              slice_of(bytes, slot_encode(slot, bytes)));
    bytes_put_i64(word, m->now_ms);
    store_put(m->store, TREE_ACKED_AT, look_key(key, q->number, id), slice_of(word, 8));
    q->acked++;
    q->acked_bytes += slot->bytes;
    queue_changed(&m->queues, q);
    queue_expect(&m->queues, q, LANE_CHORE, end_of(m, q, m->now_ms));
    for (uint32_t i = 0; over_space(q) && !STEP_REACHED(ACKED_DROPS, i); i++) {
        (void)acked_drop_oldest(m, q, INT64_MAX);
    }
    if (over_space(q)) {
        queue_expect(&m->queues, q, LANE_CHORE, m->now_ms);
    }
}

bool acked_when(struct machine *m, const struct queue *q, uint64_t id, int64_t *acked_ms)
{
    uint8_t key[12];
    struct slice value;

    if (q->acked == 0 ||
        !store_get(m->store, TREE_ACKED_AT, look_key(key, q->number, id), &value)) {
        return false;
    }
    *acked_ms = value.len == 8 ? bytes_get_i64(value.data) : 0;
    return true;
}

bool acked_has_succeeded(struct machine *m, const struct queue *q, uint64_t id,
                         int64_t *acked_ms)
{
    uint8_t key[ACKED_KEY_BYTES];
    struct slice value;
    struct slot slot;

    return acked_when(m, q, id, acked_ms) &&
           store_get(m->store, TREE_ACKED, acked_key(key, q->number, *acked_ms, id), &value) &&
           place_slot(m, value, &slot) && (slot.flags & SLOT_NO_SUCCESS) == 0;
}

bool acked_has_record(struct machine *m, const struct queue *q, uint64_t id)
{
    uint8_t key[12];
    struct slice value;

    return store_get(m->store, TREE_ACKED_AT, look_key(key, q->number, id), &value);
}

bool acked_holds(struct machine *m, const struct queue *q, uint64_t id)
{
    int64_t acked_ms;

    return acked_when(m, q, id, &acked_ms);
}

bool acked_oldest(struct machine *m, const struct queue *q, int64_t from_ms,
                  uint64_t from_id, int64_t *acked_ms, uint64_t *id, struct slot *slot)
{
    uint8_t from[ACKED_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_ACKED, acked_key(from, q->number, from_ms, from_id),
                    &key, &value) ||
        bytes_get_u32(key.data) != q->number) {
        store_expect(m->store, from_ms > 0 || from_id > 0 || q->acked == 0); /* I20 */
        return false;
    }
    *acked_ms = bytes_get_i64(key.data + 4);
    *id = bytes_get_u64(key.data + 12);
    return place_slot(m, value, slot);
}

bool acked_list_ids(struct machine *m, const struct queue *q, uint64_t from_id,
                    uint64_t until_id, uint64_t *ids, uint32_t capacity, uint32_t *count)
{
    uint8_t from[12];
    struct slice key;
    struct slice value;
    bool more = store_seek(m->store, TREE_ACKED_AT, look_key(from, q->number, from_id),
                           &key, &value);

    *count = 0;
    while (more && key.len == sizeof from && bytes_get_u32(key.data) == q->number &&
           bytes_get_u64(key.data + 4) < until_id) {
        if (*count == capacity) {
            return false;
        }
        ids[(*count)++] = bytes_get_u64(key.data + 4);
        more = store_next(m->store, TREE_ACKED_AT, &key, &value);
    }
    return true;
}

/* Out of both trees; the cursor is on the entry. One that was purged is in no count. */
static bool leave(struct machine *m, struct queue *q, uint64_t id,
                  const struct slot *slot)
{
    bool purged = place_is_purged(q, id, slot);
    uint8_t key[12];

    store_drop(m->store, TREE_ACKED);
    (void)store_delete(m->store, TREE_ACKED_AT, look_key(key, q->number, id));
    if ((q->flags & QUEUE_ROUTED) != 0) {
        history_filter_forget(m, q, id);
    }
    if (!purged) {
        q->acked--;
        q->acked_bytes -= slot->bytes;
        q->side_bytes -= charge_of_slot(slot);
        queue_changed(&m->queues, q);
    }
    return !purged;
}

/* Remove the records of a message that has left both trees. Returns their number. */
static uint32_t discard(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    if (!acked_keeps_keys(q, slot)) {
        slot->flags &= (uint16_t)~SLOT_KEYED; /* its keys are gone already */
    }
    return place_sweep_acked(m, q, id, slot);
}

bool acked_drop_oldest(struct machine *m, struct queue *q, int64_t before_ms)
{
    int64_t acked_ms;
    uint64_t id;
    struct slot slot;

    if (!acked_oldest(m, q, 0, 0, &acked_ms, &id, &slot) || acked_ms >= before_ms) {
        return false;
    }
    (void)leave(m, q, id, &slot);
    (void)discard(m, q, id, &slot);
    return true;
}

void acked_sweep(struct machine *m, struct queue *q, uint32_t *budget)
{
    const int64_t past_ms = seen_time_latest_start(
        MACHINE_GAPS(m, gap_ends_acked), m->now_ms,
        PLANTED(acked_forgotten_early) ? 0 : q->config.value[QUEUE_retain_acked]);

    while (*budget > 0 && acked_drop_oldest(m, q, over_space(q) ? INT64_MAX
                                                               : past_ms + 1)) {
        --*budget;
    }
    acked_expect(m, q);
}

void acked_expect(struct machine *m, struct queue *q)
{
    int64_t acked_ms;
    uint64_t id;
    struct slot slot;

    if (q->acked != 0 && acked_oldest(m, q, 0, 0, &acked_ms, &id, &slot)) {
        queue_expect(&m->queues, q, LANE_CHORE,
                     over_space(q) ? m->now_ms : end_of(m, q, acked_ms));
    }
}

uint32_t acked_remove_purged(struct machine *m, struct queue *q, struct slice value,
                             uint64_t id)
{
    struct slot slot;

    if (!place_slot(m, value, &slot) || !place_is_purged(q, id, &slot)) {
        return 0;
    }
    (void)leave(m, q, id, &slot);
    return discard(m, q, id, &slot) / 16;
}

/* ---- replay ---- */

int check_replay(struct machine *m, const struct op_replay *op, struct op_error *error)
{
    const struct queue *q = queue_find(&m->queues, op->queue);

    if (q == NULL) {
        return refuse_queue(&m->arena, error, op->queue);
    }
    if (op->cursor.data != NULL &&
        (op->cursor.len != CURSOR_BYTES || bytes_get_i64(op->cursor.data) < 0)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "cursor",
                      "the cursor is not valid for this request");
    }
    if (q->config.value[QUEUE_retain_acked] == 0 && q->acked == 0 &&
        !backfill_can_replay(m, q, op) && !(op->has_id && backfill_copy_source(m, q) != NULL)) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "queue",
                      "the queue keeps no acked messages: set retain_acked to keep "
                      "those that are acked from now on");
    }
    return HF_OK;
}

/* As if it had just come, under its old id; old receipts are stale. */
static void come_back(struct machine *m, struct queue *q, uint64_t id, struct slot *slot)
{
    const struct place ready = {.state = MESSAGE_READY};

    standing_forget_delivery(slot);
    slot->position_ms = m->now_ms;
    slot->first_received_ms = 0;
    slot->since_ms = 0;
    slot->deliveries = 0;
    slot->failures = 0;
    standing_start_anew(slot);
    suspect_clear(slot);
    counter_renew(m, &slot->epoch);
    counter_renew(m, &slot->version);
    q->bytes += slot->bytes;
    if ((slot->flags & SLOT_KEYED) != 0) {
        keys_move(m, q->number, q->number, id);
    }
    place_put(m, q, id, slot, ready);
    once_take(m, q, id);
    m->chain = machine_mix(m->chain, id);
}

static int check_room(struct machine *m, struct queue *q, const struct slot *slot,
                      struct op_error *error)
{
    const struct arrival a = {.source = SOURCE_REPLAY, .messages = 1, .bytes = slot->bytes};
    const enum admission answer = admit(m, q, &a);
    const bool never_fits = answer == ADMIT_FULL && slot->bytes > queue_largest(q);

    return admit_status(m, q, &a, never_fits ? ADMIT_TOO_LARGE : answer, error);
}

bool acked_find(struct machine *m, const struct queue *q, uint64_t id, struct slot *slot)
{
    uint8_t look[12];
    uint8_t key[ACKED_KEY_BYTES];
    struct slice wanted;
    struct slice found;
    struct slice value;

    if (id == 0 ||
        !store_get(m->store, TREE_ACKED_AT, look_key(look, q->number, id), &value) ||
        value.len != 8) {
        return false;
    }
    wanted = acked_key(key, q->number, bytes_get_i64(value.data), id);
    if (!store_seek(m->store, TREE_ACKED, wanted, &found, &value) ||
        !slice_equal(found, wanted)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return place_slot(m, value, slot);
}

static int replay_one(struct machine *m, struct queue *q, uint64_t id,
                      struct op_error *error)
{
    struct slot slot;

    if (!acked_find(m, q, id, &slot)) {
        return refuse(&m->arena, error, HF_E_MESSAGE_NOT_FOUND, "id",
                      "no acked message with this id is kept in this queue");
    }
    if (place_is_purged(q, id, &slot)) {
        return refuse(&m->arena, error, HF_E_MESSAGE_NOT_FOUND, "id",
                      "the message was purged");
    }
    if (check_room(m, q, &slot, error) != HF_OK) {
        return error->status;
    }
    if (once_is_taken(m, q, id)) {
        return once_refuse_taken(m, error);
    }
    (void)leave(m, q, id, &slot);
    come_back(m, q, id, &slot);
    return HF_OK;
}

/* A replay changes the times in the slot, so ask the message itself. */
static bool was_due_before(struct machine *m, uint64_t id, struct optional_ms from)
{
    struct message message;

    return from.set && message_peek(m->store, id, &message) &&
           message.position_ms < from.value;
}

static struct slice replay_cursor(struct machine *m, int64_t acked_ms, uint64_t id)
{
    uint8_t *at = apply_array(m, CURSOR_BYTES, 1);

    if (at == NULL) {
        return (struct slice){0};
    }
    bytes_put_i64(at, acked_ms);
    bytes_put_u64(at + 8, id);
    return slice_of(at, CURSOR_BYTES);
}

void acked_replay_ranges(const struct queue *q, const struct op_replay *op, struct place_ranges *out)
{
    uint8_t key[ACKED_KEY_BYTES];
    const struct slice from = acked_key(key, q->number, op->from.set ? op->from.value : 0, 0);

    if (op->cursor.len == CURSOR_BYTES) {
        memcpy(key + 4, op->cursor.data, CURSOR_BYTES);
    }
    if (!op->has_id) {
        place_ranges_add(out, q, TREE_ACKED, from);
    }
}

void apply_replay(struct machine *m, const struct apply *a)
{
    const struct op_replay *op = &a->request->replay;
    struct op_error *error = &a->reply->error;
    struct queue *q;
    uint64_t count = 0;
    uint32_t budget = STEP(REPLAY_RECORDS);
    int64_t from_ms = op->from.set ? op->from.value : 0;
    uint64_t from_id = 0;
    int64_t to_ms = op->to.set ? op->to.value : INT64_MAX;

    if (check_replay(m, op, error) != HF_OK) {
        return;
    }
    q = queue_find(&m->queues, op->queue);
    if (backfill_can_replay(m, q, op)) {
        backfill_replay(m, a, q);
        return;
    }
    if (op->has_id) {
        struct queue *history = backfill_copy_source(m, q);

        if ((history != NULL && !acked_has_record(m, q, op->id.low)
                 ? backfill_copy_again(m, q, history, op->id, error)
                 : replay_one(m, q, op->id.low, error)) == HF_OK) {
            a->reply->count.count = 1;
        }
        return;
    }
    if (op->cursor.data != NULL) {
        from_ms = bytes_get_i64(op->cursor.data);
        from_id = bytes_get_u64(op->cursor.data + 8);
    }
    while (!STEP_HIT(REPLAY_RECORDS, budget-- == 0)) {
        int64_t acked_ms;
        uint64_t id;
        struct slot slot;
        bool early;

        if (!acked_oldest(m, q, from_ms, from_id, &acked_ms, &id, &slot) || acked_ms >= to_ms) {
            a->reply->count.count = count;
            return;
        }
        early = was_due_before(m, id, op->due_from);
        if (early || (!place_is_purged(q, id, &slot) && once_is_taken(m, q, id))) {
            a->reply->count.skipped += !early;
            from_ms = acked_ms;
            from_id = id + 1;
            continue;
        }
        if (!place_is_purged(q, id, &slot) &&
            check_room(m, q, &slot, count == 0 ? error : &(struct op_error){0}) != HF_OK) {
            break;
        }
        if (leave(m, q, id, &slot)) {
            const uint32_t keys = keys_cost(m, id, &slot);

            budget -= keys < budget ? keys : budget;
            come_back(m, q, id, &slot);
            count++;
        } else {
            (void)discard(m, q, id, &slot);
        }
    }
    if (!op->due_from.set && a->reply->count.skipped == STEP(REPLAY_RECORDS)) {
        /* Without a cursor, the next request would skip the same messages. */
        (void)refuse(&m->arena, error, HF_E_IN_USE, "from",
                     "other messages in the queue have the dedup ids of the next %u: "
                     "replay with due_from, which continues after them",
                     STEP(REPLAY_RECORDS));
    }
    a->reply->count.count = count;
    a->reply->count.more = count != 0 || error->status == HF_OK;
    if (op->due_from.set && a->reply->count.more) {
        a->reply->count.cursor = replay_cursor(m, from_ms, from_id);
    }
}
