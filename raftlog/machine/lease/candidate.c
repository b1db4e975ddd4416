/* candidate.c: see candidate.h. */
#include "raftlog/machine/lease/candidate.h"

#include "proto/bytes.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/frozen/owner.h"
#include "raftlog/machine/sweep.h"
#include "raftlog/rules/filter.h"

#include <stdio.h>

enum kind { KIND_MEMBER = 1, KIND_CANDIDATE = 2, KIND_RESTING = 3, KIND_REMINDER = 4 };

#define AT_BEHIND  (-1)
#define AT_RESTING (-2)

#define KIND_BYTES   5U  /* A key up to its kind. */
#define GROUP_BYTES  13U /* A key up to the number of its group. */
#define ENDING_BYTES 20U /* The rank, the position or `at`, and the id. */

/* This many moves of candidates are one unit of the allowance. */
#define MOVES_PER_UNIT 4U

/* A message in one of its classes. */
struct member {
    uint64_t group;
    uint8_t tag_len;
    uint8_t tag[LIMIT_TAG];
    uint32_t rank;
    int64_t position_ms;
    uint64_t id;
    int64_t at; /* As in its record. */
};

/* ---- keys and records ---- */

static struct slice kind_prefix(uint8_t *key, uint32_t queue, enum kind kind)
{
    bytes_put_u32(key, queue | GROUPED_BIT);
    key[4] = (uint8_t)kind;
    return slice_of(key, KIND_BYTES);
}

static struct slice group_prefix(uint8_t *key, uint32_t queue, enum kind kind,
                                 uint64_t group)
{
    bytes_put_u64(key + kind_prefix(key, queue, kind).len, group);
    return slice_of(key, GROUP_BYTES);
}

static struct slice add_tag(uint8_t *key, uint32_t len, struct slice tag)
{
    key[len] = (uint8_t)tag.len;
    if (tag.len > 0) {
        memcpy(key + len + 1, tag.data, tag.len);
    }
    return slice_of(key, len + 1 + tag.len);
}

static struct slice add_ending(uint8_t *key, uint32_t len, uint32_t rank, int64_t at,
                               uint64_t id)
{
    bytes_put_u32(key + len, rank);
    bytes_put_i64(key + len + 4, at);
    bytes_put_u64(key + len + 12, id);
    return slice_of(key, len + ENDING_BYTES);
}

static struct slice tag_of(const struct member *one)
{
    return slice_of(one->tag, one->tag_len);
}

struct slice candidate_prefix(uint8_t key[CANDIDATE_KEY_MAX], uint32_t queue,
                              struct slice tag)
{
    return add_tag(key, kind_prefix(key, queue, KIND_CANDIDATE).len, tag);
}

static struct slice member_key(uint8_t key[CANDIDATE_KEY_MAX], const struct queue *q,
                               enum kind kind, const struct member *one)
{
    const uint32_t len = group_prefix(key, q->number, kind, one->group).len;

    return add_ending(key, add_tag(key, len, tag_of(one)).len, one->rank,
                      one->position_ms, one->id);
}

static struct member member_of(uint64_t group, struct slice tag,
                               const struct group_member *message)
{
    struct member one = {.group = group,
                         .tag_len = (uint8_t)tag.len,
                         .rank = message->rank,
                         .position_ms = message->position_ms,
                         .id = message->id,
                         .at = AT_BEHIND};

    if (tag.len > 0) {
        memcpy(one.tag, tag.data, tag.len);
    }
    return one;
}

struct slice candidate_member_key(uint8_t key[CANDIDATE_KEY_MAX], const struct queue *q,
                                  uint64_t group, struct slice tag,
                                  const struct group_member *message)
{
    const struct member one = member_of(group, tag, message);

    return member_key(key, q, KIND_MEMBER, &one);
}

/* The key of the second record of a candidate, which may rest. */
static struct slice candidate_key(uint8_t key[CANDIDATE_KEY_MAX], const struct queue *q,
                                  const struct member *one)
{
    return one->at == AT_RESTING
               ? member_key(key, q, KIND_RESTING, one)
               : add_ending(key, candidate_prefix(key, q->number, tag_of(one)).len,
                            one->rank, one->at, one->id);
}

