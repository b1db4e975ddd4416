/* walk.c: see walk.h. */
#include "raftlog/machine/preload/walk.h"

#include "proto/bytes.h"
#include "proto/pack.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/group_select.h"
#include "raftlog/machine/lease/returned.h"
#include "raftlog/machine/preload/ids.h"
#include "raftlog/machine/preload/results.h"
#include "raftlog/machine/lease/candidate.h"
#include "raftlog/machine/routing/tags.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/task_name.h"
#include "raftlog/rules/filter.h"

#include <sys/param.h>

/* The most that is read ahead of what a command needs. */
#define AHEAD_MESSAGES 2048U
#define AHEAD_BYTES    (8U << 20)
/* A smaller read-ahead for commands that remove, move or show messages, which need many ranges
 * for each. It still reaches the neighbouring leaves that LMDB merges. */
#define AHEAD_OF_STEP 256U
/* Deadlines are read this far ahead, which is as long as a requested range is remembered. */
#define DUE_AHEAD_MS 2000
/* The dead-letter histories of this many consecutive ids are requested as one range. */
#define HISTORY_IDS 16U
/* A message with one of these flags has index entries whose keys contain its tag, its keys or its
 * group. */
#define SLOT_FILED (SLOT_TAGGED | SLOT_KEYED | SLOT_GROUPED | SLOT_TENANT)

static bool is_needed(const struct walk *w)
{
    return w->messages < w->needed_messages && w->bytes < w->needed_bytes;
}

static bool goes_on(const struct walk *w)
{
    return w->messages <
               w->needed_messages +
                   MIN(w->needed_messages * (w->window - 1),
                       w->kind >= WALK_REMOVE ? AHEAD_OF_STEP : AHEAD_MESSAGES) &&
           w->bytes <
               w->needed_bytes + MIN(w->needed_bytes * (w->window - 1), AHEAD_BYTES);
}

bool walk_load(struct walk *w, const struct preload_range *range, uint64_t bytes)
{
    struct reads *r = w->reads;
    uint64_t ticket;

    r->requests->ids_examined += preload_is_one_id(range);
    if (!preload_is_useful(r->m->store, range)) {
        return true;
    }
    ticket = requests_add(r->requests, r->m->store, range,
                          STORE_PAGE + (range->depth == PRELOAD_VALUES ? bytes : 0));
    if (ticket <= r->requests->loaded) {
        return ticket != 0;
    }
    w->requested |= ticket > r->requests->taken;
    if (is_needed(w) && ticket > r->ticket) {
        r->ticket = ticket;
    }
    return false;
}

static bool load_record(struct walk *w, enum store_tree tree, struct slice key,
                        enum preload_depth depth, uint64_t bytes)
{
    return walk_load(w,
                     &(struct preload_range){.tree = tree,
                                             .from = key,
                                             .prefix_bytes = key.len,
                                             .records = 1,
                                             .depth = depth},
                     bytes);
}

bool walk_key(struct walk *w, enum store_tree tree, struct slice key,
              enum preload_depth depth)
{
    return load_record(w, tree, key, depth, 0);
}

static bool load_by_id(struct walk *w, enum store_tree tree, uint64_t id,
                       enum preload_depth depth, uint64_t bytes)
{
    uint8_t key[8];

    bytes_put_u64(key, id);
    return load_record(w, tree, slice_of(key, sizeof key), depth, bytes);
}

static struct slice queue_key(uint8_t key[4], uint32_t queue)
{
    bytes_put_u32(key, queue);
    return slice_of(key, 4);
}

static bool load_key(struct walk *w, enum store_tree tree, struct slice key)
{
    return load_record(w, tree, key, PRELOAD_KEYS, 0);
}

static bool load_due(struct walk *w, enum lane lane, int64_t due_ms, uint64_t id)
{
    uint8_t key[DUE_KEY_BYTES];

    return due_ms >= 0 &&
           load_key(w, TREE_DUE, due_key(key, w->queue->number, lane, due_ms, id));
}

bool walk_group(struct walk *w, struct slice name, struct group *g)
{
    uint8_t key[GROUP_KEY_MAX];

    memcpy(key + queue_key(key, w->queue->number).len, name.data, name.len);
    if (!load_key(w, TREE_GROUP, slice_of(key, 4 + name.len))) {
        return false;
    }
    group_load(w->reads->m, w->queue, name, g);
    return true;
}

