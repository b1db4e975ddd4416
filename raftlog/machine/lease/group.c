/* group.c: the records of groups, and which of them are open. */
#include "raftlog/machine/lease/group.h"

#include "proto/planted.h"
#include "proto/bytes.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/lease/lease.h"
#include "raftlog/machine/lease/partition.h"
#include "raftlog/machine/message.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/lease/group_rate.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/standing.h"

/* Bits of byte 3 of a group record. */
#define MARK_INDEPENDENT 1
#define MARK_RETURNING   2
#define MARK_RUN         4

/* ---- keys and records ---- */

struct slice grouped_key(uint8_t key[GROUPED_KEY_BYTES], uint32_t queue, uint64_t group,
                         int64_t position_ms, uint64_t id)
{
    bytes_put_u32(key, queue | GROUPED_BIT);
    bytes_put_u64(key + 4, group);
    bytes_put_i64(key + 12, position_ms);
    bytes_put_u64(key + 20, id);
    return slice_of(key, GROUPED_KEY_BYTES);
}

struct slice head_key(uint8_t key[READY_KEY_BYTES], uint32_t queue, const struct group *g)
{
    return ready_key(key, queue, g->head_priority, g->head_at, g->head_id);
}

static struct slice held_key(uint8_t key[HELD_KEY_BYTES], uint32_t queue, uint64_t group,
                             int64_t position_ms, uint64_t id)
{
    bytes_put_u32(key, queue);
    bytes_put_u64(key + 4, group);
    bytes_put_i64(key + 12, position_ms);
    bytes_put_u64(key + 20, id);
    return slice_of(key, HELD_KEY_BYTES);
}

bool group_decode(const struct queue *q, struct slice value, struct group *out)
{
    const uint8_t *at = value.data;

    if ((value.len != GROUP_RECORD_BYTES && value.len != GROUP_RECORD_BYTES_MAX) || at[0] != 1 ||
        bytes_get_u64(at + 32) != q->floor_id) {
        return false;
    }
    out->known = true;
    out->open = at[1] != 0;
    out->in_turn = at[1] == 2;
    out->head_tagged = at[2] != 0;
    out->independent = (at[3] & MARK_INDEPENDENT) != 0;
    out->returning = (at[3] & MARK_RETURNING) != 0;
    out->has_run = (at[3] & MARK_RUN) != 0;
    out->ready = bytes_get_u32(at + 4);
    out->leased = bytes_get_u32(at + 8);
    out->waiting = bytes_get_u32(at + 12);
    out->parked = bytes_get_u32(at + 16);
    out->head_priority = bytes_get_u32(at + 20);
    out->number = bytes_get_u64(at + 24);
    out->head_at = bytes_get_i64(at + 40);
    out->head_id = bytes_get_u64(at + 48);
    out->set_aside = value.len == GROUP_RECORD_BYTES_MAX ? bytes_get_u32(at + 56) : 0;
    out->mix = value.len == GROUP_RECORD_BYTES_MAX ? bytes_get_u64(at + 60) : 0;
    return true;
}

void group_load(struct machine *m, const struct queue *q, struct slice name,
                struct group *g)
{
    struct slice value;

    memset(g, 0, sizeof *g);
    bytes_put_u32(g->key, q->number);
    memcpy(g->key + 4, name.data, name.len);
    g->key_len = 4 + name.len;
    if (store_get(m->store, TREE_GROUP, group_key(g), &value)) {
        (void)group_decode(q, value, g);
    }
}

bool group_name_of(struct machine *m, uint64_t id, uint8_t copy[LIMIT_GROUP],
                   struct slice *name)
{
    struct message message;

    if (message_field(m->store, id, FIELD_GROUP, copy, LIMIT_GROUP, name) != HF_OK ||
        (name->data == NULL && (m->level < 6 || /* alike at level 5, unless the state is damaged */
                                !message_peek(m->store, id, &message)))) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    if (name->data == NULL && m->level >= 7 && /* alike at level 6, which stores no tenants */
        message_field(m->store, id, FIELD_TENANT, copy, LIMIT_GROUP, name) != HF_OK) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    if (name->data == NULL) {
        *name = partition_name(message.partition, copy);
    }
    return true;
}