static bool has_tag_at(struct slice key, uint32_t at)
{
    return key.len > at && key.data[at] <= LIMIT_TAG &&
           key.len == at + 1 + key.data[at] + ENDING_BYTES &&
           bytes_get_i64(key.data + key.len - 16) >= 0;
}

bool candidate_is_sound(struct slice key, struct slice value)
{
    switch (key.len > KIND_BYTES ? key.data[4] : 0) {
    case KIND_MEMBER:
        return has_tag_at(key, GROUP_BYTES) && value.len == 16 &&
               bytes_get_i64(value.data + 8) >= AT_RESTING;
    case KIND_CANDIDATE:
        return has_tag_at(key, KIND_BYTES) && value.len > 16 &&
               value.len <= CANDIDATE_VALUE_MAX;
    case KIND_RESTING:
        return has_tag_at(key, GROUP_BYTES) && value.len == 8;
    case KIND_REMINDER:
        return key.len == GROUP_BYTES && value.len > 8 && value.len <= 8 + LIMIT_GROUP;
    default:
        return false;
    }
}

/* From a sound record of any kind but a reminder. That of a candidate does not give `group`. */
static struct member decode(struct slice key, struct slice value)
{
    const bool is_in_line = key.data[4] == KIND_CANDIDATE;
    const uint8_t *tag = key.data + (is_in_line ? KIND_BYTES : GROUP_BYTES);
    const uint8_t *ending = key.data + key.len - ENDING_BYTES;
    struct member one = {.tag_len = tag[0],
                         .rank = bytes_get_u32(ending),
                         .id = bytes_get_u64(ending + 12)};

    memcpy(one.tag, tag + 1, one.tag_len);
    if (is_in_line) {
        one.at = bytes_get_i64(ending + 4);
        one.position_ms = bytes_get_i64(value.data + 8);
    } else {
        one.group = bytes_get_u64(key.data + KIND_BYTES);
        one.position_ms = bytes_get_i64(ending + 4);
        one.at =
            key.data[4] == KIND_RESTING ? AT_RESTING : bytes_get_i64(value.data + 8);
    }
    return one;
}

/* Find the first record at or after `from` that shares its first `shared` bytes. */
static bool seek(struct machine *m, struct slice from, uint32_t shared,
                 struct slice *key, struct slice *value)
{
    if (!store_seek_within(m->store, TREE_HEAD, from, key, value) ||
        key->len < shared || memcmp(key->data, from.data, shared) != 0) {
        return false;
    }
    store_expect(m->store, candidate_is_sound(*key, *value));
    return store_status(m->store) == HF_OK;
}

/* Read `at` from the record of a member. False: it has none. */
static bool load_member(struct machine *m, const struct queue *q, struct member *one)
{
    uint8_t key[CANDIDATE_KEY_MAX];
    struct slice value;

    if (!store_get(m->store, TREE_HEAD, member_key(key, q, KIND_MEMBER, one), &value) ||
        value.len != 16) {
        return false;
    }
    one->at = bytes_get_i64(value.data + 8);
    return true;
}

/* The first member of the class that `like` belongs to. */
static bool find_first(struct machine *m, const struct queue *q,
                       const struct member *like, struct member *first)
{
    const uint32_t priority = rank_priority(like->rank);
    uint8_t room[CANDIDATE_KEY_MAX];
    const uint32_t shared = member_key(room, q, KIND_MEMBER, like).len - ENDING_BYTES;
    struct slice key;
    struct slice value;

    if (!seek(m, add_ending(room, shared, priority == 1 ? 0 : priority, 0, 0), shared,
              &key, &value)) {
        return false;
    }
    *first = decode(key, value);
    return rank_priority(first->rank) == priority;
}

/* ---- where a candidate stands ---- */

static int64_t right_at(const struct queue *q, const struct group *g,
                        int64_t position_ms)
{
    if (!g->open) {
        return AT_RESTING;
    }
    if (q->config.value[QUEUE_fair] == FAIR_NONE) {
        return position_ms;
    }
    return g->in_turn ? g->head_at
                      : 0; /* Just after `fair` was set, it may have no turn yet. */
}

bool candidate_is_current(const struct queue *q, const struct group *g,
                          const struct spot *spot)
{
    return spot->at == right_at(q, g, spot->position_ms);
}