/* To delete a large message, LMDB reads each part. A move needs only the fields, in the first. */
static bool load_parts(struct walk *w, uint64_t id, uint32_t bytes)
{
    uint8_t key[10] = {0};

    bytes_put_u64(key, id);
    if (w->kind == WALK_MOVE || w->kind == WALK_SEARCH) {
        return load_record(w, TREE_BLOB, slice_of(key, sizeof key), PRELOAD_VALUES, 0);
    }
    return walk_load(w,
                     &(struct preload_range){.tree = TREE_BLOB,
                                             .from = slice_of(key, 8),
                                             .prefix_bytes = 8,
                                             .records = 2 + bytes / STORE_PAGE,
                                             .depth = PRELOAD_VALUES},
                     bytes);
}

static void load_history(struct walk *w, uint64_t id)
{
    uint8_t from[8];
    uint8_t until[8];

    bytes_put_u64(from, id - id % HISTORY_IDS);
    bytes_put_u64(until, id - id % HISTORY_IDS + HISTORY_IDS);
    (void)walk_load(w,
                    &(struct preload_range){.tree = TREE_DEAD,
                                            .from = slice_of(from, sizeof from),
                                            .until = slice_of(until, sizeof until),
                                            .records = LIMIT_BATCH,
                                            .depth = PRELOAD_HEADS},
                    0);
}

/* Request a message's record and parts, or those of its original. Returns true if they are in
 * memory, so that its fields can be read. */
static bool load_payload(struct walk *w, uint64_t id, const struct slot *slot,
                         enum preload_depth depth)
{
    const bool copy = (slot->flags & SLOT_COPY) != 0;
    const bool loaded = load_by_id(w, TREE_MSG, id, depth, copy ? 0 : slot->bytes);
    struct message message;

    if (!copy) {
        return ((slot->flags & SLOT_CUT) == 0 || load_parts(w, id, slot->bytes)) &&
               loaded;
    }
    if (!loaded || !message_peek(w->reads->m->store, id, &message)) {
        return false;
    }
    id = message.original;
    (void)load_by_id(w, TREE_SHARED, id, PRELOAD_KEYS, 0);
    return load_by_id(w, TREE_MSG, id, depth, slot->bytes) &&
           message_peek(w->reads->m->store, id, &message) &&
           (!message.cut || load_parts(w, id, slot->bytes));
}

static bool has_field(const struct walk *w, uint64_t id, enum message_field kind,
                      uint8_t *copy, uint32_t capacity, struct slice *out)
{
    return message_field(w->reads->m->store, id, kind, copy, capacity, out) == HF_OK &&
           out->len > 0;
}

static void load_forgotten_key(struct walk *w, struct slice key)
{
    if (w->reads->in_transaction ||
        (walk_key(w, TREE_KEY, key, PRELOAD_FORGET) &&
         preload_forget_searches(w->reads->m->store, TREE_KEY, key))) {
        (void)load_key(w, TREE_KEY, key);
    }
}

static void load_keys(struct walk *w, uint64_t id)
{
    uint8_t copy[MESSAGE_KEYS_MAX];
    uint8_t at[KEYED_BYTES_MAX];
    struct message message;
    struct pack_reader r;
    struct slice key;
    uint32_t count;

    if (!has_field(w, id, FIELD_KEYS, copy, sizeof copy, &key) ||
        !message_peek(w->reads->m->store, id, &message)) {
        return;
    }
    pack_reader_init(&r, key);
    for (int rc = pack_read_array(&r, &count);
         rc == HF_OK && count > 0 && pack_read_bytes(&r, &key) == HF_OK &&
         key.len <= LIMIT_KEY;
         count--) {
        load_forgotten_key(w, keys_index_key(at, w->queue->number, key, id));
        ids_of_ending_key(w, key);
        if (w->kind == WALK_MOVE) {
            (void)load_key(w, TREE_KEY,
                           keys_index_key(at,
                                          w->target != 0 ? w->target : message.queue,
                                          key, id));
        }
    }
}

/* When a message leaves its group, the next one is indexed by its tag. So request that one's
 * record too. */
static void load_successor(struct walk *w, struct slice after)
{
    struct slice key;
    struct slice value;
    struct slot slot;

    if (w->tree != TREE_READY &&
        store_seek_within(w->reads->m->store, TREE_READY, after, &key, &value) &&
        slot_decode(value, &slot) == HF_OK && (slot.flags & SLOT_TAGGED) != 0) {
        (void)load_payload(w, bytes_get_u64(key.data + key.len - 8), &slot,
                           PRELOAD_HEADS);
    }
}