bool group_load_of(struct machine *m, const struct queue *q, uint64_t id, struct group *g)
{
    uint8_t copy[LIMIT_GROUP];
    struct slice name;

    if (!group_name_of(m, id, copy, &name)) {
        return false;
    }
    group_load(m, q, name, g);
    return true;
}

static void number_it(struct machine *m, struct queue *q, struct group *g)
{
    if (!g->known) {
        g->known = true;
        g->number = m->next_group++;
        q->groups++;
    }
}

static void write_record(struct machine *m, const struct queue *q, const struct group *g)
{
    uint8_t at[GROUP_RECORD_BYTES_MAX] = {1, (uint8_t)(g->open + (g->open && g->in_turn)),
                                          g->open && g->head_tagged};

    at[3] = (g->independent ? MARK_INDEPENDENT : 0) | (g->returning ? MARK_RETURNING : 0) |
            (g->has_run ? MARK_RUN : 0);
    bytes_put_u32(at + 4, g->ready);
    bytes_put_u32(at + 8, g->leased);
    bytes_put_u32(at + 12, g->waiting);
    bytes_put_u32(at + 16, g->parked);
    bytes_put_u32(at + 20, g->head_priority);
    bytes_put_u64(at + 24, g->number);
    bytes_put_u64(at + 32, q->floor_id);
    bytes_put_i64(at + 40, g->head_at);
    bytes_put_u64(at + 48, g->head_id);
    bytes_put_u32(at + 56, g->set_aside);
    bytes_put_u64(at + 60, g->mix);
    store_put(m->store, TREE_GROUP, group_key(g),
              slice_of(at, g->set_aside != 0 || g->mix != 0 ? sizeof at : GROUP_RECORD_BYTES));
}

/* ---- open and closed ---- */

bool group_is_blocked(const struct queue *q, const struct group *g)
{
    return (g->set_aside > 0 && group_keeps_order(q)) ||
           (g->parked > 0 && q->config.value[QUEUE_on_group_dead] != GROUP_CONTINUES);
}

bool group_next_held(struct machine *m, const struct queue *q, const struct group *g,
                     int64_t *position_ms, uint64_t after, uint64_t *id,
                     int64_t *deadline_ms)
{
    uint8_t from[HELD_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!store_seek_within(m->store, TREE_HELD,
                           held_key(from, q->number, g->number, *position_ms, after + 1),
                           &key, &value) ||
        memcmp(key.data, from, 12) != 0 || value.len != 16) {
        return false;
    }
    *position_ms = bytes_get_i64(key.data + 12);
    *id = bytes_get_u64(key.data + 20);
    *deadline_ms = bytes_get_i64(value.data + 8);
    return true;
}

/* The first READY message of the group. */
static bool find_head(struct machine *m, const struct queue *q, const struct group *g,
                      struct group *head)
{
    uint8_t from[GROUPED_KEY_BYTES];
    struct slice key;
    struct slice value;

    if (!store_seek(m->store, TREE_READY, grouped_key(from, q->number, g->number, 0, 0),
                    &key, &value) ||
        key.len != GROUPED_KEY_BYTES || memcmp(key.data, from, 12) != 0 ||
        value.len < 20) {
        store_fail(m->store, HF_E_CORRUPT);
        return false;
    }
    head->head_tagged = (bytes_get_u16(value.data + 2) & SLOT_TAGGED) != 0;
    head->head_priority = bytes_get_u32(value.data + 4);
    head->head_at = bytes_get_i64(key.data + 12);
    head->head_id = bytes_get_u64(key.data + 20);
    return true;
}

static bool precedes(int64_t position_ms, uint64_t id, int64_t other_ms, uint64_t other)
{
    return position_ms != other_ms ? position_ms < other_ms : id < other;
}

