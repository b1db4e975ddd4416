/* bodies.h: verify the checksum of every message during a walk over the whole state.
 *
 * Exports, digests and the check of a backup all see the records tree by tree, in key order. A
 * small message is verified at once. The parts of a large one come in a later tree, so its header
 * is remembered until then, in 24 bytes for a message of more than 64 KiB. */
#ifndef HF_RAFTLOG_BODIES_H
#define HF_RAFTLOG_BODIES_H

#include "proto/buffer.h"
#include "raftlog/store/store.h"

/* Ids in rising order. A zeroed struct is empty. */
struct id_set {
    struct op_buffer ids;
};

size_t id_set_count(const struct id_set *set);
uint64_t id_set_at(const struct id_set *set, size_t index);
bool id_set_has(const struct id_set *set, uint64_t id);
/* Returns false if memory is short. */
bool id_set_add(struct id_set *set, uint64_t id);
void id_set_remove(struct id_set *set, uint64_t id);
void id_set_done(struct id_set *set);

/* A zeroed struct is ready for a walk. */
struct body_check {
    /* The caller may list messages that are known to be damaged on every node. */
    struct id_set lost;
    /* The result: the damaged messages that are not in `lost`. */
    struct id_set damaged;

    struct op_buffer awaited; /* The messages whose parts are still to come. */
    size_t next_awaited;
    bool lacks_memory;
};

/* Show it the next record of the walk. */
void body_check_record(struct body_check *c, enum store_tree tree, struct slice key,
                       struct slice value);
/* Call this when the walk has passed TREE_BLOB. Returns HF_OK, even with damage, or
 * HF_E_MEMORY_LOW. */
int body_check_finish(struct body_check *c);
/* Free its memory, and make it ready for another walk. */
void body_check_done(struct body_check *c);

#endif
