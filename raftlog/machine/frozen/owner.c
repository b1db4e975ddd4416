/* owner.c: see owner.h. */
#include "raftlog/machine/frozen/owner.h"

#include "proto/bytes.h"
#include "raftlog/machine/lease/group.h"

#define MESSAGE_QUEUE_AT 12U /* See message.h. */
#define MOVED_QUEUE_AT   4U  /* See place.h. */

enum owner_key owner_key_of(enum store_tree tree)
{
    switch (tree) {
    case TREE_READY:
    case TREE_DUE:
    case TREE_PARKED:
    case TREE_KEY:
    case TREE_PLAN:
    case TREE_ONCE:
    case TREE_ONCE_LOOK:
    case TREE_GROUP:
    case TREE_HEAD:
    case TREE_HELD:
    case TREE_TAGGED:
    case TREE_ACKED:
    case TREE_ACKED_AT:
    case TREE_AGE:
    case TREE_GROUP_RATE:
    case TREE_RETRYING:
    case TREE_CHECKS:
    case TREE_HISTORY:
        return OWNER_BY_QUEUE;
    case TREE_MSG:
    case TREE_BLOB:
    case TREE_MOVED:
    case TREE_DEAD:
    case TREE_HOLDER:
        return OWNER_BY_MESSAGE;
    default:
        return OWNER_NONE;
    }
}

uint32_t owner_of_index_key(enum store_tree tree, struct slice key)
{
    return owner_key_of(tree) == OWNER_BY_QUEUE && key.len >= 4
               ? bytes_get_u32(key.data) & ~GROUPED_BIT
               : 0;
}

uint32_t owner_of_message(struct store *s, uint64_t id, struct slice record)
{
    const uint32_t sent_to = record.len >= MESSAGE_QUEUE_AT + 4
                                 ? bytes_get_u32(record.data + MESSAGE_QUEUE_AT)
                                 : 0;
    uint8_t key[8];
    struct slice moved;

    bytes_put_u64(key, id);
    if (store_get(s, TREE_MOVED, slice_of(key, sizeof key), &moved) &&
        moved.len >= MOVED_QUEUE_AT + 4 &&
        bytes_get_u32(moved.data + MOVED_QUEUE_AT) != 0) {
        return bytes_get_u32(moved.data + MOVED_QUEUE_AT);
    }
    return sent_to;
}

bool owner_any_frozen(const struct machine *m)
{
    for (uint32_t i = 0; i < m->queues.count; i++) {
        if (queue_is_frozen(m->queues.all[i])) {
            return true;
        }
    }
    return false;
}

struct filter {
    struct machine *m;
    enum store_tree tree;
    int (*each)(void *ctx, struct slice key, struct slice value);
    void *ctx;
};

static int pass_unfrozen(void *ctx, struct slice key, struct slice value)
{
    const struct filter *f = ctx;
    uint32_t number = owner_of_index_key(f->tree, key);
    const struct queue *q;

    if (owner_key_of(f->tree) == OWNER_BY_MESSAGE && key.len >= 8) {
        struct slice record;

        if (!store_get(f->m->store, TREE_MSG, slice_of(key.data, 8), &record)) {
            return HF_OK;
        }
        number = owner_of_message(f->m->store, bytes_get_u64(key.data), record);
    }
    q = queue_find_number(&f->m->queues, number);
    return q != NULL && queue_is_frozen(q) ? HF_OK : f->each(f->ctx, key, value);
}

int owner_each_unfrozen(struct machine *m, struct store_view *view,
                        enum store_tree tree,
                        int (*each)(void *ctx, struct slice key, struct slice value),
                        void *ctx)
{
    if (!owner_any_frozen(m)) {
        return store_view_each(view, tree, each, ctx);
    }
    return store_view_each(view, tree, pass_unfrozen,
                           &(struct filter){m, tree, each, ctx});
}