/* Request the records of a message in the classes of its group (lease/candidate.h). */
static void load_members(struct walk *w, uint64_t id, const struct slot *slot)
{
    const struct group_member message = group_member_of(id, slot);
    uint8_t copy[LIMIT_GROUP];
    uint8_t key[CANDIDATE_KEY_MAX];
    struct slice field;
    struct group g;

    if (!has_field(w, id, (slot->flags & SLOT_TENANT) != 0 ? FIELD_TENANT : FIELD_GROUP,
                   copy, sizeof copy, &field) ||
        !walk_group(w, field, &g) || g.mix != CANDIDATE_MIXED) {
        return;
    }
    (void)load_key(
        w, TREE_HEAD,
        candidate_member_key(key, w->queue, g.number, (struct slice){0}, &message));
    if (message.is_tagged && has_field(w, id, FIELD_TAG, copy, LIMIT_TAG, &field)) {
        (void)load_key(w, TREE_HEAD,
                       candidate_member_key(key, w->queue, g.number, field, &message));
    }
}

/* Request the index entries for the keys, the group and the tag of a message. */
static void load_filed(struct walk *w, uint64_t id, const struct slot *slot)
{
    const uint32_t queue = w->queue->number;
    const bool grouped = slot_is_in_group(slot->flags, MESSAGE_READY);
    uint8_t name[LIMIT_GROUP];
    uint8_t tag[LIMIT_TAG];
    uint8_t key[TAGS_KEY_MAX];
    struct slice field;
    struct group g;

    if ((slot->flags & SLOT_KEYED) != 0 && w->kind != WALK_SHOW) {
        load_keys(w, id);
    }
    if ((slot->flags & SLOT_TAGGED) != 0 && w->kind != WALK_SHOW &&
        has_field(w, id, FIELD_TAG, tag, sizeof tag, &field)) {
        (void)load_key(w, TREE_TAGGED,
                       tags_key(key, grouped ? queue | GROUPED_BIT : queue, field,
                                slot->priority, slot->position_ms, id));
    }
    if (grouped && (w->queue->flags & QUEUE_CANDIDATES) != 0 && w->kind != WALK_SHOW) {
        load_members(w, id, slot);
    }
    if (grouped && w->kind != WALK_RECEIVE &&
        has_field(w, id, (slot->flags & SLOT_TENANT) != 0 ? FIELD_TENANT : FIELD_GROUP,
                  name, sizeof name, &field) &&
        walk_group(w, field, &g)) {
        (void)load_key(w, TREE_HEAD,
                       ready_key(key, queue, g.head_priority, g.head_at, g.head_id));
        if (load_key(w, TREE_READY,
                     grouped_key(key, queue, g.number, slot->position_ms, id))) {
            load_successor(
                w, grouped_key(key, queue, g.number, slot->position_ms, id + 1));
        }
    }
}

static enum preload_depth depth_of(const struct walk *w)
{
    const bool routes = w->kind == WALK_DUE && (w->queue->flags & QUEUE_TIMERS) != 0;

    return routes || w->kind == WALK_SHOW ||
                   (w->kind == WALK_RECEIVE && w->reads->answers)
               ? PRELOAD_VALUES
               : PRELOAD_HEADS;
}

/* A command removes a purged or expired message that it meets, whatever it selects. */
static bool is_to_go(const struct walk *w, uint64_t id, const struct slot *slot)
{
    return place_is_purged(w->queue, id, slot) ||
           place_has_deadline_by(w->reads->m, w->queue, slot,
                                 MAX(w->reads->now_ms, w->reads->m->now_ms));
}

static bool load_fields(struct walk *w, uint64_t id, const struct slot *slot)
{
    const enum walk_kind kind = w->kind;

    w->kind = WALK_SEARCH;
    const bool is_loaded = load_payload(w, id, slot, PRELOAD_HEADS);

    w->kind = kind;
    return is_loaded;
}

static bool passes_filter(const struct walk *w, uint64_t id)
{
    uint8_t copy[LIMIT_TAG];
    struct slice tag;

    return w->narrowing.filter.len == 0 ||
           (message_field(w->reads->m->store, id, FIELD_TAG, copy, sizeof copy, &tag) ==
                HF_OK &&
            filter_takes(w->narrowing.filter, tag));
}

