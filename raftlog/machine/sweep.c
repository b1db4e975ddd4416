/* sweep.c: purged messages and retention. */
#include "raftlog/machine/sweep.h"

#include "proto/planted.h"
#include "raftlog/machine/age.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/history/history.h"
#include "proto/bytes.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/place.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/lease/requeue.h"
#include "raftlog/machine/lease/returned.h"

/* The walk over a queue: ranges of trees, one after the other. Grouped READY messages
 * stand under the number of the queue with its highest bit set. */
enum phase {
    PHASE_READY,
    PHASE_GROUPED,
    PHASE_DUE,
    PHASE_PARKED,
    PHASE_HEAD,
    PHASE_HEAD_TAG,
    PHASE_HELD,
    PHASE_GROUP,
    PHASE_ACKED,
    PHASE_RETRYING,
    PHASE_CANDIDATES,
    PHASE_RETURNED,
    PHASES
};

static const struct {
    enum store_tree tree;
    uint32_t bit;
} phases[PHASES] = {
    [PHASE_READY] = {TREE_READY, 0}, [PHASE_GROUPED] = {TREE_READY, GROUPED_BIT},
    [PHASE_DUE] = {TREE_DUE, 0},     [PHASE_PARKED] = {TREE_PARKED, 0},
    [PHASE_HEAD] = {TREE_HEAD, 0},   [PHASE_HEAD_TAG] = {TREE_TAGGED, GROUPED_BIT},
    [PHASE_HELD] = {TREE_HELD, 0},   [PHASE_GROUP] = {TREE_GROUP, 0},
    [PHASE_ACKED] = {TREE_ACKED, 0}, [PHASE_RETRYING] = {TREE_RETRYING, 0},
    [PHASE_CANDIDATES] = {TREE_HEAD, GROUPED_BIT},
    [PHASE_RETURNED] = {TREE_RETRYING, GROUPED_BIT},
};

struct walk {
    uint8_t phase;
    uint8_t len;
    uint8_t from[SWEEP_KEY_MAX]; /* the next key is not less than this */
};

struct slice sweep_record_key(uint8_t key[SWEEP_RECORD_KEY_BYTES], uint32_t queue)
{
    key[0] = 'S';
    bytes_put_u32(key + 1, queue);
    return slice_of(key, 5);
}

static void walk_begin(struct walk *w, uint32_t queue, uint8_t phase)
{
    memset(w, 0, sizeof *w);
    w->phase = phase;
    w->len = 4;
    bytes_put_u32(w->from, queue | (phase < PHASES ? phases[phase].bit : 0));
}

/* The smallest key greater than this one. */
static void walk_past(struct walk *w, struct slice key)
{
    memcpy(w->from, key.data, key.len);
    w->from[key.len] = 0;
    w->len = (uint8_t)(key.len + 1);
}

static void walk_load(struct machine *m, const struct queue *q, struct walk *w)
{
    uint8_t key[5];
    struct slice value;

    if (store_get(m->store, TREE_META, sweep_record_key(key, q->number), &value) &&
        value.len == 2 + sizeof w->from && value.data[0] < PHASES &&
        value.data[1] <= SWEEP_KEY_MAX) {
        w->phase = value.data[0];
        w->len = value.data[1];
        memcpy(w->from, value.data + 2, sizeof w->from);
    } else {
        walk_begin(w, q->number, 0);
    }
}

static void walk_store(struct machine *m, const struct queue *q, const struct walk *w)
{
    uint8_t key[5];
    uint8_t value[2 + sizeof w->from];

    value[0] = w->phase;
    value[1] = w->len;
    memcpy(value + 2, w->from, sizeof w->from);
    store_put(m->store, TREE_META, sweep_record_key(key, q->number),
              slice_of(value, sizeof value));
}

void sweep_restart(struct machine *m, struct queue *q)
{
    uint8_t key[5];

    (void)store_delete(m->store, TREE_META,
                       sweep_record_key(key, q->number)); /* absent at a first purge */
}

void sweep_expect(struct machine *m, struct queue *q)
{
    if ((q->flags & (QUEUE_SWEEPING | QUEUE_UNPARKING)) != 0) {
        queue_expect(&m->queues, q, LANE_CHORE, m->now_ms);
    }
}

/* The ttl under the cursor is of a message that was purged. One that was moved here may have
 * a lower id than what was purged before. */
