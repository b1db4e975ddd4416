/* discard.c: see discard.h. */
#include "raftlog/machine/frozen/discard.h"

#include "proto/bytes.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/machine/frozen/owner.h"
#include "raftlog/machine/sweep.h"

#define PROGRESS_BYTES 17U

/* Phase 0 is that of the indexes. Each of the others visits one of these trees. */
static const enum store_tree visited[] = {TREE_MSG, TREE_BLOB, TREE_MOVED, TREE_DEAD,
                                          TREE_HOLDER};

#define PHASES (1 + sizeof visited / sizeof visited[0])

struct progress {
    uint8_t phase;
    uint64_t next_id;
    uint64_t end_id;
};

static void progress_store(struct machine *m, const struct queue *q,
                           const struct progress *p)
{
    uint8_t value[PROGRESS_BYTES] = {p->phase};
    uint8_t key[SWEEP_RECORD_KEY_BYTES];

    bytes_put_u64(value + 1, p->next_id);
    bytes_put_u64(value + 9, p->end_id);
    store_put(m->store, TREE_META, sweep_record_key(key, q->number),
              slice_of(value, sizeof value));
}

static struct progress progress_load(struct machine *m, const struct queue *q)
{
    uint8_t key[SWEEP_RECORD_KEY_BYTES];
    struct slice value;

    if (!store_get(m->store, TREE_META, sweep_record_key(key, q->number), &value) ||
        value.len != PROGRESS_BYTES) {
        return (struct progress){.next_id = 1, .end_id = m->next_id};
    }
    return (struct progress){value.data[0], bytes_get_u64(value.data + 1),
                             bytes_get_u64(value.data + 9)};
}

void discard_begin(struct machine *m, struct queue *q)
{
    progress_store(m, q, &(struct progress){.next_id = 1, .end_id = m->next_id});
    q->flags |= QUEUE_SWEEPING;
    sweep_expect(m, q);
}

/* ---- the indexes ---- */

static bool discard_prefix(struct machine *m, enum store_tree tree, uint32_t prefix,
                           uint32_t *budget)
{
    uint8_t from[4];
    struct slice key;
    struct slice value;

    bytes_put_u32(from, prefix);
    for (bool more =
             store_seek(m->store, tree, slice_of(from, sizeof from), &key, &value);
         more && key.len >= sizeof from && bytes_get_u32(key.data) == prefix;
         more = store_next(m->store, tree, &key, &value)) {
        if (*budget == 0) {
            return false;
        }
        store_drop(m->store, tree);
        --*budget;
    }
    return true;
}

static bool discard_indexes(struct machine *m, const struct queue *q, uint32_t *budget)
{
    plan_flush(m); /* A count that is written later would come back. */
    for (int i = 0; i < STORE_TREES; i++) {
        const enum store_tree tree = (enum store_tree)i;

        if (owner_key_of(tree) == OWNER_BY_QUEUE &&
            !discard_prefix(m, tree, q->number, budget)) {
            return false;
        }
    }
    return discard_prefix(m, TREE_READY, q->number | GROUPED_BIT, budget) &&
           discard_prefix(m, TREE_HEAD, q->number | GROUPED_BIT, budget) &&
           discard_prefix(m, TREE_ACKED_AT, q->number | GROUPED_BIT, budget) &&
           discard_prefix(m, TREE_AGE, q->number | GROUPED_BIT, budget) &&
           discard_prefix(m, TREE_RETRYING, q->number | GROUPED_BIT, budget) &&
           discard_prefix(m, TREE_TAGGED, q->number | GROUPED_BIT, budget);
}

/* ---- the messages ---- */

/* Otherwise its bundle would wait for ever. A part is never a copy of a publish. */
static void release_part(struct machine *m, uint64_t id, struct slice record)
{
    struct message message;

    if (message_decode_header(record, &message) && message.original == 0) {
        part_discard(m, id);
    }
}

/* Delete the record under the cursor if it is to go. Returns whether it did. */
static bool visit(struct machine *m, const struct queue *q, enum store_tree tree,
                  uint64_t id, struct slice value)
{
    uint8_t key[8];

    if (tree == TREE_MSG) {
        if (owner_of_message(m->store, id, value) != q->number) {
            return false;
        }
        release_part(m, id, value);
        message_discard(m->store, id);
        return true;
    }
    bytes_put_u64(key, id);
    if (store_get(m->store, TREE_MSG, slice_of(key, sizeof key), &value)) {
        return false;
    }
    store_drop(m->store, tree);
    return true;
}

static bool discard_in_tree(struct machine *m, const struct queue *q,
                            struct progress *p, uint32_t *budget)
{
    const enum store_tree tree = visited[p->phase - 1];

    for (;;) {
        uint8_t from[8];
        struct slice key;
        struct slice value;

        bytes_put_u64(from, p->next_id);
        if (!store_seek(m->store, tree, slice_of(from, sizeof from), &key, &value) ||
            key.len < sizeof from || bytes_get_u64(key.data) >= p->end_id) {
            return true;
        }
        if (*budget == 0) {
            return false;
        }
        --*budget;
        p->next_id = bytes_get_u64(key.data);
        /* A message can have several records in one tree. */
        if (!visit(m, q, tree, p->next_id, value)) {
            p->next_id++;
        }
    }
}

bool discard_step(struct machine *m, struct queue *q, uint32_t *budget)
{
    struct progress p = progress_load(m, q);

    for (; p.phase < PHASES; p.phase++, p.next_id = 1) {
        if (!(p.phase == 0 ? discard_indexes(m, q, budget)
                           : discard_in_tree(m, q, &p, budget))) {
            progress_store(m, q, &p);
            return false;
        }
    }
    sweep_restart(m, q);
    return true;
}