/* Do the group's leases allow one more, for the message at this position? */
static bool leases_allow(struct machine *m, const struct queue *q, const struct group *g,
                         int64_t position_ms, uint64_t id)
{
    int64_t most = q->config.value[QUEUE_max_inflight_per_group];
    int64_t held_ms = 0;
    int64_t deadline_ms;
    uint64_t held;

    if (!group_keeps_order(q)) {
        return (int64_t)g->leased < most && !g->has_run;
    }
    return (int64_t)g->leased < most || PLANTED(group_two_at_once) ||
           (g->independent && most == 1 &&
            group_next_held(m, q, g, &held_ms, 0, &held, &deadline_ms) &&
            precedes(position_ms, id, held_ms, held));
}

static bool blocks(const struct machine *m, enum message_state state, const struct slot *slot)
{
    return standing_rules(m->level, state, slot).blocks_group;
}

static bool is_waiting(const struct queue *q, const struct group *g)
{
    return (g->waiting != 0 && group_keeps_order(q) && !PLANTED(group_overtaken)) ||
           g->returning || group_is_blocked(q, g);
}

static bool waits_for_rate(struct machine *m, const struct queue *q, const struct group *g)
{
    return group_rate_waits_until(m, q, slice_of(g->key + 4, g->key_len - 4)) != 0;
}

static bool order_allows(struct machine *m, const struct queue *q, const struct group *g)
{
    /* Without an order the head does not matter, and group_allows must not move the cursor to it. */
    const bool needs_head = (group_keeps_order(q) || PLANTED(unordered_cursor_moves)) &&
                            g->independent && g->leased > 0;
    struct group head = {.head_id = 0};

    if (g->ready == 0 || is_waiting(q, g) || (needs_head && !find_head(m, q, g, &head))) {
        return false;
    }
    return leases_allow(m, q, g, head.head_at, head.head_id);
}

bool group_should_open(struct machine *m, const struct queue *q, const struct group *g)
{
    return order_allows(m, q, g) && !waits_for_rate(m, q, g);
}

bool group_should_close(struct machine *m, const struct queue *q, const struct group *g)
{
    return (q->flags & QUEUE_SWEEPING) != 0 && g->open && !order_allows(m, q, g) &&
           !PLANTED(open_group_unreviewed);
}

static void remove_head(struct machine *m, struct queue *q, const struct group *g)
{
    uint8_t key[READY_KEY_BYTES];

    (void)store_delete(m->store, TREE_HEAD, head_key(key, q->number, g));
    if (g->head_tagged) {
        tags_remove_head(m, q, g);
    }
    q->heads--;
}

static void place_head(struct machine *m, struct queue *q, const struct group *g)
{
    uint8_t key[READY_KEY_BYTES];
    uint8_t value[8 + LIMIT_GROUP];

    bytes_put_u64(value, q->floor_id);
    memcpy(value + 8, g->key + 4, g->key_len - 4);
    store_put(m->store, TREE_HEAD, head_key(key, q->number, g),
              slice_of(value, 8 + g->key_len - 4));
    if (g->head_tagged) {
        tags_put_head(m, q, g);
    }
    q->heads++;
}

void group_update(struct machine *m, struct queue *q, struct group *g, bool to_the_end)
{
    bool fair = q->config.value[QUEUE_fair] != FAIR_NONE;
    struct group now = *g;

    now.open = group_should_open(m, q, g);
    if (now.open) {
        if (!find_head(m, q, g, &now)) {
            return;
        }
        now.in_turn = fair;
        if (fair) {
            now.head_at = g->open && g->in_turn ? g->head_at : (int64_t)++q->turn;
        } else if (g->independent) {
            int64_t since_ms =
                g->open && !g->in_turn && !to_the_end ? g->head_at : m->now_ms + 1;
            const struct group_member head = {now.head_id, now.head_at, now.head_priority,
                                              now.head_tagged};

            candidate_include(m, q, &now, &head); /* It keeps its position as a candidate. */
            now.head_at = since_ms > now.head_at ? since_ms : now.head_at;
        }
    }
    if (now.open != g->open || now.head_id != g->head_id || now.head_at != g->head_at ||
        now.head_priority != g->head_priority) {
        if (g->open) {
            remove_head(m, q, g);
        }
        if (now.open) {
            place_head(m, q, &now);
        }
        queue_touch(&m->queues, q);
    }
    if (now.open != g->open) {
        candidate_follow_group(m, q, &now);
    }
    *g = now;
    if (g->ready + g->leased + g->waiting + g->parked == 0) {
        (void)store_delete(m->store, TREE_GROUP, group_key(g));
        q->groups--;
    } else {
        write_record(m, q, g);
    }
    queue_changed(&m->queues, q);
}

