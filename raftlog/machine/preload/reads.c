/* reads.c: see reads.h. */
#include "raftlog/machine/preload/reads.h"

#include "proto/bytes.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/sweep.h"

#include <sys/param.h>

/* The most that is requested beyond a demand. */
#define AHEAD_MESSAGES 2048U
#define AHEAD_BYTES    (8U << 20)
/* A sweep or a burst of timers continues with the next FIRE. */
#define FIRE_WINDOW 2U
/* As long as a request is remembered. */
#define DUE_AHEAD_MS 2000

enum walk_kind { WALK_RECEIVE, WALK_DUE, WALK_PURGED, WALK_EXPIRED };

/* A walk along an index of one queue, over the messages that the commands will meet. */
struct walk {
    struct reads *reads;
    const struct queue *queue;
    enum walk_kind kind;
    uint64_t needed_messages;
    uint64_t needed_bytes;
    uint32_t window;
    uint64_t messages; /* Passed so far. */
    uint64_t bytes;
    bool requested; /* It has requested something. */
};

static bool is_needed(const struct walk *w)
{
    return w->messages < w->needed_messages && w->bytes < w->needed_bytes;
}

static bool goes_on(const struct walk *w)
{
    return w->messages < w->needed_messages + MIN(w->needed_messages * (w->window - 1),
                                                  AHEAD_MESSAGES) &&
           w->bytes <
               w->needed_bytes + MIN(w->needed_bytes * (w->window - 1), AHEAD_BYTES);
}

/* Can the range be read without waiting for the disk? If not, it is requested. */
static bool load(struct walk *w, const struct preload_range *range, uint64_t bytes)
{
    struct reads *r = w->reads;
    uint64_t ticket;

    if (!preload_is_useful(r->m->store, range)) {
        return true;
    }
    ticket = requests_add(r->requests, r->m->store, range, bytes + STORE_PAGE);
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
    return load(w,
                &(struct preload_range){.tree = tree,
                                        .from = key,
                                        .prefix_bytes = key.len,
                                        .records = 1,
                                        .depth = depth},
                bytes);
}

static bool load_by_id(struct walk *w, enum store_tree tree, uint64_t id,
                       enum preload_depth depth, uint64_t bytes)
{
    uint8_t key[8];

    bytes_put_u64(key, id);
    return load_record(w, tree, slice_of(key, sizeof key), depth, bytes);
}

static void load_parts(struct walk *w, uint64_t id, uint32_t bytes)
{
    uint8_t key[8];

    bytes_put_u64(key, id);
    (void)load(w,
               &(struct preload_range){.tree = TREE_BLOB,
                                       .from = slice_of(key, sizeof key),
                                       .prefix_bytes = sizeof key,
                                       .records = 2 + bytes / STORE_PAGE,
                                       .depth = PRELOAD_VALUES},
               bytes);
}

/* To delete a message, LMDB reads its first page, and each part of a large one. */
static void load_message(struct walk *w, uint64_t id, const struct slot *slot,
                         bool body)
{
    const enum preload_depth depth = body ? PRELOAD_VALUES : PRELOAD_HEADS;
    const bool copy = (slot->flags & SLOT_COPY) != 0;
    struct message message;
    bool loaded = load_by_id(w, TREE_MSG, id, depth, copy ? 0 : slot->bytes);

    if ((slot->flags & SLOT_MOVED) != 0) {
        (void)load_by_id(w, TREE_MOVED, id, PRELOAD_KEYS, 0);
    }
    if ((slot->flags & SLOT_CUT) != 0 && !copy) {
        load_parts(w, id, slot->bytes);
    }
    if (copy && loaded && message_peek(w->reads->m->store, id, &message)) {
        const uint64_t original = message.original;

        (void)load_by_id(w, TREE_SHARED, original, PRELOAD_KEYS, 0);
        if (load_by_id(w, TREE_MSG, original, depth, slot->bytes) &&
            message_peek(w->reads->m->store, original, &message) && message.cut) {
            load_parts(w, original, slot->bytes);
        }
    }
}

static void load_due(struct walk *w, enum lane lane, int64_t due_ms, uint64_t id)
{
    uint8_t key[DUE_KEY_BYTES];

    (void)load_record(w, TREE_DUE, due_key(key, w->queue->number, lane, due_ms, id),
                      PRELOAD_KEYS, 0);
}

