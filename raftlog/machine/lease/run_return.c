/* run_return.c: see run_return.h. */
#include "raftlog/machine/lease/run_return.h"

#include "proto/bytes.h"
#include "proto/planted.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/standing.h"

#define KEY_BYTES_MAX (1U + GROUP_KEY_MAX)

/* The leases of a group that come after one message. */
struct rest {
    int64_t position_ms;
    uint64_t id;
    bool undelivered;
};

static struct slice record_key(uint8_t key[KEY_BYTES_MAX], struct slice key_of_group)
{
    key[0] = DEFERRED_RUN;
    memcpy(key + 1, key_of_group.data, key_of_group.len);
    return slice_of(key, 1 + key_of_group.len);
}

static struct rest decode(const uint8_t *value)
{
    return (struct rest){.position_ms = bytes_get_i64(value),
                         .id = bytes_get_u64(value + 8),
                         .undelivered = value[16] != 0};
}

static bool load(struct machine *m, struct slice key_of_group, struct rest *rest)
{
    uint8_t key[KEY_BYTES_MAX];
    struct slice value;

    if (!store_get(m->store, TREE_DEFERRED, record_key(key, key_of_group), &value) ||
        value.len != RUN_RETURN_VALUE_BYTES) {
        return false;
    }
    *rest = decode(value.data);
    return true;
}

static bool covers(const struct rest *rest, int64_t position_ms, uint64_t id)
{
    return position_ms != rest->position_ms ? position_ms > rest->position_ms
                                            : id > rest->id;
}

/* ---- one message ---- */

/* The cursor of `due` is on its lease. */
static void return_here(struct machine *m, struct queue *q, uint64_t id,
                        struct slot *slot, bool undelivered)
{
    place_drop(m, q, MESSAGE_LEASED);
    if (undelivered) {
        lease_take_back(m, q, id, slot);
    } else if (slot->deliveries > 0) {
        slot->deliveries--;
    }
    slot->failures += PLANTED(run_counted);
    standing_forget_lapse(slot);
    if (place_is_expired(m, q, slot)) {
        (void)place_expire(m, q, id, slot);
    } else {
        place_put(m, q, id, slot, (struct place){.state = MESSAGE_READY});
    }
}

/* Find the first lease of the rest, and put the cursor of `due` on it. False: none is left. */
static bool find_next(struct machine *m, const struct queue *q, const struct group *g,
                      const struct rest *rest, uint64_t *id, struct slot *slot)
{
    int64_t position_ms = rest->position_ms;
    int64_t deadline_ms;
    struct slice value;

    if (!g->known ||
        !group_next_held(m, q, g, &position_ms, rest->id, id, &deadline_ms)) {
        return false;
    }
    if (!due_find(m, q->number, LANE_LEASE, deadline_ms, *id, &value)) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    return place_slot(m, value, slot);
}

/* ---- in the command that ends the attempt ---- */

/* A group has one record. If another rest is returning already, the record covers both. */
static void defer(struct machine *m, struct queue *q, struct slice name,
                  struct rest rest)
{
    uint8_t key[KEY_BYTES_MAX];
    uint8_t value[RUN_RETURN_VALUE_BYTES];
    struct rest other;
    struct group g;

    group_load(m, q, name, &g);
    if (g.returning && load(m, group_key(&g), &other) &&
        covers(&other, rest.position_ms, rest.id)) {
        rest = other;
    }
    bytes_put_i64(value, rest.position_ms);
    bytes_put_u64(value + 8, rest.id);
    value[16] = rest.undelivered;
    deferred_put(m, record_key(key, group_key(&g)), slice_of(value, sizeof value));
    g.returning = true;
    group_update(m, q, &g, false);
}

void run_return_after(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot, int64_t position_ms, bool undelivered)
{
    const struct rest rest = {position_ms, id, undelivered};
    struct slot later;
    uint64_t later_id;
    struct group g;

    if (!group_load_of(m, q, id, &g)) {
        return;
    }
    /* The record was made anew if this is the group's only message. */
    if (g.independent || (slot->flags & SLOT_INDEPENDENT) != 0) {
        g.independent = true;
        group_update(m, q, &g, true);
        return;
    }
    if (!group_is_in_run(q, &g)) {
        return;
    }
    while (find_next(m, q, &g, &rest, &later_id, &later)) {
        if (!allowance_take(m, 1)) {
            defer(m, q, group_name(&g), rest);
            return;
        }
        return_here(m, q, later_id, &later, undelivered);
    }
}

