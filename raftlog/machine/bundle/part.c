/* part.c: see part.h. */
#include "raftlog/machine/bundle/part.h"

#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/bundle/final_job.h"
#include "raftlog/machine/bundle/repeat.h"
#include "raftlog/machine/history/outcome.h"
#include "raftlog/machine/standing.h"

/* The bundle that a part names. It may be gone. */
struct owner {
    struct queue *queue;
    uint64_t number;
};

static uint64_t *counter_of(struct bundle *b, enum part_count count)
{
    uint64_t *const counters[] = {[COUNT_PENDING] = &b->pending,
                                  [COUNT_DEAD] = &b->dead,
                                  [COUNT_SUCCEEDED] = &b->succeeded,
                                  [COUNT_REMOVED] = &b->removed};

    return counters[count];
}

static enum part_count count_of(enum part_state state)
{
    return state == PART_PENDING ? COUNT_PENDING : COUNT_DEAD;
}

static bool owner_of_field(struct machine *m, struct slice field, struct owner *out)
{
    if (field.len != PART_FIELD_BYTES) {
        return false;
    }
    out->queue = queue_find_number(&m->queues, bytes_get_u32(field.data));
    out->number = bytes_get_u64(field.data + 4);
    return out->queue != NULL && (out->queue->flags & QUEUE_DELETED) == 0 &&
           out->queue->bundle_bytes != 0;
}

static bool owner_of_part(struct machine *m, uint64_t id, struct owner *out)
{
    uint8_t copy[PART_FIELD_BYTES];
    struct slice field = {0};

    return message_field(m->store, id, FIELD_PART_OF, copy, sizeof copy, &field) ==
               HF_OK &&
           owner_of_field(m, field, out);
}

bool part_bundle(struct machine *m, uint64_t id, struct bundle *b)
{
    struct owner owner;

    return owner_of_part(m, id, &owner) && bundle_peek(m, owner.queue, owner.number, b);
}

/* ---- counting ---- */

static void add(struct machine *m, struct bundle *b, uint64_t id, enum part_count count)
{
    static const uint8_t nothing[1];
    uint8_t key[BUNDLE_PART_KEY_BYTES];

    if (count == COUNT_PENDING || count == COUNT_DEAD) {
        store_put(m->store, TREE_BUNDLE,
                  bundle_part_key(key, b, count == COUNT_DEAD, id),
                  slice_of(nothing, sizeof nothing));
    }
    ++*counter_of(b, count);
    bundle_store(m, b);
    if (bundle_is_complete(b)) {
        final_job_note(m, b);
    } else if (b->state == BUNDLE_FINISHED && b->pending == 0) {
        ending_announce(m, b->queue,
                        b->number); /* Dead parts were retried after its end. */
    }
}

/* Returns false if the part is not counted so, because its bundle is being forgotten. */
static bool take(struct machine *m, struct bundle *b, uint64_t id,
                 enum part_count count)
{
    uint8_t key[BUNDLE_PART_KEY_BYTES];

    if (!store_delete(m->store, TREE_BUNDLE,
                      bundle_part_key(key, b, count == COUNT_DEAD, id))) {
        return false;
    }
    store_expect(m->store, *counter_of(b, count) > 0);
    --*counter_of(b, count);
    return true;
}

/* Count a part anew, whether it is pending or dead now. */
static void count_as(struct machine *m, struct owner owner, uint64_t id,
                     enum part_count to)
{
    struct bundle b;

    if (bundle_load(m, owner.queue, owner.number, &b) &&
        (take(m, &b, id, COUNT_PENDING) || take(m, &b, id, COUNT_DEAD))) {
        add(m, &b, id, to);
    }
}

/* ---- late counts ---- */

static struct slice late_key(uint8_t at[BUNDLE_LATE_KEY_BYTES], struct owner owner,
                             uint64_t id)
{
    (void)bundle_key(at, owner.queue->number, BUNDLE_KEY_LATE, owner.number);
    bytes_put_u64(at + BUNDLE_KEY_BYTES, id);
    return slice_of(at, BUNDLE_LATE_KEY_BYTES);
}