static bool is_ttl_of_purged(struct machine *m, struct queue *q, struct slice key,
                             uint64_t id)
{
    int64_t due_ms = bytes_get_i64(key.data + 5);
    struct slot slot;
    struct place place;
    struct slice value;

    if (id >= q->floor_id || m->level < 2) { /* alike at level 1 */
        return id < q->floor_id;
    }
    return !place_find(m, q, id, &slot, &place) &&
           due_find(m, q->number, LANE_EXPIRE, due_ms, id, &value);
}

/* Drop the entry under the cursor with its message if it was purged. Returns what it
 * cost. */
static uint32_t remove_message(struct machine *m, struct queue *q, enum store_tree tree,
                               struct slice value, uint64_t id)
{
    struct slot slot;

    /* Arrivals are greater than ids. */
    if (id >= q->floor_id || !place_slot(m, value, &slot) ||
        (!place_is_purged(q, id, &slot) && !PLANTED(purge_takes_later_arrivals))) {
        return 0;
    }
    store_drop(m->store, tree);
    return place_sweep(m, q, id, &slot) / 16;
}

/* A ready message may be older than the indexes of age.h, candidate.h and returned.h. False: nothing
 * was written, and the message may be purged. */
static bool add_to_indexes(struct machine *m, struct queue *q, struct slice key,
                           struct slice value, uint64_t id)
{
    const bool is_grouped = (bytes_get_u32(key.data) & GROUPED_BIT) != 0;
    const bool needs_age = !is_grouped && age_covers(m, bytes_get_u32(key.data + 4));
    const bool needs_candidate = is_grouped && (q->flags & QUEUE_CANDIDATES_PARTIAL) != 0;
    const bool needs_returned = (q->flags & QUEUE_RETURNED_INDEXING) != 0;
    struct slot slot;

    if (!(needs_age || needs_candidate || needs_returned) || !place_slot(m, value, &slot) ||
        place_is_purged(q, id, &slot)) {
        return false;
    }
    if (needs_returned) {
        returned_enter(m, q, key, &slot); /* First, because a write invalidates `key`. */
    }
    if (needs_age) {
        age_put(m, q, id, &slot);
    }
    if (needs_candidate) {
        candidate_index(m, q, id, &slot);
    }
    return true;
}

static uint32_t remove_purged(struct machine *m, struct queue *q, enum phase phase,
                              struct slice key, struct slice value)
{
    uint64_t id = key.len >= 8 ? bytes_get_u64(key.data + key.len - 8) : 0;
    struct group g;

    switch (phase) {
    case PHASE_DUE:
        if (key.data[4] == LANE_EXPIRE) {
            if (is_ttl_of_purged(m, q, key, id)) {
                store_drop(m->store, TREE_DUE);
            }
            return 0;
        }
        if (key.data[4] == LANE_CHORE) {
            if (value.len == 8 && bytes_get_u64(value.data) < q->floor_id) {
                store_drop(m->store, TREE_DUE);
            }
            return 0;
        }
        return remove_message(m, q, TREE_DUE, value, id);
    case PHASE_HEAD:
    case PHASE_HEAD_TAG:
    case PHASE_HELD:
    case PHASE_RETRYING:
    case PHASE_CANDIDATES:
    case PHASE_RETURNED:
        if (value.len >= 8 && bytes_get_u64(value.data) != q->floor_id) {
            store_drop(m->store, phases[phase].tree);
        }
        return 0;
    case PHASE_GROUP:
        if (!group_decode(q, value, &g)) {
            store_drop(m->store, TREE_GROUP);
        } else {
            uint8_t name[LIMIT_GROUP];

            memcpy(name, key.data + 4, key.len - 4);
            group_review(m, q, slice_of(name, key.len - 4));
        }
        return 0;
    case PHASE_READY:
    case PHASE_GROUPED:
        return add_to_indexes(m, q, key, value, id)
                   ? 0
                   : remove_message(m, q, TREE_READY, value, id);
    case PHASE_ACKED:
        return acked_remove_purged(m, q, value, id);
    default:
        return remove_message(m, q, phases[phase].tree, value, id);
    }
}

bool sweep_position(struct machine *m, const struct queue *q, enum store_tree *tree,
                    uint8_t key[SWEEP_KEY_MAX], struct slice *out)
{
    struct walk w;

    walk_load(m, q, &w);
    *tree = phases[w.phase].tree;
    *out = slice_of(memcpy(key, w.from, w.len), w.len);
    return w.phase <= PHASE_PARKED && w.len >= STORE_PREFIX_BYTES;
}