static void withdraw(struct machine *m, const struct queue *q, const struct member *one)
{
    uint8_t key[CANDIDATE_KEY_MAX];

    if (one->at != AT_BEHIND) {
        (void)store_delete(m->store, TREE_HEAD, candidate_key(key, q, one));
    }
}

/* Store a member with a new `at`, and so make it a candidate, move it, or put it behind another. */
static void place_member(struct machine *m, const struct queue *q,
                         const struct group *g, struct member one, int64_t at)
{
    const struct slice name = group_name(g);
    uint8_t key[CANDIDATE_KEY_MAX];
    uint8_t value[CANDIDATE_VALUE_MAX];

    withdraw(m, q, &one);
    one.at = at;
    bytes_put_u64(value, q->floor_id);
    bytes_put_i64(value + 8, at);
    store_put(m->store, TREE_HEAD, member_key(key, q, KIND_MEMBER, &one),
              slice_of(value, 16));
    if (at != AT_BEHIND) {
        bytes_put_i64(value + 8, one.position_ms);
        memcpy(value + 16, name.data, name.len);
        store_put(m->store, TREE_HEAD, candidate_key(key, q, &one),
                  slice_of(value, at == AT_RESTING ? 8 : 16 + name.len));
    }
}

static void nominate(struct machine *m, const struct queue *q, const struct group *g,
                     const struct member *one)
{
    place_member(m, q, g, *one, right_at(q, g, one->position_ms));
}

/* ---- entering and leaving ---- */

static bool precedes(const struct member *a, const struct member *b)
{
    if (a->rank != b->rank) {
        return a->rank < b->rank;
    }
    return a->position_ms != b->position_ms ? a->position_ms < b->position_ms
                                            : a->id < b->id;
}

static void add_member(struct machine *m, const struct queue *q, const struct group *g,
                       struct member *one)
{
    struct member first;

    if (!find_first(m, q, one, &first)) {
        nominate(m, q, g, one);
    } else if (first.id == one->id) { /* The index is being renewed. */
        nominate(m, q, g, &first);
    } else if (precedes(one, &first)) {
        place_member(m, q, g, first, AT_BEHIND);
        nominate(m, q, g, one);
    } else {
        place_member(m, q, g, *one, AT_BEHIND);
    }
}

static void remove_member(struct machine *m, const struct queue *q,
                          const struct group *g, struct member *one)
{
    uint8_t key[CANDIDATE_KEY_MAX];
    struct member next;

    withdraw(m, q, one);
    (void)store_delete(m->store, TREE_HEAD, member_key(key, q, KIND_MEMBER, one));
    if (one->at != AT_BEHIND && find_first(m, q, one, &next)) {
        nominate(m, q, g, &next);
    }
}

/* Empty if the message has no tag. */
static struct slice read_tag(struct machine *m, const struct group_member *message,
                             uint8_t copy[LIMIT_TAG])
{
    struct slice tag = {0};

    if (message->is_tagged) {
        store_expect(m->store, message_field(m->store, message->id, FIELD_TAG, copy,
                                             LIMIT_TAG, &tag) == HF_OK &&
                                   tag.len <= LIMIT_TAG);
    }
    return store_status(m->store) == HF_OK ? tag : (struct slice){0};
}

/* The message in each of its classes. Returns how many there are. */
static uint32_t members_of(struct machine *m, uint64_t group,
                           const struct group_member *message, struct member out[2])
{
    uint8_t copy[LIMIT_TAG];
    const struct slice tag = read_tag(m, message, copy);

    out[0] = member_of(group, (struct slice){0}, message);
    out[1] = member_of(group, tag, message);
    return tag.len == 0 ? 1 : 2;
}

/* The mix of a group whose ready messages are all like this one. */
static uint64_t mix_of(struct machine *m, const struct group_member *message)
{
    uint8_t copy[LIMIT_TAG];
    const struct slice tag = read_tag(m, message, copy);
    uint64_t hash = machine_mix(tag.len, (uint64_t)message->rank << 32);

    for (uint32_t i = 0; i < tag.len; i++) {
        hash = machine_mix(hash, tag.data[i]);
    }
    return hash | 2U;
}