static bool find_late(struct machine *m, struct slice key, enum part_count *count)
{
    struct slice value;

    if (!store_get(m->store, TREE_BUNDLE, key, &value) ||
        !bundle_is_sound(key, value)) {
        return false;
    }
    *count = (enum part_count)value.data[0];
    return true;
}

/* A part ends only once, although its acked message may be discarded later. */
static void put_late(struct machine *m, struct owner owner, uint64_t id,
                     enum part_count to)
{
    uint8_t room[BUNDLE_LATE_KEY_BYTES];
    const struct slice key = late_key(room, owner, id);
    const uint8_t value = (uint8_t)to;
    enum part_count earlier;

    if (!find_late(m, key, &earlier) || earlier < COUNT_SUCCEEDED) {
        store_put(m->store, TREE_BUNDLE, key, slice_of(&value, sizeof value));
    }
}

/* This must come before any further change of the part's count. */
static void apply_late(struct machine *m, struct owner owner, uint64_t id)
{
    uint8_t key[BUNDLE_LATE_KEY_BYTES];
    enum part_count count;

    if ((owner.queue->flags & QUEUE_RECOUNTING) != 0 &&
        find_late(m, late_key(key, owner, id), &count)) {
        (void)store_delete(m->store, TREE_BUNDLE, slice_of(key, sizeof key));
        count_as(m, owner, id, count);
    }
}

void part_count_late(struct machine *m, struct queue *q, uint32_t *budget)
{
    uint8_t from[BUNDLE_KEY_BYTES];
    struct slice key;
    struct slice value;

    q->flags |= QUEUE_RECOUNTING;
    queue_changed(&m->queues, q);
    while (store_seek(m->store, TREE_BUNDLE,
                      bundle_key(from, q->number, BUNDLE_KEY_LATE, 0), &key, &value) &&
           key.len == BUNDLE_LATE_KEY_BYTES &&
           memcmp(key.data, from, BUNDLE_PREFIX_BYTES) == 0) {
        const struct owner owner = {q, bytes_get_u64(key.data + BUNDLE_PREFIX_BYTES)};

        if (*budget == 0) {
            bundle_expect(m, q);
            return;
        }
        --*budget;
        store_expect(m->store, bundle_is_sound(key, value));
        apply_late(m, owner, bytes_get_u64(key.data + BUNDLE_KEY_BYTES));
    }
    q->flags &= ~QUEUE_RECOUNTING;
}

/* ---- what happens to a part ---- */

static void recount(struct machine *m, uint64_t id, enum part_count to)
{
    struct owner owner;

    if (owner_of_part(m, id, &owner)) {
        BLAME(m, owner.queue->number);

        if (bundle_owner_is_frozen(m, owner.queue)) {
            put_late(m, owner, id, to);
        } else {
            apply_late(m, owner, id);
            count_as(m, owner, id, to);
        }
    }
}

/* The send may have changed the stored bundle, so this loads it again. */
static void remember(struct machine *m, struct owner owner, struct slice key,
                     const struct op_send_result *result)
{
    struct bundle b;

    if (!bundle_load(m, owner.queue, owner.number, &b)) {
        store_fail(m->store, HF_E_CORRUPT);
        return;
    }
    repeat_remember(m, &b, key, result);
    if (result->duplicate && !result->replaced) {
        b.duplicates++;
        b.removed++;
    }
    bundle_store(m, &b);
}

