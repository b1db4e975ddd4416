/* part.c: see part.h. */
#include "raftlog/machine/bundle/part.h"

#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/bundle/final_job.h"
#include "raftlog/machine/bundle/repeat.h"
#include "raftlog/machine/history/outcome.h"

enum count { COUNT_PENDING, COUNT_DEAD, COUNT_SUCCEEDED, COUNT_REMOVED };

static uint64_t *counter_of(struct bundle *b, enum count count)
{
    uint64_t *const counters[] = {[COUNT_PENDING] = &b->pending,
                                  [COUNT_DEAD] = &b->dead,
                                  [COUNT_SUCCEEDED] = &b->succeeded,
                                  [COUNT_REMOVED] = &b->removed};

    return counters[count];
}

static enum count count_of(enum part_state state)
{
    return state == PART_PENDING ? COUNT_PENDING : COUNT_DEAD;
}

static bool load_by_field(struct machine *m, struct slice field, struct bundle *b)
{
    struct queue *q = field.len == PART_FIELD_BYTES
                          ? queue_find_number(&m->queues, bytes_get_u32(field.data))
                          : NULL;

    return q != NULL && (q->flags & QUEUE_DELETED) == 0 &&
           bundle_load(m, q, bytes_get_u64(field.data + 4), b);
}

bool part_bundle(struct machine *m, uint64_t id, struct bundle *b)
{
    uint8_t copy[PART_FIELD_BYTES];
    struct slice field = {0};

    return message_field(m->store, id, FIELD_PART_OF, copy, sizeof copy, &field) ==
               HF_OK &&
           load_by_field(m, field, b);
}

/* ---- counting ---- */

static void add(struct machine *m, struct bundle *b, uint64_t id, enum count count)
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
static bool take(struct machine *m, struct bundle *b, uint64_t id, enum count count)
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

static void recount(struct machine *m, uint64_t id, enum count from, enum count to)
{
    struct bundle b;

    if (from != to && part_bundle(m, id, &b) && take(m, &b, id, from)) {
        add(m, &b, id, to);
    }
}

/* ---- what happens to a part ---- */

/* The send may have changed the stored bundle, so this loads it again. */
static void remember(struct machine *m, struct slice field, struct slice key,
                     const struct op_send_result *result)
{
    struct bundle b;

    if (!load_by_field(m, field, &b)) {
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
    uint8_t room[BUNDLE_REPEAT_KEY_BYTES];
    uint8_t field[PART_FIELD_BYTES];
    struct op_send_entry part = *e;
    struct slice key;
    struct bundle b;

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
        remember(m, part.part_of, key, result);
    }
}

void part_join(struct machine *m, uint64_t id, struct slot *slot, struct slice field)
{
    struct bundle b;

    if (!load_by_field(m, field, &b)) {
        store_fail(m->store, HF_E_CORRUPT);
        return;
    }
    slot->part = PART_PENDING;
    add(m, &b, id, COUNT_PENDING);
}

void part_enters(struct machine *m, uint64_t id, struct slot *slot,
                 enum message_state state)
{
    const enum part_state next = state == MESSAGE_PARKED ? PART_PARKED : PART_PENDING;

    if (slot->part == PART_DEAD_LETTER ||
        (PLANTED(kicked_part_stays_dead) && slot->part == PART_PARKED)) {
        return;
    }
    recount(m, id, count_of((enum part_state)slot->part), count_of(next));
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
    enum count count = COUNT_REMOVED;

    if (is_miscounted(kind) ||
        (outcome_words(kind)->state == JOB_DONE && slot->part != PART_DEAD_LETTER)) {
        count = COUNT_SUCCEEDED;
    } else if (kind == ENDING_DEAD || kind == ENDING_MOVED) {
        next = kind == ENDING_DEAD ? PART_DEAD_LETTER : PART_PENDING;
        count = count_of(next);
    }
    recount(m, id, count_of((enum part_state)slot->part), count);
    return next;
}

void part_discard(struct machine *m, uint64_t id)
{
    struct bundle b;

    if (part_bundle(m, id, &b) &&
        (take(m, &b, id, COUNT_PENDING) || take(m, &b, id, COUNT_DEAD))) {
        add(m, &b, id, COUNT_REMOVED);
    }
}