static void settle(struct machine *m, struct queue *q, struct group *g)
{
    group_update(m, q, g, false);
}

void group_plain_turn(struct queue *q)
{
    if (q->config.value[QUEUE_fair] != FAIR_NONE) {
        q->plain_turn = ++q->turn;
    }
}

void group_served(struct machine *m, struct queue *q, struct slice name)
{
    struct group g;

    group_load(m, q, name, &g);
    if (!g.known || !g.open) {
        return;
    }
    if (q->config.value[QUEUE_fair] != FAIR_NONE) {
        remove_head(m, q, &g);
        g.head_at = (int64_t)++q->turn;
        g.in_turn = true;
        place_head(m, q, &g);
        write_record(m, q, &g);
        queue_changed(&m->queues, q);
    } else if (g.independent) {
        group_update(m, q, &g, true);
    }
}

int64_t group_head_position(struct machine *m, const struct queue *q, struct slice name,
                            uint64_t head_id)
{
    struct group head;
    struct group g;

    group_load(m, q, name, &g);
    /* A purge has left this head behind, and a new group may have its name. It counts as the oldest,
     * so that it is removed at once and does not hide older messages of its priority. */
    if (m->level >= 7 && (!g.known || !g.open || g.head_id != head_id)) {
        return 0;
    }
    if (!g.known || !g.open || !g.in_turn) {
        return g.head_at;
    }
    return find_head(m, q, &g, &head) ? head.head_at : 0;
}

void group_review(struct machine *m, struct queue *q, struct slice name)
{
    struct group g;

    group_load(m, q, name, &g);
    if (g.known) {
        settle(m, q, &g);
    }
}

bool group_review_all(struct machine *m, struct queue *q)
{
    uint8_t from[GROUP_KEY_MAX + 1];
    uint32_t len = 4;
    struct slice key;
    struct slice value;

    bytes_put_u32(from, q->number);
    for (uint32_t seen = 0; store_seek(m->store, TREE_GROUP, slice_of(from, len), &key,
                                       &value) &&
                            bytes_get_u32(key.data) == q->number;
         seen++) {
        if (STEP_REACHED(REVIEW_GROUPS, seen)) {
            return false;
        }
        memcpy(from, key.data, key.len);
        from[key.len] = 0; /* the smallest key behind it */
        len = key.len + 1;
        group_review(m, q, slice_of(from + 4, len - 5));
    }
    return true;
}

struct group_room group_room(struct machine *m, const struct queue *q,
                             const struct group *g, bool independent)
{
    int64_t most = q->config.value[QUEUE_max_inflight_per_group];
    const bool fair = q->config.value[QUEUE_fair] != FAIR_NONE;
    struct group_room room = {.count = LIMIT_BATCH, .position_ms = INT64_MAX};
    int64_t held_ms = 0;
    int64_t deadline_ms;

    if (!group_allows_runs(q)) {
        room.count = (uint32_t)(most - (int64_t)g->leased);
    } else if (g->independent && (!fair || m->level >= 6) &&
               group_next_held(m, q, g, &held_ms, 0, &room.id, &deadline_ms)) {
        /* Even a run of one message needs this end, because the head may have expired. */
        room.position_ms = held_ms;
        /* An ordinary receiver would expect its run to return as a whole. */
        room.count = independent ? LIMIT_BATCH : 1;
    }
    if (fair) {
        room.count = 1;
    }
    return room;
}

bool group_room_covers(const struct group_room *room, struct slice key)
{
    return precedes(bytes_get_i64(key.data + 12), bytes_get_u64(key.data + 20),
                    room->position_ms, room->id);
}

