/* contents.c: QUEUE_CONTENTS: messages and bytes of one state, by priority.
 *
 * No counter is kept for this, so a message costs nothing more. A request reads at most
 * LIMIT_CONTENTS index entries and no body. The cursor is the key of the next entry. */
#include "proto/bytes.h"
#include "proto/slice_ops.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/schedule/due.h"

struct counting {
    struct machine *m;
    const struct queue *q;
    enum store_tree tree;
    uint32_t left;
    /* One count for each of the LIMIT_PRIORITY priorities. */
    struct op_priority_count *priorities;
};

/* Count the entries with this prefix, beginning at `from`. Returns the borrowed key at which the
 * request's limit was reached, or an absent slice if all were counted. */
static struct slice count_range(struct counting *c, struct slice prefix,
                                struct slice from)
{
    struct slice key;
    struct slice value;
    struct slot slot;
    bool more = store_seek(c->m->store, c->tree, from, &key, &value);

    while (more && slice_starts_with(key, prefix) && place_slot(c->m, value, &slot)) {
        struct op_priority_count *of = &c->priorities[rank_priority(slot.priority) - 1];

        if (STEP_HIT(CONTENTS_RECORDS, c->left == 0)) {
            return key;
        }
        c->left--;
        if (!place_is_purged(c->q, bytes_get_u64(key.data + key.len - 8), &slot)) {
            of->priority = rank_priority(slot.priority);
            of->count++;
            of->bytes += slot.bytes;
            of->received += slot.deliveries > 0;
        }
        more = store_next(c->m->store, c->tree, &key, &value);
    }
    return (struct slice){NULL, 0};
}

/* Count the messages of one state. Ready messages of groups have a key range of their own, which
 * is counted second. Returns false if the cursor is in neither range. */
static bool count_state(struct counting *c, const struct op_queue_contents *op,
                        struct slice *next)
{
    uint8_t keys[2][5] = {{0}};
    struct slice plain = slice_of(keys[0], c->tree == TREE_DUE ? 5 : 4);
    struct slice grouped = slice_of(keys[1], 4);
    struct slice from = op->cursor.data != NULL ? op->cursor : plain;

    bytes_put_u32(keys[0], c->q->number);
    keys[0][4] = op->state == MESSAGE_LEASED ? LANE_LEASE : LANE_SCHEDULED;
    bytes_put_u32(keys[1], c->q->number | GROUPED_BIT);
    if (slice_starts_with(from, plain)) {
        *next = count_range(c, plain, from);
        if (next->data != NULL || op->state != MESSAGE_READY) {
            return true;
        }
        from = grouped;
    }
    if (op->state != MESSAGE_READY || !slice_starts_with(from, grouped)) {
        return false;
    }
    *next = count_range(c, grouped, from);
    return true;
}

static uint32_t key_bytes(enum store_tree tree, struct slice cursor)
{
    if (tree == TREE_READY) {
        return cursor.data[0] >= 0x80 ? GROUPED_KEY_BYTES : READY_KEY_BYTES;
    }
    return tree == TREE_DUE ? DUE_KEY_BYTES : PARKED_KEY_BYTES;
}

void machine_queue_contents(struct machine *m, const struct op_queue_contents *op,
                            struct arena *arena, struct op_reply *reply)
{
    struct op_queue_contents_reply *out = &reply->queue_contents;
    struct counting c = {
        .m = m,
        .q = queue_find(&m->queues, op->queue),
        .tree = place_tree(op->state),
        .left = STEP(CONTENTS_RECORDS),
        .priorities = arena_get(arena, LIMIT_PRIORITY * sizeof *c.priorities),
    };
    uint8_t *cursor = arena_get(arena, STORE_KEY_MAX);
    struct slice next;

    if (c.q == NULL) {
        (void)refuse_queue(arena, &reply->error, op->queue);
        return;
    }
    if (c.priorities == NULL || cursor == NULL) {
        reply->error.status = HF_E_MEMORY_LOW;
        return;
    }
    if ((op->cursor.len > 0 && op->cursor.len != key_bytes(c.tree, op->cursor)) ||
        !count_state(&c, op, &next)) {
        (void)refuse(arena, &reply->error, HF_E_INVALID_ARGUMENT, "cursor",
                     "the cursor is not from a count of this queue and state");
        return;
    }
    if (next.data != NULL) {
        out->cursor = slice_of(memcpy(cursor, next.data, next.len), next.len);
    }
    out->priorities = c.priorities;
    for (uint32_t i = 0; i < LIMIT_PRIORITY; i++) {
        if (c.priorities[i].count > 0) {
            out->priorities[out->count++] = c.priorities[i];
        }
    }
}
