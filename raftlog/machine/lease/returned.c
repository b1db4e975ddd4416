/* returned.c: see returned.h. */
#include "raftlog/machine/lease/returned.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/standing.h"
#include "raftlog/machine/sweep.h"

enum section { SECTION_LEFT_GROUP = 1, SECTION_RETRIES, SECTION_GROUPED_RETRIES };

bool returned_is_of_kind(const struct machine *m, const struct slot *slot,
                         enum returned_kind kind)
{
    if (m->level < LEVEL_RETURNED) {
        return false;
    }
    return kind == RETURNED_LEFT_GROUP
               ? group_select_may_have_left(slot)
               : standing_of(m->level, MESSAGE_READY, slot) == STANDING_RETRY_DUE;
}

/* ---- keys ---- */

struct slice returned_key(uint8_t key[RETURNED_KEY_MAX], enum returned_kind kind,
                          struct slice ready)
{
    CHECK(ready.len >= 4 && ready.len < RETURNED_KEY_MAX);
    const uint32_t queue = bytes_get_u32(ready.data);

    bytes_put_u32(key, queue | GROUPED_BIT);
    key[4] = kind == RETURNED_LEFT_GROUP  ? SECTION_LEFT_GROUP
             : (queue & GROUPED_BIT) == 0 ? SECTION_RETRIES
                                          : SECTION_GROUPED_RETRIES;
    memcpy(key + RETURNED_PREFIX_BYTES, ready.data + 4, ready.len - 4);
    return slice_of(key, ready.len + 1);
}

bool returned_is_key(struct slice indexed)
{
    if (indexed.len < RETURNED_PREFIX_BYTES ||
        (bytes_get_u32(indexed.data) & GROUPED_BIT) == 0) {
        return false;
    }
    switch (indexed.data[4]) {
    case SECTION_LEFT_GROUP:
    case SECTION_RETRIES:
        return indexed.len == READY_KEY_BYTES + 1;
    case SECTION_GROUPED_RETRIES:
        return indexed.len == GROUPED_KEY_BYTES + 1;
    default:
        return false;
    }
}

enum returned_kind returned_kind_of(struct slice indexed)
{
    return indexed.data[4] == SECTION_LEFT_GROUP ? RETURNED_LEFT_GROUP
                                                 : RETURNED_RETRIES;
}

struct slice returned_ready_key(uint8_t key[GROUPED_KEY_BYTES], struct slice indexed)
{
    CHECK(returned_is_key(indexed));
    const uint32_t queue = bytes_get_u32(indexed.data);

    bytes_put_u32(
        key, indexed.data[4] == SECTION_GROUPED_RETRIES ? queue : queue & ~GROUPED_BIT);
    memcpy(key + 4, indexed.data + RETURNED_PREFIX_BYTES,
           indexed.len - RETURNED_PREFIX_BYTES);
    return slice_of(key, indexed.len - 1);
}

/* ---- records ---- */

/* Write the keys of a message's records, and return how many it has. All are made before the first
 * write, because `ready` may be borrowed from the store. */
static uint32_t list_keys(const struct machine *m, struct slice ready,
                          const struct slot *slot,
                          uint8_t keys[RETURNED_KINDS][RETURNED_KEY_MAX])
{
    uint32_t count = 0;

    for (int kind = 0; kind < RETURNED_KINDS; kind++) {
        if (returned_is_of_kind(m, slot, (enum returned_kind)kind)) {
            (void)returned_key(keys[count++], (enum returned_kind)kind, ready);
        }
    }
    return count;
}

void returned_note_ready(const struct machine *m, struct queue *q)
{
    if (q->ready == 0 && m->level >= LEVEL_RETURNED) {
        q->flags |= QUEUE_RETURNED_INDEXED;
    }
}

void returned_enter(struct machine *m, struct queue *q, struct slice ready,
                    const struct slot *slot)
{
    uint8_t keys[RETURNED_KINDS][RETURNED_KEY_MAX];
    uint8_t floor[8];

    bytes_put_u64(floor, q->floor_id);
    for (uint32_t i = list_keys(m, ready, slot, keys); i > 0; i--) {
        store_put(m->store, TREE_RETRYING, slice_of(keys[i - 1], ready.len + 1),
                  slice_of(floor, sizeof floor));
    }
}

void returned_leave(struct machine *m, struct slice ready, const struct slot *slot)
{
    uint8_t keys[RETURNED_KINDS][RETURNED_KEY_MAX];

    for (uint32_t i = list_keys(m, ready, slot, keys); i > 0; i--) {
        /* A message from before level 11 may have no record yet. */
        (void)store_delete(m->store, TREE_RETRYING,
                           slice_of(keys[i - 1], ready.len + 1));
    }
}

/* ---- searches ---- */

static bool is_complete(const struct machine *m, const struct queue *q)
{
    return m->level >= LEVEL_RETURNED &&
           (q->ready == 0 || (q->flags & QUEUE_RETURNED_INDEXED) != 0);
}

bool returned_seek(struct machine *m, const struct queue *q, enum returned_kind kind,
                   struct slice from, struct slice *key, struct slice *value)
{
    uint8_t start[RETURNED_KEY_MAX];
    uint8_t ready[GROUPED_KEY_BYTES];

    if (!is_complete(m, q)) {
        return store_seek(m->store, TREE_READY, from, key, value);
    }
    return store_seek(m->store, TREE_RETRYING, returned_key(start, kind, from), key,
                      value) &&
           returned_is_key(*key) &&
           memcmp(key->data, start, RETURNED_PREFIX_BYTES) == 0 &&
           store_seek(m->store, TREE_READY, returned_ready_key(ready, *key), key,
                      value);
}

void returned_add_range(const struct queue *q, enum returned_kind kind,
                        struct slice from, struct place_ranges *out)
{
    uint8_t start[RETURNED_KEY_MAX];

    if ((q->flags & QUEUE_RETURNED_INDEXED) != 0) {
        place_ranges_add(out, q, TREE_RETRYING, returned_key(start, kind, from));
    } else {
        place_ranges_add(out, q, TREE_READY, from);
    }
}

/* ---- messages from before level 11 ---- */

bool returned_needs_sweep(const struct machine *m, const struct queue *q)
{
    return m->level >= LEVEL_RETURNED && !is_complete(m, q) &&
           (q->flags & (QUEUE_RETURNED_INDEXING | QUEUE_HOLDING)) == 0;
}

void returned_begin_sweep(struct machine *m, struct queue *q)
{
    q->flags |= QUEUE_RETURNED_INDEXING | QUEUE_SWEEPING;
    queue_changed(&m->queues, q);
    sweep_restart(m, q);
    sweep_expect(m, q);
}

void returned_touch_queues(struct machine *m)
{
    for (uint32_t i = 0; i < m->queues.count; i++) {
        if (returned_needs_sweep(m, m->queues.all[i])) {
            queue_touch(&m->queues, m->queues.all[i]);
        }
    }
}

void returned_end_sweep(struct queue *q)
{
    if ((q->flags & QUEUE_RETURNED_INDEXING) != 0) {
        q->flags = (q->flags & ~QUEUE_RETURNED_INDEXING) | QUEUE_RETURNED_INDEXED;
    }
}