/* Note a ready message in the mix of its group. Returns whether the group is mixed. */
static bool note_mix(struct machine *m, struct group *g,
                     const struct group_member *message)
{
    if (g->mix != CANDIDATE_MIXED) {
        const uint64_t mix = mix_of(m, message);

        g->mix = g->mix == 0 || g->mix == mix ? mix : CANDIDATE_MIXED;
    }
    return g->mix == CANDIDATE_MIXED;
}

static void add_message(struct machine *m, const struct queue *q, const struct group *g,
                        const struct group_member *message)
{
    struct member members[2];
    const uint32_t count = members_of(m, g->number, message, members);

    for (uint32_t i = 0; i < count; i++) {
        add_member(m, q, g, &members[i]);
    }
}

static bool is_wanted(const struct machine *m, const struct queue *q)
{
    return m->level >= LEVEL_CANDIDATES && !group_keeps_order(q);
}

static bool is_kept(const struct queue *q)
{
    return (q->flags & QUEUE_CANDIDATES) != 0;
}

void candidate_include(struct machine *m, const struct queue *q, struct group *g,
                       const struct group_member *message)
{
    struct member one = member_of(g->number, (struct slice){0}, message);

    if (is_kept(q) && !load_member(m, q, &one)) {
        g->mix = CANDIDATE_MIXED;
        add_message(m, q, g, message);
    }
}

/* The message after this one may have relied on the one that used to precede it. */
static void include_next(struct machine *m, const struct queue *q, struct group *g,
                         const struct group_member *message)
{
    uint8_t from[GROUPED_KEY_BYTES];
    struct slice key;
    struct slice value;
    struct slot slot;

    (void)grouped_key(from, q->number, g->number, message->position_ms,
                      message->id + 1);
    if (store_seek_within(m->store, TREE_READY, slice_of(from, sizeof from), &key,
                          &value) &&
        key.len == sizeof from && bytes_get_u64(key.data + 4) == g->number &&
        place_slot(m, value, &slot)) {
        const struct group_member next =
            group_member_of(bytes_get_u64(key.data + key.len - 8), &slot);

        candidate_include(m, q, g, &next);
    }
}

void candidate_enter(struct machine *m, struct queue *q, struct group *g,
                     const struct group_member *message)
{
    /* With the first message, there is no backlog to index or to remove from the index. */
    if (q->grouped == 1) {
        q->flags &= ~(QUEUE_CANDIDATES | QUEUE_CANDIDATES_PARTIAL);
        q->flags |= is_wanted(m, q) ? QUEUE_CANDIDATES : 0;
    }
    if (is_kept(q) && note_mix(m, g, message)) {
        add_message(m, q, g, message);
        include_next(m, q, g, message);
    }
}

static void forget_reminder(struct machine *m, const struct queue *q, uint64_t group)
{
    uint8_t key[GROUP_BYTES];

    (void)store_delete(m->store, TREE_HEAD,
                       group_prefix(key, q->number, KIND_REMINDER, group));
}

static void remove_message(struct machine *m, const struct queue *q, struct group *g,
                           const struct group_member *message)
{
    struct member members[2];
    const uint32_t count = members_of(m, g->number, message, members);

    include_next(m, q, g, message);
    for (uint32_t i = 0; i < count && load_member(m, q, &members[i]); i++) {
        remove_member(m, q, g, &members[i]);
    }
}

void candidate_leave(struct machine *m, struct queue *q, struct group *g,
                     const struct group_member *message)
{
    if (g->mix == CANDIDATE_MIXED) {
        remove_message(m, q, g, message);
        queue_touch(&m->queues, q); /* A waiting receive may want the next candidate. */
        if (g->ready == 0) {
            forget_reminder(m, q, g->number);
        }
    }
    if (g->ready == 0) {
        g->mix = 0;
    }
}

/* ---- resting and waking ---- */

static bool find_resting(struct machine *m, const struct queue *q,
                         const struct group *g, struct member *one)
{
    uint8_t from[GROUP_BYTES];
    struct slice key;
    struct slice value;

    if (!seek(m, group_prefix(from, q->number, KIND_RESTING, g->number), GROUP_BYTES,
              &key, &value)) {
        return false;
    }
    *one = decode(key, value);
    return true;
}