bool group_allows(struct machine *m, const struct queue *q, uint64_t id)
{
    struct group g;

    if (!group_load_of(m, q, id, &g) || (m->level >= 6 && group_should_close(m, q, &g))) {
        return false;
    }
    if (!group_keeps_order(q)) {
        return order_allows(m, q, &g);
    }
    return (g.open ||
            (waits_for_rate(m, q, &g) && order_allows(m, q, &g) && find_head(m, q, &g, &g))) &&
           g.head_id == id;
}

bool group_admits(struct machine *m, const struct queue *q, uint64_t id,
                  const struct slot *slot, enum message_state state)
{
    bool retry = state == MESSAGE_SCHEDULED && blocks(m, state, slot);
    int64_t position_ms = retry || state == MESSAGE_PARKED ? slot->position_ms : m->now_ms;
    struct group head;
    struct group g;

    if (!group_load_of(m, q, id, &g)) {
        return false;
    }
    g.waiting -= retry;
    g.parked -= state == MESSAGE_PARKED;
    g.set_aside -= state == MESSAGE_PARKED && blocks(m, state, slot);
    return !is_waiting(q, &g) && leases_allow(m, q, &g, position_ms, id) &&
           (g.ready == 0 || !group_keeps_order(q) ||
            (find_head(m, q, &g, &head) && precedes(position_ms, id, head.head_at, head.head_id)));
}

/* ---- entering and leaving ---- */

static struct slice chore_key(uint8_t key[DUE_KEY_BYTES], uint32_t queue,
                              int64_t position_ms, uint64_t id)
{
    return due_key(key, queue, LANE_CHORE, position_ms, id);
}

bool group_find_ready(struct machine *m, const struct queue *q, uint64_t id,
                      int64_t position_ms, uint8_t key[GROUPED_KEY_BYTES])
{
    struct group g;

    if (!group_load_of(m, q, id, &g) || !g.known) {
        return false;
    }
    (void)grouped_key(key, q->number, g.number, position_ms, id);
    return true;
}

void group_enter(struct machine *m, struct queue *q, uint64_t id, const struct slot *slot,
                 struct place place, struct slice value)
{
    const struct group_member message = group_member_of(id, slot);
    uint8_t key[GROUPED_KEY_BYTES];
    uint8_t word[16];
    struct group g;

    if ((place.state == MESSAGE_SCHEDULED && !blocks(m, place.state, slot)) ||
        !group_load_of(m, q, id, &g)) {
        return;
    }
    number_it(m, q, &g);
    bytes_put_u64(word, q->floor_id);
    switch (place.state) {
    case MESSAGE_READY:
        store_put(m->store, TREE_READY,
                  grouped_key(key, q->number, g.number, slot->position_ms, id), value);
        returned_enter(m, q, slice_of(key, sizeof key), slot);
        bytes_put_u64(word, slot->arrival != 0 ? slot->arrival : id);
        store_put(m->store, TREE_DUE,
                  chore_key(key, q->number, slot->position_ms, id), slice_of(word, 8));
        q->grouped++;
        g.ready++;
        candidate_enter(m, q, &g, &message);
        break;
    case MESSAGE_LEASED:
        bytes_put_i64(word + 8, place.due_ms);
        store_put(m->store, TREE_HELD,
                  held_key(key, q->number, g.number, slot->position_ms, id),
                  slice_of(word, 16));
        g.independent =
            (slot->flags & SLOT_INDEPENDENT) != 0 || (g.independent && g.leased > 0);
        if (m->level >= LEVEL_UNORDERED_GROUPS && group_keeps_order(q)) {
            g.has_run = g.leased > 0 && group_allows_runs(q) && !g.independent;
        }
        g.leased++;
        break;
    case MESSAGE_SCHEDULED:
        g.waiting++;
        break;
    default:
        g.parked++;
        g.set_aside += blocks(m, place.state, slot);
        break;
    }
    settle(m, q, &g);
}

bool group_exit_begin(struct machine *m, const struct queue *q, enum message_state state,
                      struct group_exit *x)
{
    enum store_tree tree = place_tree(state);
    struct slice key;
    struct slice value;
    struct slot slot;
    uint16_t flags;