/* False also if the fields are not in memory yet. They are then requested. */
static bool is_selected(struct walk *w, uint64_t id, const struct slot *slot)
{
    struct walk_narrowing *n = &w->narrowing;
    struct machine *m = w->reads->m;

    if (!load_fields(w, id, slot) || n->left == 0 || !tags_match(m, id, slot, n->tag) ||
        !passes_filter(w, id) ||
        (n->group.len > 0 && !group_select_covers(m, n->group, id, slot)) ||
        !task_name_match(m, id, n->task).is_selected) {
        return false;
    }
    n->left--;
    return true;
}

static void load_message(struct walk *w, uint64_t id, const struct slot *slot)
{
    const uint64_t ticket = w->reads->ticket;

    if (w->kind == WALK_SEARCH) {
        (void)load_payload(w, id, slot, PRELOAD_HEADS);
        return;
    }
    if (slot->arrival != 0) {
        load_history(w, id);
    }
    if (w->kind == WALK_COUNT ||
        (w->is_narrowed && !is_to_go(w, id, slot) && !is_selected(w, id, slot))) {
        return;
    }
    if (w->kind != WALK_RECEIVE) {
        ids_of_ending(w, id);
    }
    if (w->kind == WALK_REMOVE) {
        results_of_removal(w, id);
    }
    if ((slot->flags & SLOT_MOVED) != 0) {
        (void)load_by_id(w, TREE_MOVED, id, PRELOAD_KEYS, 0);
    }
    if (slot_is_in_group(slot->flags, MESSAGE_READY)) {
        (void)load_due(w, LANE_CHORE, slot->position_ms, id);
    }
    if (slot->expires_ms != 0) {
        (void)load_due(w, LANE_EXPIRE, slot->expires_ms, id);
    }
    if ((w->kind != WALK_MOVE || w->filtered || (slot->flags & SLOT_FILED) != 0) &&
        load_payload(w, id, slot, depth_of(w))) {
        load_filed(w, id, slot);
    }
    if (w->kind == WALK_RECEIVE && !w->reads->answers &&
        (slot->flags & (SLOT_GROUPED | SLOT_TENANT | SLOT_TAGGED)) == 0) {
        /* A follower does not wait for this record, because only the later ack will read it. */
        w->reads->ticket = ticket;
    }
    w->bytes += w->kind == WALK_RECEIVE || w->kind == WALK_SHOW ? slot->bytes : 0;
}

static void load_place(struct walk *w, uint64_t id, const struct slot *slot,
                       struct place place)
{
    const struct queue *q = w->queue;
    const bool any = place.state == MESSAGE_DELETED;
    uint8_t key[READY_KEY_BYTES];

    if (any ? q->ready > q->grouped : place.state == MESSAGE_READY) {
        (void)load_key(
            w, TREE_READY,
            ready_key(key, q->number, slot->priority, slot->position_ms, id));
    }
    if (any ? q->parked > 0 : place.state == MESSAGE_PARKED) {
        (void)load_key(w, TREE_PARKED,
                       parked_key(key, q->number, slot->position_ms, id));
    }
    if (any ? q->scheduled > 0 : place_tree(place.state) == TREE_DUE) {
        (void)load_due(w, place.state == MESSAGE_LEASED ? LANE_LEASE : LANE_SCHEDULED,
                       place.due_ms, id);
        if (place.state != MESSAGE_LEASED && w->kind != WALK_SHOW) {
            (void)load_key(w, TREE_PLAN,
                           plan_key(key, q->number, q->floor_id, PLAN_MINUTE,
                                    (uint32_t)(place.due_ms / PLAN_MINUTE_MS)));
        }
    }
}

/* The slot is not known yet, so one is made up from the record and the queue's mean size. */
void walk_id(struct walk *w, uint64_t id)
{
    const struct queue *q = w->queue;
    struct slot slot = {.bytes = (uint32_t)(q->bytes / (1 + q->ready + q->leased +
                                                        q->scheduled + q->parked))};
    const bool moved_loaded = load_by_id(w, TREE_MOVED, id, PRELOAD_KEYS, 0);
    struct message message;

    if (id == 0 || !load_by_id(w, TREE_MSG, id, depth_of(w), slot.bytes) ||
        !moved_loaded || !message_peek(w->reads->m->store, id, &message)) {
        w->bytes += w->kind == WALK_RECEIVE || w->kind == WALK_SHOW ? slot.bytes : 0;
        return;
    }
    slot.flags =
        (uint16_t)(SLOT_KEYED | SLOT_TAGGED | (message.grouped ? SLOT_GROUPED : 0) |
                   (message.cut ? SLOT_CUT : 0) |
                   (message.original != 0 ? SLOT_COPY : 0));
    slot.bytes = message.original != 0 ? slot.bytes : message.body_bytes;
    load_place(w, id, &slot, place_guess(w->reads->m, id, &message, &slot));
    slot.arrival = message.queue != q->number;
    load_message(w, id, &slot);
}