static void remind(struct machine *m, const struct queue *q, const struct group *g)
{
    const struct slice name = group_name(g);
    uint8_t key[GROUP_BYTES];
    uint8_t value[8 + LIMIT_GROUP];

    bytes_put_u64(value, q->floor_id);
    memcpy(value + 8, name.data, name.len);
    store_put(m->store, TREE_HEAD,
              group_prefix(key, q->number, KIND_REMINDER, g->number),
              slice_of(value, 8 + name.len));
}

void candidate_follow_group(struct machine *m, const struct queue *q,
                            const struct group *g)
{
    struct member one;

    if (g->mix != CANDIDATE_MIXED) {
        return;
    }
    if (!g->open) {
        forget_reminder(m, q, g->number);
        return;
    }
    for (uint32_t woken = 0; find_resting(m, q, g, &one); woken++) {
        if (STEP_REACHED(CANDIDATES_WOKEN, woken)) {
            remind(m, q, g);
            return;
        }
        nominate(m, q, g, &one);
    }
}

/* ---- a backlog ---- */

static bool is_due(const struct machine *m, const struct queue *q)
{
    return is_wanted(m, q) && !is_kept(q) && q->grouped > 0;
}

void candidate_index(struct machine *m, struct queue *q, uint64_t id,
                     const struct slot *slot)
{
    const struct group_member message = group_member_of(id, slot);
    struct group g;
    uint64_t before;

    if (!group_load_of(m, q, id, &g)) {
        return;
    }
    before = g.mix;
    if (note_mix(m, &g, &message)) {
        add_message(m, q, &g, &message);
    }
    if (g.mix != before ||
        g.head_id == id) { /* The head must follow the attributes too. */
        group_update(m, q, &g, false);
    }
}

/* False: the allowance did not cover all messages. */
static bool index_backlog(struct machine *m, struct queue *q)
{
    uint8_t from[GROUPED_KEY_BYTES];
    struct slice key;
    struct slice value;
    struct slot slot;

    (void)grouped_key(from, q->number, 0, 0, 0);
    while (store_seek_within(m->store, TREE_READY, slice_of(from, sizeof from), &key,
                             &value) &&
           key.len == sizeof from && place_slot(m, value, &slot)) {
        const uint64_t id = bytes_get_u64(key.data + key.len - 8);

        if (!allowance_take(m, 1)) {
            return false;
        }
        (void)grouped_key(from, q->number, bytes_get_u64(key.data + 4),
                          slot.position_ms, id + 1);
        if (!place_is_purged(q, id, &slot)) {
            candidate_index(m, q, id, &slot);
        }
    }
    return true;
}

void candidate_prepare(struct machine *m, struct queue *q, bool has_fair_changed)
{
    if (!is_due(m, q) && !(is_kept(q) && has_fair_changed)) {
        return;
    }
    q->flags = (q->flags | QUEUE_CANDIDATES) & ~QUEUE_CANDIDATES_PARTIAL;
    if (!index_backlog(m, q)) {
        q->flags |= QUEUE_CANDIDATES_PARTIAL | QUEUE_SWEEPING;
        sweep_restart(m, q);
        sweep_expect(m, q);
    }
    queue_changed(&m->queues, q);
    queue_touch(&m->queues, q);
}

/* ---- receives ---- */

static bool may_move(struct line *l)
{
    l->cut_short =
        l->cut_short || (++l->moves % MOVES_PER_UNIT == 0 && !allowance_take(l->m, 1));
    return !l->cut_short;
}

/* Load the group whose name is at this offset in a value. False: the record is from before a purge. */
static bool load_named(struct machine *m, const struct queue *q, struct slice value,
                       uint32_t offset, struct group *g)
{
    if (bytes_get_u64(value.data) != q->floor_id) {
        return false;
    }
    group_load(m, q, slice_of(value.data + offset, value.len - offset), g);
    store_expect(m->store, g->known);
    return g->known;
}