    if (q->groups == 0 || !store_here(m->store, tree, &key, &value) || value.len < 20) {
        return false;
    }
    flags = bytes_get_u16(value.data + 2);
    if (!slot_is_in_group(flags, state)) {
        return false;
    }
    x->message = (struct group_member){.id = bytes_get_u64(key.data + key.len - 8),
                                       .position_ms = bytes_get_i64(value.data + 12),
                                       .rank = bytes_get_u32(value.data + 4),
                                       .is_tagged = (flags & SLOT_TAGGED) != 0};
    x->blocks = (state == MESSAGE_SCHEDULED || state == MESSAGE_PARKED) &&
                place_slot(m, value, &slot) && blocks(m, state, &slot);
    return true;
}

void group_leave(struct machine *m, struct queue *q, enum message_state state,
                 const struct group_exit *x)
{
    const struct group_member *message = &x->message;
    uint8_t key[HELD_KEY_BYTES];
    struct group g;
    uint32_t *count;

    if ((state == MESSAGE_SCHEDULED && !x->blocks) || !group_load_of(m, q, message->id, &g)) {
        return;
    }
    switch (state) {
    case MESSAGE_READY:
        (void)store_delete(m->store, TREE_DUE,
                           chore_key(key, q->number, message->position_ms, message->id));
        q->grouped--;
        count = &g.ready;
        break;
    case MESSAGE_LEASED:
        (void)store_delete(m->store, TREE_HELD,
                           held_key(key, q->number, g.number, message->position_ms, message->id));
        count = &g.leased;
        break;
    case MESSAGE_SCHEDULED:
        count = &g.waiting;
        break;
    default:
        store_expect(m->store, g.set_aside >= x->blocks);
        g.set_aside -= x->blocks;
        count = &g.parked;
        break;
    }
    store_expect(m->store, g.known && *count > 0);
    --*count;
    g.has_run = g.has_run && g.leased > 0;
    if (state == MESSAGE_READY) {
        candidate_leave(m, q, &g, message);
    }
    settle(m, q, &g);
}

/* ---- runs ---- */

bool group_run_ends_with(struct machine *m, const struct queue *q, const struct group *g,
                         uint64_t id, int64_t position_ms)
{
    int64_t deadline_ms;
    uint64_t later;

    return group_allows_runs(q) && !is_waiting(q, g) &&
           !group_next_held(m, q, g, &position_ms, id, &later, &deadline_ms);
}

uint32_t group_first_lapsed(struct machine *m, const struct queue *q, uint64_t *id,
                            int64_t *deadline_ms)
{
    int64_t position_ms = 0;
    uint64_t after = 0;
    uint32_t seen = 0;
    uint64_t other;
    int64_t other_ms;
    struct group g;

    if (!group_load_of(m, q, *id, &g) || !group_is_in_run(q, &g)) {
        return 0;
    }
    while (g.known &&
           group_next_held(m, q, &g, &position_ms, after, &other, &other_ms)) {
        seen++;
        if (other_ms <= m->now_ms) {
            *id = other;
            *deadline_ms = other_ms;
            break;
        }
        if (m->level >= 7 && STEP_REACHED(RUN_SEARCHED, seen)) {
            break;
        }
        after = other;
    }
    return seen;
}

/* ---- retention ---- */

void group_expire(struct machine *m, struct queue *q, uint32_t *budget)
{
    int64_t position_ms;
    uint64_t id;
    struct slice value;

    while (*budget > 0 && due_first(m, q->number, LANE_CHORE, 0, 0, &position_ms, &id,
                                    &value)) {
        bool purged = value.len == 8 && bytes_get_u64(value.data) < q->floor_id;
        uint32_t cost = 1;
        struct place place;
        struct slot slot;

        if (!purged && place_retention_end(m, q, position_ms) > m->now_ms) {
            return;
        }
        if (purged) {
            store_drop(m->store, TREE_DUE); /* its message is swept elsewhere */
        } else if (place_find(m, q, id, &slot, &place) &&
                   place.state == MESSAGE_READY) {
            place_drop(m, q, MESSAGE_READY);
            cost += place_expire(m, q, id, &slot) / 16;
        } else {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        *budget -= cost < *budget ? cost : *budget;
    }
}
