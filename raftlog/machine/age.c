/* age.c: see age.h. */
#include "raftlog/machine/age.h"

#include "proto/bytes.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/sweep.h"

struct slice age_key(uint8_t key[AGE_KEY_BYTES], uint32_t queue, int64_t position_ms,
                     uint64_t id)
{
    bytes_put_u32(key, queue);
    bytes_put_i64(key + 4, position_ms);
    bytes_put_u64(key + 12, id);
    return slice_of(key, AGE_KEY_BYTES);
}

bool age_covers(const struct machine *m, uint32_t rank)
{
    return m->level >= 4 && rank > LIMIT_PRIORITY;
}

bool age_is_complete(const struct queue *q)
{
    return (q->flags & (QUEUE_AGE_INDEXED | QUEUE_SWEEPING)) == QUEUE_AGE_INDEXED;
}

bool age_needs_search(const struct queue *q, uint64_t rank, uint32_t searched)
{
    return age_is_complete(q)
               ? rank <= LIMIT_PRIORITY
               : rank <= UINT32_MAX && !STEP_REACHED(RANKS_SEARCHED, searched);
}

/* ---- records ---- */

static bool belongs(const struct machine *m, const struct slot *slot)
{
    return age_covers(m, slot->priority) &&
           !slot_is_in_group(slot->flags, MESSAGE_READY);
}

void age_put(struct machine *m, const struct queue *q, uint64_t id,
             const struct slot *slot)
{
    uint8_t key[AGE_KEY_BYTES];
    uint8_t rank[4];

    if (belongs(m, slot)) {
        bytes_put_u32(rank, slot->priority);
        store_put(m->store, TREE_AGE, age_key(key, q->number, slot->position_ms, id),
                  slice_of(rank, sizeof rank));
    }
}

void age_remove(struct machine *m, const struct queue *q, uint64_t id,
                const struct slot *slot)
{
    uint8_t key[AGE_KEY_BYTES];

    if (belongs(m, slot)) {
        /* A message from before level 4 may have no record. */
        (void)store_delete(m->store, TREE_AGE,
                           age_key(key, q->number, slot->position_ms, id));
    }
}

bool age_first(struct machine *m, const struct queue *q, int64_t position_ms,
               uint64_t id, struct age_entry *out)
{
    uint8_t from[AGE_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_AGE, age_key(from, q->number, position_ms, id), &key,
                    &value)) {
        return false;
    }
    if (key.len != AGE_KEY_BYTES || value.len != 4) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    if (bytes_get_u32(key.data) != q->number) {
        return false;
    }
    *out = (struct age_entry){bytes_get_i64(key.data + 4), bytes_get_u64(key.data + 12),
                              bytes_get_u32(value.data)};
    return true;
}

bool age_find_ready(struct machine *m, const struct queue *q,
                    const struct age_entry *entry, struct slot *slot)
{
    uint8_t at[READY_KEY_BYTES];
    struct slice wanted =
        ready_key(at, q->number, entry->rank, entry->position_ms, entry->id);
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_READY, wanted, &key, &value) ||
        !slice_equal(key, wanted)) {
        /* Every record in `age` must have an entry in `ready` (I23). */
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return place_slot(m, value, slot);
}

/* ---- queues from before level 4 ---- */

bool age_is_due(const struct machine *m, const struct queue *q)
{
    return m->level >= 4 && (q->flags & QUEUE_AGE_INDEXED) == 0 &&
           q->ready > q->grouped;
}

void age_begin(struct machine *m, struct queue *q)
{
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    struct slice value;

    q->flags |= QUEUE_AGE_INDEXED;
    queue_changed(&m->queues, q);
    if (store_seek(m->store, TREE_READY,
                   ready_key(from, q->number, LIMIT_PRIORITY + 1, 0, 0), &key,
                   &value) &&
        bytes_get_u32(key.data) == q->number) {
        q->flags |= QUEUE_SWEEPING;
        sweep_restart(m, q);
        sweep_expect(m, q);
    }
}

void age_touch_queues(struct machine *m)
{
    for (uint32_t i = 0; i < m->queues.count; i++) {
        if (age_is_due(m, m->queues.all[i])) {
            queue_touch(&m->queues, m->queues.all[i]);
        }
    }
}