/* A message that is about to be delivered and then, most likely, acked. */
static void visit_ready(struct walk *w, uint64_t id, const struct slot *slot)
{
    const bool grouped = (slot->flags & SLOT_GROUPED) != 0;
    const uint64_t ticket = w->reads->ticket;

    load_message(w, id, slot, w->reads->answers);
    if (!w->reads->answers && !grouped) {
        w->reads->ticket = ticket; /* only the ack will need it */
    }
    if (grouped) {
        load_due(w, LANE_CHORE, slot->position_ms, id);
    }
    w->bytes += slot->bytes;
}

/* One record of an index, whose key ends with the id of a message. False: the walk ends here. */
static bool visit(struct walk *w, struct slice key, struct slice value)
{
    const uint64_t id = bytes_get_u64(key.data + key.len - 8);
    struct slot slot;
    bool goes;

    if (w->kind == WALK_DUE && bytes_get_i64(key.data + 5) > w->reads->now_ms) {
        return false;
    }
    if (slot_decode(value, &slot) !=
        HF_OK) { /* the end of a ttl, or a mark of a group */
        (void)load_by_id(w, TREE_MSG, id, PRELOAD_HEADS, 0);
        return true;
    }
    goes = place_is_purged(w->queue, id, &slot) ||
           place_is_expired(w->reads->m, w->queue, &slot);
    if (w->kind == WALK_RECEIVE) {
        visit_ready(w, id, &slot);
    } else if (goes || (w->kind == WALK_DUE && (slot.flags & SLOT_GROUPED) != 0)) {
        load_message(w, id, &slot, false);
    } else if (w->kind == WALK_DUE && (w->queue->flags & QUEUE_TIMERS) != 0) {
        load_message(w, id, &slot, true); /* the topic routes it */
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
    (void)load(w, &further, 0);
    requests_renew(w->reads->requests, index);
}

/* Visit at most `limit` records from the key `from` on. */
static void walk_index(struct walk *w, enum store_tree tree, struct slice from,
                       uint32_t prefix_bytes, uint64_t limit)
{
    const uint32_t records = 2 + 3 * (uint32_t)MIN(w->needed_messages, limit);
    uint8_t until[DUE_KEY_BYTES];
    struct preload_range index = {
        .tree = tree, .from = from, .prefix_bytes = prefix_bytes, .records = records};
    struct store *s = w->reads->m->store;
    struct slice key;
    struct slice value;
    bool more;

    if (w->kind == WALK_DUE) {
        index.until = due_key(until, w->queue->number, (enum lane)from.data[4],
                              w->reads->now_ms + DUE_AHEAD_MS, 0);
    }
    if (!load(w, &index, 0)) {
        w->messages +=
            limit != UINT64_MAX ? limit : 1; /* only a run has a known length */
        return;
    }
    for (more =
             store_seek_within(s, tree, from, &key, &value) && is_within(&index, key);
         more && limit > 0 && goes_on(w);
         more = store_next_within(s, tree, &key, &value) && is_within(&index, key)) {
        if (!visit(w, key, value)) {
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

static struct slice queue_key(uint8_t key[4], uint32_t queue)
{
    bytes_put_u32(key, queue);
    return slice_of(key, 4);
}

static void walk_run(struct walk *w, struct slice name, uint32_t longest)
{
    uint8_t key[GROUP_KEY_MAX];
    struct group g;

    memcpy(key + queue_key(key, w->queue->number).len, name.data, name.len);
    if (!load_record(w, TREE_GROUP, slice_of(key, 4 + name.len), PRELOAD_KEYS, 0)) {
        w->messages++;
        return;
    }
    group_load(w->reads->m, w->queue, name, &g);
    if (g.ready == 0) {
        w->messages++;
        return;
    }
    (void)grouped_key(key, w->queue->number, g.number, 0, 0);
    walk_index(w, TREE_READY, slice_of(key, 12), 12, MIN(g.ready, longest));
}

/* The open groups in the order in which they are served, and a run of each. */
static void walk_groups(struct walk *w, uint32_t longest_run)
{
    uint8_t from[4];
    const struct preload_range heads = {.tree = TREE_HEAD,
                                        .from = queue_key(from, w->queue->number),
                                        .prefix_bytes = 4,
                                        .records =
                                            2 + 3 * (uint32_t)w->needed_messages};
    struct store *s = w->reads->m->store;
    struct slice key;
    struct slice value;
    bool more =
        load(w, &heads, 0) && store_seek_within(s, TREE_HEAD, heads.from, &key, &value);

    for (uint32_t n = 0; more && goes_on(w) && n < AHEAD_MESSAGES; n++) {
        if (value.len > 8 && value.len <= 8 + LIMIT_GROUP) {
            walk_run(w, slice_of(value.data + 8, value.len - 8), longest_run);
        }
        more = store_next_within(s, TREE_HEAD, &key, &value);
    }
    if (more && w->window > 1 && w->requested) {
        load_further(w, &heads, key);
    }
}

static struct walk walk_of(struct reads *r, const struct queue *q, enum walk_kind kind,
                           uint32_t messages, uint32_t window)
{
    return (struct walk){.reads = r,
                         .queue = q,
                         .kind = kind,
                         .needed_messages = messages,
                         .needed_bytes = LIMIT_BATCH_BYTES,
                         .window = window};
}

uint32_t reads_of_receives(struct reads *r, const struct demand *demand,
                           uint32_t window)
{
    const struct queue *q = demand->queue;
    struct walk plain = walk_of(r, q, WALK_RECEIVE, demand->messages, window);
    struct walk grouped;
    uint8_t from[4];

    plain.needed_bytes *= demand->receives;
    grouped = plain;
    if (q->ready > q->grouped) {
        walk_index(&plain, TREE_READY, queue_key(from, q->number), 4, UINT64_MAX);
    }
    if (q->heads > 0) {
        walk_groups(&grouped, demand->longest_run);
    }
    return (uint32_t)(plain.messages + grouped.messages);
}

void reads_of_settle(struct reads *r, const struct queue *q, struct slice bytes)
{
    struct walk w = walk_of(r, q, WALK_DUE, 1, 1);
    uint8_t key[DUE_KEY_BYTES];
    struct receipt receipt;
    struct slice value;
    struct slot slot;

    if (receipt_unpack(bytes, q->salt, &receipt) != HF_OK) {
        return;
    }
    if (load_record(
            &w, TREE_DUE,
            due_key(key, q->number, LANE_LEASE, receipt.deadline_ms, receipt.message),
            PRELOAD_KEYS, 0) &&
        due_find(r->m, q->number, LANE_LEASE, receipt.deadline_ms, receipt.message,
                 &value) &&
        slot_decode(value, &slot) == HF_OK) {
        load_message(&w, receipt.message, &slot, false);
    } else {
        (void)load_by_id(&w, TREE_MSG, receipt.message, PRELOAD_HEADS, 0);
    }
}

uint32_t reads_of_fire(struct reads *r, const struct queue *q, uint32_t limit)
{
    static const enum lane timed[] = {LANE_LEASE, LANE_SCHEDULED, LANE_EXPIRE};
    struct walk w = walk_of(r, q, WALK_DUE, limit, FIRE_WINDOW);
    uint8_t from[SWEEP_KEY_MAX];
    enum store_tree tree;
    struct slice position;

    for (size_t i = 0; i < sizeof timed / sizeof *timed; i++) {
        if (q->earliest_ms[timed[i]] <= r->now_ms && (q->flags & QUEUE_DELETED) == 0) {
            (void)due_key(from, q->number, timed[i], 0, 0);
            walk_index(&w, TREE_DUE, slice_of(from, 5), 5, UINT64_MAX);
        }
    }
    if ((q->flags & (QUEUE_SWEEPING | QUEUE_DELETED)) != 0) {
        w.kind = WALK_PURGED;
        if (sweep_position(r->m, q, &tree, from, &position)) {
            walk_index(&w, tree, position, 4, UINT64_MAX);
        }
    } else if (q->earliest_ms[LANE_CHORE] <= r->now_ms) {
        w.kind = WALK_EXPIRED;
        walk_index(&w, TREE_READY, queue_key(from, q->number), 4, UINT64_MAX);
    }
    return (uint32_t)MIN(w.messages, limit);
}