void candidate_wake(struct line *l)
{
    uint8_t from[KIND_BYTES];
    struct slice key;
    struct slice value;

    while (seek(l->m, kind_prefix(from, l->q->number, KIND_REMINDER), KIND_BYTES, &key,
                &value) &&
           may_move(l)) {
        const uint64_t number = bytes_get_u64(key.data + KIND_BYTES);
        struct member one;
        struct group g;

        if (load_named(l->m, l->q, value, 8, &g) && g.open &&
            find_resting(l->m, l->q, &g, &one)) {
            nominate(l->m, l->q, &g, &one);
        } else {
            forget_reminder(l->m, l->q, number);
        }
    }
}

struct spot candidate_first(struct line *l, struct slice tag, uint32_t priority)
{
    uint8_t room[CANDIDATE_KEY_MAX];
    const uint32_t shared = candidate_prefix(room, l->q->number, tag).len;
    const struct slice from = add_ending(room, shared, priority, 0, 0);
    struct slice key;
    struct slice value;

    while (seek(l->m, from, shared, &key, &value)) {
        struct member one = decode(key, value);
        struct group g;
        const bool is_live = load_named(l->m, l->q, value, 16, &g);

        if (is_live && one.at == right_at(l->q, &g, one.position_ms)) {
            return (struct spot){.found = true,
                                 .is_head = true,
                                 .priority = one.rank,
                                 .at = one.at,
                                 .id = one.id,
                                 .group = g.number,
                                 .position_ms = one.position_ms};
        }
        if (!may_move(l)) {
            break;
        }
        if (is_live) {
            one.group = g.number;
            nominate(l->m, l->q, &g, &one);
        } else {
            withdraw(l->m, l->q, &one);
        }
    }
    return (struct spot){.found = false};
}

static bool has_any(struct machine *m, struct slice prefix)
{
    struct slice key;
    struct slice value;

    return seek(m, prefix, prefix.len, &key, &value);
}

bool candidate_may_pass(struct machine *m, const struct queue *q, struct slice filter)
{
    uint8_t key[CANDIDATE_KEY_MAX];
    struct slice tag;

    if (!candidate_is_in_use(q)) {
        return is_due(m, q);
    }
    while (filter_next(&filter, &tag)) {
        if (has_any(m, candidate_prefix(key, q->number, tag))) {
            return true;
        }
    }
    return has_any(m, kind_prefix(key, q->number, KIND_REMINDER));
}

/* ---- I38 ---- */

struct check {
    struct machine *m;
    uint32_t queue; /* That of the last record. */
    uint64_t group; /* That of the last ready message. */
    uint64_t mix;   /* That message's mix_of. */
};

/* Load the group of a member. False: it is no ready message of that group, with that rank and tag. */
static bool is_ready(struct machine *m, const struct queue *q, const struct member *one,
                     struct group *g)
{
    uint8_t key[GROUPED_KEY_BYTES];
    struct group_member message;
    struct member members[2];
    struct slice value;
    struct slot slot;

    if (!store_get(m->store, TREE_READY,
                   grouped_key(key, q->number, one->group, one->position_ms, one->id),
                   &value) ||
        slot_decode(value, &slot) != HF_OK || slot.priority != one->rank ||
        !group_load_of(m, q, one->id, g) || !g->known || g->number != one->group) {
        return false;
    }
    message = group_member_of(one->id, &slot);
    return one->tag_len == 0 || (members_of(m, one->group, &message, members) == 2 &&
                                 slice_equal(tag_of(one), tag_of(&members[1])));
}

static bool is_member_right(struct machine *m, const struct queue *q,
                            const struct member *one)
{
    uint8_t key[CANDIDATE_KEY_MAX];
    struct member first;
    struct slice value;
    struct group g;

    if (!is_ready(m, q, one, &g) || g.mix != CANDIDATE_MIXED ||
        !find_first(m, q, one, &first)) {
        return false;
    }
    if (first.id != one->id || one->at == AT_BEHIND) {
        return first.id != one->id && one->at == AT_BEHIND;
    }
    if (!store_get(m->store, TREE_HEAD, candidate_key(key, q, one), &value)) {
        return false;
    }
    if (one->at == AT_RESTING) {
        return !g.open ||
               has_any(m, group_prefix(key, q->number, KIND_REMINDER, g.number));
    }
    return !g.open || !candidate_is_in_use(q) ||
           one->at <= right_at(q, &g, one->position_ms);
}

