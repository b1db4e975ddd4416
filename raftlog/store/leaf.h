/* leaf.h: how much room LMDB gives a record. These figures decide only how full the pages become,
 * never what the records are. */
#ifndef HF_RAFTLOG_LEAF_H
#define HF_RAFTLOG_LEAF_H

#include "raftlog/store/store.h"

/* A leaf begins with this header, and so does the first page of a value with pages of its own. */
#define PAGE_HEAD_BYTES 16U
#define LEAF_BYTES      (STORE_PAGE - PAGE_HEAD_BYTES)
#define NODE_HEAD_BYTES 10U

/* With a longer value, the record would take more than half a leaf, so it gets its own pages. */
static inline size_t leaf_value_max(size_t key_len)
{
    return LEAF_BYTES / 2 - NODE_HEAD_BYTES - key_len;
}

/* The bytes that a record takes in its leaf. */
static inline size_t leaf_node_bytes(size_t key_len, size_t value_len)
{
    const size_t in_leaf =
        value_len <= leaf_value_max(key_len) ? value_len : sizeof(size_t);

    return (NODE_HEAD_BYTES + key_len + in_leaf + 1) / 2 * 2;
}

/* Add a record to densely filled leaves, the last of which has `left_bytes` free. Returns true if
 * the record begins a new leaf. */
static inline bool leaf_add(size_t *left_bytes, size_t key_len, size_t value_len)
{
    const size_t bytes = leaf_node_bytes(key_len, value_len);
    const bool begins = bytes > *left_bytes;

    *left_bytes = (begins ? LEAF_BYTES : *left_bytes) - bytes;
    return begins;
}

#endif