void walk_kept(struct walk *w, uint64_t id)
{
    const struct slot slot = {.flags = SLOT_COPY,
                              .bytes =
                                  (uint32_t)(w->queue->acked_bytes / w->queue->acked)};

    (void)load_payload(w, id, &slot, depth_of(w));
    w->bytes += w->kind == WALK_SHOW ? slot.bytes : 0;
    w->messages++;
}

void walk_lease(struct walk *w, uint64_t id, int64_t deadline_ms)
{
    struct slice value;
    struct slot slot;

    if (load_due(w, LANE_LEASE, deadline_ms, id) &&
        due_find(w->reads->m, w->queue->number, LANE_LEASE, deadline_ms, id, &value) &&
        slot_decode(value, &slot) == HF_OK) {
        load_message(w, id, &slot);
    } else {
        (void)load_by_id(w, TREE_MSG, id, PRELOAD_HEADS, 0);
    }
}

static void load_returned(struct walk *w, struct slice ready, const struct slot *slot)
{
    uint8_t key[RETURNED_KEY_MAX];

    for (int kind = 0; kind < RETURNED_KINDS; kind++) {
        if (returned_is_of_kind(w->reads->m, slot, (enum returned_kind)kind)) {
            (void)load_key(w, TREE_RETRYING,
                           returned_key(key, (enum returned_kind)kind, ready));
        }
    }
}

/* Request what the command needs for one index entry, whose key ends with a message's id. Returns
 * false if the walk ends here. */
static bool visit(struct walk *w, enum store_tree tree, struct slice key,
                  struct slice value)
{
    const uint64_t id = bytes_get_u64(key.data + key.len - 8);
    uint8_t acked_at[12];
    struct slot slot;
    bool goes;

    if (w->until.set && bytes_get_i64(key.data + key.len - 16) > w->until.value) {
        return false;
    }
    /* The entries for keys, tags, ttl and the retention of groups have no slot, so only the id is
     * known. */
    if (slot_decode(value, &slot) != HF_OK) {
        if (w->kind == WALK_PURGED) {
            (void)load_by_id(w, TREE_MSG, id, PRELOAD_HEADS, 0);
        } else {
            walk_id(w, id);
        }
        return true;
    }
    if (tree == TREE_ACKED && w->kind != WALK_SEARCH) {
        bytes_put_u64(acked_at + queue_key(acked_at, w->queue->number).len, id);
        (void)load_key(w, TREE_ACKED_AT, slice_of(acked_at, sizeof acked_at));
    }
    if (tree == TREE_READY && w->kind != WALK_SEARCH &&
        !(w->is_narrowed && w->kind == WALK_SHOW) && key.len < RETURNED_KEY_MAX) {
        load_returned(w, key, &slot);
    }
    goes = is_to_go(w, id, &slot);
    if (goes || w->kind == WALK_RECEIVE || w->kind >= WALK_REMOVE ||
        (w->kind == WALK_DUE &&
         ((slot.flags & (SLOT_GROUPED | SLOT_TENANT | SLOT_TAGGED)) != 0 ||
          (w->queue->flags & QUEUE_TIMERS) != 0))) {
        load_message(w, id, &slot);
    }
    return goes || w->kind != WALK_EXPIRED;
}

static bool is_within(const struct preload_range *index, struct slice key)
{
    return key.len >= index->prefix_bytes + 8 &&
           memcmp(key.data, index->from.data, index->prefix_bytes) == 0;
}

/* A walk reads its index on the loop, so each walk requests the part that the next one reaches. */
static void load_further(struct walk *w, const struct preload_range *index,
                         struct slice key)
{
    struct preload_range further = *index;

    further.from = key;
    further.records = 2 * (uint32_t)w->messages;
    (void)walk_load(w, &further, 0);
    requests_renew(w->reads->requests, index);
}

/* Go to the first record of the range, or to the one behind *key. A range that is one id is searched
 * as the command will, because a cursor would read tables that were not loaded for it. */
static bool step(struct walk *w, const struct preload_range *index, bool is_first,
                 struct slice *key, struct slice *value)
{
    struct store *s = w->reads->m->store;
    uint8_t last[STORE_KEY_MAX];
    uint8_t next[STORE_KEY_MAX + 1];
    struct slice from = index->from;