static bool is_record_right(struct machine *m, const struct queue *q, struct slice key,
                            struct slice value)
{
    struct group g = {.known = false};
    struct member one;
    struct member stored;

    if (key.data[4] == KIND_REMINDER) {
        group_load(m, q, slice_of(value.data + 8, value.len - 8), &g);
        return g.open && g.mix == CANDIDATE_MIXED &&
               g.number == bytes_get_u64(key.data + KIND_BYTES);
    }
    one = decode(key, value);
    if (key.data[4] == KIND_MEMBER) {
        return is_member_right(m, q, &one);
    }
    if (key.data[4] == KIND_CANDIDATE) {
        group_load(m, q, slice_of(value.data + 16, value.len - 16), &g);
        one.group = g.number;
    }
    stored = one;
    return load_member(m, q, &stored) && stored.at == one.at;
}

/* The queue of a record with GROUPED_BIT, or NULL. */
static const struct queue *queue_of(struct check *c, struct slice key)
{
    c->queue = bytes_get_u32(key.data) & ~GROUPED_BIT;
    return queue_find_number(&c->m->queues, c->queue);
}

static int check_record(void *ctx, struct slice key, struct slice value)
{
    struct check *c = ctx;
    const struct queue *q = queue_of(c, key);

    if ((bytes_get_u32(key.data) & GROUPED_BIT) == 0) {
        return HF_OK;
    }
    if (q != NULL && bytes_get_u64(value.data) != q->floor_id) {
        return (q->flags & QUEUE_SWEEPING) != 0 ? HF_OK : HF_E_CORRUPT;
    }
    return q != NULL && is_kept(q) && is_record_right(c->m, q, key, value)
               ? HF_OK
               : HF_E_CORRUPT;
}

/* Has a ready message the records that it needs? The messages come in the order of their keys. */
static bool is_covered(struct check *c, const struct queue *q, const struct group *g,
                       const struct group_member *message)
{
    const uint64_t mix = mix_of(c->m, message);
    const bool needs_records = g->number == c->group && mix != c->mix;
    struct member members[2];
    const uint32_t count = members_of(c->m, g->number, message, members);
    uint32_t stored = 0;

    c->group = g->number;
    c->mix = mix;
    if (g->mix != CANDIDATE_MIXED) {
        return g->mix == mix;
    }
    for (uint32_t i = 0; i < count; i++) {
        stored += load_member(c->m, q, &members[i]);
    }
    return stored == count || (stored == 0 && !needs_records);
}

static int check_ready(void *ctx, struct slice key, struct slice value)
{
    struct check *c = ctx;
    const struct queue *q = queue_of(c, key);
    const uint64_t id = bytes_get_u64(key.data + key.len - 8);
    struct group_member message;
    struct slot slot;
    struct group g;

    if (key.len != GROUPED_KEY_BYTES || q == NULL || !is_kept(q) ||
        slot_decode(value, &slot) != HF_OK || place_is_purged(q, id, &slot)) {
        return HF_OK;
    }
    if ((q->flags & QUEUE_CANDIDATES_PARTIAL) != 0) {
        return (q->flags & QUEUE_SWEEPING) != 0 ? HF_OK : HF_E_CORRUPT;
    }
    message = group_member_of(id, &slot);
    return group_load_of(c->m, q, id, &g) && is_covered(c, q, &g, &message)
               ? HF_OK
               : HF_E_CORRUPT;
}

int candidate_verify(struct machine *m, struct store_view *view, char *why, size_t size)
{
    struct check c = {.m = m};
    int rc = owner_each_unfrozen(m, view, TREE_HEAD, check_record, &c);

    if (rc == HF_OK) {
        rc = owner_each_unfrozen(m, view, TREE_READY, check_ready, &c);
    }
    if (rc != HF_OK) {
        (void)snprintf(why, size, "the candidates of queue %u do not match its groups",
                       c.queue);
    }
    return rc;
}

bool candidate_next_tag(struct machine *m, const struct queue *q,
                        uint8_t copy[LIMIT_TAG], struct slice *tag)
{
    uint8_t key[CANDIDATE_KEY_MAX];

    return tags_next(m, TREE_HEAD, kind_prefix(key, q->number, KIND_CANDIDATE), copy,
                     tag);
}