/* ---- while the group is returning ---- */

/* Load the rest that this leased message belongs to. False: it belongs to none. */
static bool find_rest_of(struct machine *m, const struct queue *q, uint64_t id,
                         const struct slot *slot, struct rest *rest)
{
    struct group g;

    if (!m->has_deferred || (slot->flags & SLOT_GROUPED) == 0 ||
        !group_load_of(m, q, id, &g) || !g.returning) {
        return false;
    }
    if (!load(m, group_key(&g), rest)) {
        store_fail(m->store, HF_E_CORRUPT); /* I30 */
        return false;
    }
    return covers(rest, slot->position_ms, id);
}

bool run_return_is_due(struct machine *m, const struct queue *q, uint64_t id,
                       const struct slot *slot)
{
    struct rest rest;

    return find_rest_of(m, q, id, slot, &rest);
}

bool run_return_if_due(struct machine *m, struct queue *q, uint64_t id,
                       struct slot *slot)
{
    struct rest rest;

    if (!find_rest_of(m, q, id, slot, &rest)) {
        return false;
    }
    return_here(m, q, id, slot, rest.undelivered);
    return true;
}

static bool is_leased(struct machine *m, struct queue *q, uint64_t id,
                      struct message *message)
{
    struct place place;
    struct slot slot;

    if (id == 0 || !message_peek(m->store, id, message) || message->is_original) {
        return false;
    }
    (void)place_find(m, q, id, &slot, &place);
    return place.state == MESSAGE_LEASED;
}

bool run_return_by_id(struct machine *m, struct queue *q, uint64_t id)
{
    struct message message;
    struct slot slot = {0};
    struct rest before;
    uint64_t leased_id;
    struct group g;

    if (!m->has_deferred || m->level < 7 || /* alike at level 6 */
        !is_leased(m, q, id, &message) || !group_load_of(m, q, id, &g) ||
        !g.returning) {
        return false;
    }
    /* The group's own index of leases gives the deadline without a search. */
    (void)place_guess(m, id, &message, &slot);
    before = (struct rest){.position_ms = slot.position_ms, .id = id - 1};
    if (!find_next(m, q, &g, &before, &leased_id, &slot) || leased_id != id ||
        !run_return_if_due(m, q, id, &slot)) {
        return false;
    }
    allowance_charge(m, 1);
    return true;
}

/* Return up to `most` messages, and open the group if they were the last. Says whether they were. */
static bool return_some(struct machine *m, struct queue *q, struct slice name,
                        const struct rest *rest, uint32_t most, uint32_t *returned)
{
    BLAME(m, q->number);
    struct slot slot;
    struct group g;
    uint64_t id;

    group_load(m, q, name, &g);
    while (g.returning && find_next(m, q, &g, rest, &id, &slot)) {
        if (*returned == most) {
            return false;
        }
        return_here(m, q, id, &slot, rest->undelivered);
        ++*returned;
    }
    group_load(m, q, name, &g);
    if (g.returning) {
        g.returning = false;
        group_update(m, q, &g, false);
    }
    return true;
}

uint32_t run_return_step(struct machine *m, uint32_t most)
{
    uint8_t copy[KEY_BYTES_MAX];
    uint32_t returned = 0;
    struct slice key;
    struct slice value;
    struct slice name;
    struct rest rest;
    struct queue *q;

    if (!deferred_first(m, DEFERRED_RUN, &key, &value)) {
        return 0;
    }
    rest = decode(value.data);
    key = slice_of(memcpy(copy, key.data, key.len), key.len);
    name =
        slice_of(copy + RUN_RETURN_KEY_HEAD_BYTES, key.len - RUN_RETURN_KEY_HEAD_BYTES);
    q = queue_reach_number(&m->queues, bytes_get_u32(copy + 1));
    if (q == NULL || return_some(m, q, name, &rest, most, &returned)) {
        (void)store_delete(m->store, TREE_DEFERRED, key);
    }
    return returned > 0 ? returned : 1;
}

bool run_return_is_recorded(struct machine *m, struct slice key_of_group)
{
    struct rest rest;

    return load(m, key_of_group, &rest);
}
