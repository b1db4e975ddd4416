/* deferred.c: see deferred.h. */
#include "raftlog/machine/cost/deferred.h"

#include "proto/bytes.h"
#include "raftlog/machine/admission/displace.h"
#include "raftlog/machine/lease/run_return.h"
#include "raftlog/machine/removal.h"

void deferred_put(struct machine *m, struct slice key, struct slice value)
{
    store_put(m->store, TREE_DEFERRED, key, value);
    if (!m->has_deferred) {
        m->has_deferred = true;
        m->chores_touched = true;
    }
}

/* The queue whose thaw the record with this key must wait for, or NULL. */
static const struct queue *frozen_owner(const struct machine *m, struct slice key)
{
    const struct queue *q;

    if (m->frozen.count[FROZEN_QUEUE] == 0 || key.len < 5 ||
        (key.data[0] != DEFERRED_RUN && key.data[0] != DEFERRED_DISPLACE)) {
        return NULL;
    }
    q = queue_find_number(&m->queues, bytes_get_u32(key.data + 1));
    return q != NULL && (q->flags & (QUEUE_FROZEN | QUEUE_DELETED)) == QUEUE_FROZEN
               ? q
               : NULL;
}

/* Find the first record of this kind or a later one that can be worked on.
 *
 * It takes a seek for each frozen queue with such records, which no worst case declares. A queue
 * has them only if it was frozen within the few milliseconds that its deferred work takes. */
static bool seek_unfrozen(struct machine *m, enum deferred_kind kind, struct slice *key,
                          struct slice *value)
{
    uint8_t from[5] = {(uint8_t)kind};
    bool found = store_seek(m->store, TREE_DEFERRED, slice_of(from, 1), key, value);

    while (found && frozen_owner(m, *key) != NULL) {
        from[0] = key->data[0];
        bytes_put_u32(from + 1, frozen_owner(m, *key)->number + 1);
        found = store_seek(m->store, TREE_DEFERRED, slice_of(from, sizeof from), key,
                           value);
    }
    return found;
}

bool deferred_first(struct machine *m, enum deferred_kind kind, struct slice *key,
                    struct slice *value)
{
    if (!seek_unfrozen(m, kind, key, value) || key->data[0] != kind) {
        return false;
    }
    store_expect(m->store, kind == DEFERRED_RECORD || deferred_is_sound(*key, *value));
    return store_status(m->store) == HF_OK;
}

void deferred_review(struct machine *m)
{
    struct slice key;
    struct slice value;

    m->has_deferred = seek_unfrozen(m, DEFERRED_RUN, &key, &value);
}

uint32_t deferred_fire(struct machine *m, uint32_t limit)
{
    /* Each works on the first record of its kind, and returns the units that it took: at least
     * one, or none if there is no such record. */
    static uint32_t (*const steps[DEFERRED_FIRED_KINDS])(struct machine *, uint32_t) = {
        run_return_step, displace_step, removal_step};
    uint32_t done = 0;

    if (!m->has_deferred) {
        return 0;
    }
    for (uint32_t kind = 0; kind < DEFERRED_FIRED_KINDS; kind++) {
        uint32_t used = 0;

        while (used < limit) {
            const uint32_t units = steps[kind](m, limit - used);

            if (units == 0) {
                break;
            }
            used += units;
        }
        done += used;
    }
    deferred_review(m);
    return done;
}

bool deferred_is_sound(struct slice key, struct slice value)
{
    switch (key.data[0]) {
    case DEFERRED_RUN:
        return key.len > RUN_RETURN_KEY_HEAD_BYTES &&
               key.len <= RUN_RETURN_KEY_HEAD_BYTES + LIMIT_GROUP &&
               value.len == RUN_RETURN_VALUE_BYTES;
    case DEFERRED_DISPLACE:
        return key.len == DISPLACE_KEY_BYTES && value.len == DISPLACE_VALUE_BYTES;
    case DEFERRED_PARTS:
        return key.len == REMOVAL_KEY_BYTES && value.len == REMOVAL_VALUE_BYTES;
    default:
        return false; /* A DEFERRED_RECORD never outlives its transaction. */
    }
}