bool sweep_step(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct walk w;

    walk_load(m, q, &w);
    while (w.phase < PHASES) {
        enum store_tree tree = phases[w.phase].tree;
        struct slice key;
        struct slice value;
        uint32_t cost = 1;

        if (!store_seek(m->store, tree, slice_of(w.from, w.len), &key, &value) ||
            bytes_get_u32(key.data) != (q->number | phases[w.phase].bit)) {
            if (store_status(m->store) != HF_OK) {
                return false;
            }
            walk_begin(&w, q->number, (uint8_t)(w.phase + 1));
            continue;
        }
        if (*budget == 0) {
            walk_store(m, q, &w);
            return false;
        }
        walk_past(&w, key);
        cost += remove_purged(m, q, (enum phase)w.phase, key, value);
        *budget -= cost < *budget ? cost : *budget;
    }
    sweep_restart(m, q);
    return true;
}

/* Remove the READY entry under the cursor if it is purged or expired. Returns the cost; 0 if
 * it stays. */
static uint32_t expire_here(struct machine *m, struct queue *q, uint64_t id,
                            const struct slot *slot)
{
    if (place_is_purged(q, id, slot)) {
        store_drop(m->store, TREE_READY);
        return 1 + place_sweep(m, q, id, slot) / 16;
    }
    if (place_is_expired(m, q, slot)) {
        place_drop(m, q, MESSAGE_READY);
        return 1 + place_expire(m, q, id, slot) / 16;
    }
    return 0;
}

static void expire_ready(struct machine *m, struct queue *q, uint32_t *budget)
{
    uint8_t from[READY_KEY_BYTES];
    struct slice key;
    struct slice value;
    uint64_t priority = 0;
    uint32_t ranks = 0;

    while (*budget > 0 && priority <= UINT32_MAX && !STEP_REACHED(RANKS_SEARCHED, ranks) &&
           store_seek(m->store, TREE_READY,
                      ready_key(from, q->number, (uint32_t)priority, 0, 0), &key,
                      &value) &&
           bytes_get_u32(key.data) == q->number &&
           !age_covers(m, bytes_get_u32(key.data + 4))) {
        uint64_t id = bytes_get_u64(key.data + 16);
        struct slot slot;
        uint32_t cost;

        if (!place_slot(m, value, &slot)) {
            return;
        }
        priority = bytes_get_u32(key.data + 4);
        cost = expire_here(m, q, id, &slot);
        if (cost == 0) {
            ranks++;
            priority++; /* the oldest of this priority may stay: so may the others */
        }
        *budget -= cost < *budget ? cost : *budget;
    }
}

static void expire_ranked(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct age_entry entry;
    struct slot slot;

    while (*budget > 0 && age_first(m, q, 0, 0, &entry) &&
           age_find_ready(m, q, &entry, &slot)) {
        uint32_t cost = expire_here(m, q, entry.id, &slot);

        if (cost == 0) {
            return;
        }
        *budget -= cost < *budget ? cost : *budget;
    }
}

static void expire_parked(struct machine *m, struct queue *q, uint32_t *budget)
{
    uint8_t from[PARKED_KEY_BYTES];
    struct slice key;
    struct slice value;

    while (*budget > 0 &&
           store_seek(m->store, TREE_PARKED, parked_key(from, q->number, 0, 0), &key,
                      &value) &&
           bytes_get_u32(key.data) == q->number) {
        uint64_t id = bytes_get_u64(key.data + 12);
        struct slot slot;
        uint32_t cost;

        if (!place_slot(m, value, &slot)) {
            return;
        }
        if (place_is_purged(q, id, &slot)) {
            store_drop(m->store, TREE_PARKED);
            cost = 1 + place_sweep(m, q, id, &slot) / 16;
        } else if (place_has_deadline_by(m, q, &slot, m->now_ms)) {
            place_drop(m, q, MESSAGE_PARKED);
            cost = 1 + place_expire(m, q, id, &slot) / 16;
        } else {
            return;
        }
        *budget -= cost < *budget ? cost : *budget;
    }
}

void sweep_retention(struct machine *m, struct queue *q, uint32_t *budget)
{
    expire_ready(m, q, budget);
    expire_ranked(m, q, budget);
    group_expire(m, q, budget);
    requeue_expire(m, q, budget);
    expire_parked(m, q, budget);
    history_sweep(m, q, budget);
    place_settle_retention(m, q);
    acked_sweep(m, q, budget);
}
