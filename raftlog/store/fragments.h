/* fragments.h: split the records of messages, so that they fill LMDB's pages.
 *
 * LMDB never divides a record between two leaves, and rounds a value above half a page up to whole
 * pages. So a message of 1,400 bytes would take 2 KiB, and one of 4 KiB would take 8 KiB. A record
 * that would waste that much is filed as several fragments instead. The first takes as many whole
 * pages as the value fills. The others share leaves with their neighbours, and are cut to fit.
 *
 * The fragments are consecutive records of the table `msg`. The key of each is the message's key,
 * followed by a u32: the complement of the number of bytes from the start of that fragment to the
 * end of the value. So they sort in order, the first gives the length of the value, and a missing
 * one is noticed.
 *
 * F1: LMDB has a record either whole or in fragments, and one transaction writes or deletes them all.
 * F2: the first fragment has at least STORE_START_BYTES.
 *
 * Fragments belong to one node's file. Readers of a tree get whole records, so digests, backups and
 * transfers do not show them. A compaction and a repack move them like any other record of a table.
 * Fragments that do not fit together are damage (HF_E_CORRUPT). */
#ifndef HF_RAFTLOG_FRAGMENTS_H
#define HF_RAFTLOG_FRAGMENTS_H

#include "proto/bytes.h"
#include "raftlog/store/store.h"

#define MESSAGE_KEY_BYTES  8U
#define FRAGMENT_KEY_BYTES (MESSAGE_KEY_BYTES + 4U)
/* A record stays whole if that wastes no more than one byte in this many. */
#define FRAGMENT_WASTE_PART 16U
/* A record wastes less than a page, so no longer value is split. */
#define FRAGMENTED_BYTES_MAX (FRAGMENT_WASTE_PART * STORE_PAGE)
/* The most fragments of one record. */
#define FRAGMENTS_MAX 7U

struct fragments {
    /* The free bytes in the last leaf, as computed from what was appended. After a restart or a
     * delete this is wrong. LMDB then ends its leaves early until they end where they were planned
     * to, which wastes at most one page in all. */
    size_t left_bytes;
    /* How many more records the table has than the tree. It is known only in a store that this
     * process has created. */
    uint64_t surplus;
    bool knows_surplus;
    /* The value that store_get or a move of the cursor has joined last. */
    uint8_t joined[FRAGMENTED_BYTES_MAX];
};

static inline bool fragment_is_key(unsigned table, struct slice key)
{
    return table == TREE_MSG && key.len == FRAGMENT_KEY_BYTES;
}

/* The number of bytes from the start of a fragment to the end of its record's value. */
static inline uint32_t fragment_rest_bytes(struct slice key)
{
    return ~bytes_get_u32(key.data + MESSAGE_KEY_BYTES);
}

/* About the most room that a message's key and value of `len` bytes take after fragments_put. */
uint64_t fragments_room(uint64_t len);

/* File a message that LMDB does not have, in fragments if that saves room. */
void fragments_put(struct store *s, struct slice key, struct slice value, bool append);

/* For the next three, LMDB's cursor stands on the fragment with this key and value. */

/* Move the cursor to the record's last fragment. */
void fragments_skip(struct store *s, struct slice key, struct slice value);
/* Delete the fragment and the rest of its record. filed_next then finds the next record. */
void fragments_drop(struct store *s, struct slice key, struct slice value);
/* Copy `len` bytes of the record's value, from `offset` on. The cursor returns to its place. */
void fragments_copy(struct store *s, struct slice key, struct slice value,
                    uint32_t offset, uint32_t len, uint8_t *out);

/* store_view_each for TREE_MSG. */
int fragments_view_each(struct store_view *v,
                        int (*each)(void *ctx, struct slice key, struct slice value),
                        void *ctx);

#endif
