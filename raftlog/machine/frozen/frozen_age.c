/* frozen_age.c: the age of a frozen queue's oldest ready message, on which alerts depend.
 *
 * It reads the same three indexes as oldest.c. But those may be what is damaged, so nothing here fails
 * the store, and no count or cache is trusted. */
#include "raftlog/machine/frozen/frozen.h"

#include "proto/bytes.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/schedule/due.h"

#include <sys/param.h>

/* The keys of all three indexes end with a position and an id. */
#define TAIL_BYTES 16U

static int64_t position_of(struct slice key)
{
    return bytes_get_i64(key.data + key.len - TAIL_BYTES);
}

static bool is_live(struct machine *m, const struct queue *q, enum store_tree tree,
                    struct slice key, struct slice value)
{
    const uint64_t id = bytes_get_u64(key.data + key.len - sizeof id);
    uint8_t ready[READY_KEY_BYTES];
    struct slot slot;

    if (tree == TREE_DUE) {
        return value.len != 8 || bytes_get_u64(value.data) >= q->floor_id;
    }
    if (tree == TREE_AGE &&
        (value.len != 4 ||
         !store_get(m->store, TREE_READY,
                    ready_key(ready, q->number, bytes_get_u32(value.data),
                              position_of(key), id),
                    &value))) {
        return false;
    }
    return slot_decode(value, &slot) == HF_OK && !place_is_purged(q, id, &slot);
}

/* Lower `oldest_ms` to the first live entry whose key begins as `from` does. */
static void search(struct machine *m, const struct queue *q, enum store_tree tree,
                   struct slice from, int64_t *oldest_ms)
{
    struct slice key;
    struct slice value;
    bool more = store_seek(m->store, tree, from, &key, &value);

    for (uint32_t seen = 0;
         more && !STEP_REACHED(OLDEST_PURGED, seen) && key.len == from.len &&
         memcmp(key.data, from.data, from.len - TAIL_BYTES) == 0;
         seen++) {
        const int64_t position_ms = position_of(key);

        if (position_ms >= 0 && is_live(m, q, tree, key, value)) {
            *oldest_ms = MIN(*oldest_ms, position_ms);
            return;
        }
        more = store_next(m->store, tree, &key, &value);
    }
}

bool frozen_oldest_ready(struct machine *m, const struct queue *q, int64_t *position_ms)
{
    uint8_t ready[READY_KEY_BYTES];
    uint8_t ranked[AGE_KEY_BYTES];
    uint8_t grouped[DUE_KEY_BYTES];

    *position_ms = INT64_MAX;
    for (uint32_t priority = 0; priority <= LIMIT_PRIORITY; priority++) {
        search(m, q, TREE_READY, ready_key(ready, q->number, priority, 0, 0),
               position_ms);
    }
    search(m, q, TREE_AGE, age_key(ranked, q->number, 0, 0), position_ms);
    search(m, q, TREE_DUE, due_key(grouped, q->number, LANE_CHORE, 0, 0), position_ms);
    return *position_ms != INT64_MAX;
}