    if (!preload_is_one_id(index)) {
        return (is_first ? store_seek_within(s, index->tree, from, key, value)
                         : store_next_within(s, index->tree, key, value)) &&
               is_within(index, *key);
    }
    memset(last, 0xff, sizeof last);
    memcpy(last, from.data, index->prefix_bytes);
    if (!is_first) {
        next[key->len] = 0;
        from = slice_of(memcpy(next, key->data, key->len), key->len + 1);
    }
    return store_seek_until(s, index->tree, from, slice_of(last, sizeof last), key,
                            value) &&
           is_within(index, *key);
}

void walk_index(struct walk *w, enum store_tree tree, struct slice from,
                uint32_t prefix_bytes, uint64_t limit)
{
    const uint32_t records = 2 + 3 * (uint32_t)MIN(w->needed_messages, limit);
    uint8_t until[DUE_KEY_BYTES];
    struct preload_range index = {
        .tree = tree, .from = from, .prefix_bytes = prefix_bytes, .records = records};
    struct slice key;
    struct slice value;
    bool more;

    if (w->kind == WALK_DUE) {
        index.until = due_key(until, w->queue->number, (enum lane)from.data[4],
                              w->reads->now_ms + DUE_AHEAD_MS, 0);
    }
    w->tree = tree;
    if (!goes_on(w)) {
        return;
    }
    if (!walk_load(w, &index, 0)) {
        /* The index is not in memory yet. Only for a group is it known how many messages it will
         * supply. */
        w->messages += limit != UINT64_MAX ? limit : 1;
        return;
    }
    for (more = step(w, &index, true, &key, &value); more && limit > 0 && goes_on(w);
         more = step(w, &index, false, &key, &value)) {
        if (!(w->visit != NULL ? w->visit(w, key, value)
                               : visit(w, tree, key, value))) {
            return;
        }
        w->messages++;
        limit--;
    }
    if (more && limit > 0 && w->window > 1 &&
        (w->requested || w->kind != WALK_RECEIVE)) {
        load_further(w, &index, key);
    }
}

/* The ready messages of a group, from this position and id on. */
static void walk_run(struct walk *w, struct slice name, int64_t position_ms,
                     uint64_t id)
{
    uint8_t key[GROUPED_KEY_BYTES];
    struct group g;

    if (!walk_group(w, name, &g) || g.ready == 0) {
        w->messages++;
        return;
    }
    walk_index(w, TREE_READY,
               grouped_key(key, w->queue->number, g.number, position_ms, id), 12,
               MIN(g.ready, w->longest_run));
}

/* Given a group's key in `tagged`, request and read its record in `head`, whose key has the same
 * ending. */
static bool load_head(struct walk *w, struct slice tagged, struct slice *value)
{
    uint8_t key[READY_KEY_BYTES];

    memcpy(key + queue_key(key, w->queue->number).len,
           tagged.data + tagged.len - (sizeof key - 4), sizeof key - 4);
    return load_key(w, TREE_HEAD, slice_of(key, sizeof key)) &&
           store_get(w->reads->m->store, TREE_HEAD, slice_of(key, sizeof key), value);
}

void walk_groups(struct walk *w, enum store_tree tree, struct slice prefix)
{
    const bool are_candidates =
        tree == TREE_HEAD && (bytes_get_u32(prefix.data) & GROUPED_BIT) != 0;
    const struct preload_range heads = {.tree = tree,
                                        .from = prefix,
                                        .prefix_bytes = prefix.len,
                                        .records =
                                            2 + 3 * (uint32_t)w->needed_messages};
    struct slice key;
    struct slice value;
    bool more = walk_load(w, &heads, 0) && step(w, &heads, true, &key, &value);

    for (uint32_t n = 0; more && goes_on(w) && n < AHEAD_MESSAGES; n++) {
        if (tree == TREE_TAGGED && !load_head(w, key, &value)) {
            w->messages++;
        } else if (are_candidates && candidate_is_sound(key, value)) {
            walk_run(w, slice_of(value.data + 16, value.len - 16),
                     bytes_get_i64(value.data + 8),
                     bytes_get_u64(key.data + key.len - 8));
        } else if (value.len > 8 && value.len <= 8 + LIMIT_GROUP) {
            walk_run(w, slice_of(value.data + 8, value.len - 8), 0, 0);
        }
        more = step(w, &heads, false, &key, &value);
    }
    if (more && w->window > 1 && w->requested) {
        load_further(w, &heads, key);
    }
}