void part_send(struct machine *m, struct queue *q, const struct op_send_entry *e,
               struct op_send_result *result)
{
    struct queue *owner =
        e->bundle_queue.data != NULL ? queue_find(&m->queues, e->bundle_queue) : q;
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): `q` is never NULL. */
    BLAME(m, owner != NULL ? owner->number : q->number);
    uint8_t room[BUNDLE_REPEAT_KEY_BYTES];
    uint8_t field[PART_FIELD_BYTES];
    struct op_send_entry part = *e;
    struct slice key;
    struct bundle b;

    if (owner != NULL && bundle_owner_is_frozen(m, owner)) {
        (void)frozen_refuse_queue(m, owner, &m->arena, &result->error);
        return;
    }
    if (bundle_require(m, owner, e->bundle, &m->arena, &b, &result->error) != HF_OK) {
        return;
    }
    key = repeat_key(room, &b, q, e);
    if (key.data != NULL && repeat_find(m, key, result)) {
        return;
    }
    if (bundle_has_ended(&b)) {
        (void)bundle_refuse_ended(&b, &m->arena, &result->error);
        return;
    }
    if (key.data != NULL &&
        budget_check_message(m, b.queue, repeat_charge(key), &result->error) != HF_OK) {
        return;
    }
    bytes_put_u32(field, b.queue->number);
    bytes_put_u64(field + 4, b.number);
    part.part_of = slice_of(field, sizeof field);
    send_message(m, q, &part, result);
    if (key.data != NULL && result->error.status == HF_OK) {
        remember(m, (struct owner){b.queue, b.number}, key, result);
    }
}

void part_join(struct machine *m, uint64_t id, struct slot *slot, struct slice field)
{
    struct owner owner;
    struct bundle b;

    if (!owner_of_field(m, field, &owner)) {
        store_fail(m->store, HF_E_CORRUPT);
        return;
    }
    BLAME(m, owner.queue->number);
    apply_late(m, owner, id); /* A replacement keeps the id. */
    if (!bundle_load(m, owner.queue, owner.number, &b)) {
        store_fail(m->store, HF_E_CORRUPT);
        return;
    }
    slot->part = PART_PENDING;
    add(m, &b, id, COUNT_PENDING);
}

void part_enters(struct machine *m, uint64_t id, struct slot *slot,
                 enum message_state state)
{
    const enum part_state next = standing_rules(m->level, state, slot).part;

    if (slot->part == PART_DEAD_LETTER ||
        (PLANTED(kicked_part_stays_dead) && slot->part == PART_PARKED)) {
        return;
    }
    if (count_of(next) != count_of((enum part_state)slot->part)) {
        recount(m, id, count_of(next));
    }
    slot->part = (uint8_t)next;
}

/* The tests plant a fault in each way of leaving, to show that the model finds it. */
static bool is_miscounted(enum ending_kind kind)
{
    return (PLANTED(cancelled_part_succeeds) && kind == ENDING_CANCELLED) ||
           (PLANTED(expired_part_succeeds) && kind == ENDING_EXPIRED) ||
           (PLANTED(purged_part_succeeds) && kind == ENDING_PURGED) ||
           (PLANTED(displaced_part_succeeds) && kind == ENDING_DISPLACED) ||
           (PLANTED(deleted_part_succeeds) && kind == ENDING_DELETED) ||
           (PLANTED(dead_part_succeeds) && kind == ENDING_DEAD);
}

enum part_state part_leaves(struct machine *m, uint64_t id, const struct slot *slot,
                            enum ending_kind kind)
{
    enum part_state next = PART_NONE;
    enum part_count count = COUNT_REMOVED;

    if (is_miscounted(kind) ||
        (outcome_words(kind)->state == JOB_DONE && slot->part != PART_DEAD_LETTER)) {
        count = COUNT_SUCCEEDED;
    } else if (kind == ENDING_DEAD || kind == ENDING_MOVED) {
        next = kind == ENDING_DEAD ? PART_DEAD_LETTER : PART_PENDING;
        count = count_of(next);
    }
    if (count != count_of((enum part_state)slot->part)) {
        recount(m, id, count);
    }
    return next;
}

void part_discard(struct machine *m, uint64_t id)
{
    recount(m, id, COUNT_REMOVED);
}
