/* page_tree.h: find the pages that hold a tree's records, without reading those pages.
 *
 * LMDB's API reveals where a record is only by reading its leaf, so it reads one page at a time.
 * This file reads the branch pages itself, in the layout of LMDB 0.9, and so can name many leaves
 * at once. The results are only used as advice to the kernel: a damaged page ends a search, and is
 * reported by the caller that reads it through LMDB.
 *
 * Everything here is valid while the view that it came from is open. */
#ifndef HF_RAFTLOG_PAGE_TREE_H
#define HF_RAFTLOG_PAGE_TREE_H

#include "proto/slice.h"

#include <stdbool.h>
#include <stdint.h>

#define PAGE_TREE_LEVELS 16U

struct page_file {
    const uint8_t *map;
    uint64_t pages;
    int fd;
};

struct page_tree {
    struct page_file file;
    uint64_t root;
    uint32_t depth; /* 1 if the root is a leaf */
    uint64_t leaf_pages;
    uint64_t overflow_pages;
};

/* `record` is the tree's record in LMDB's main database, as an address in the map of `fd`. */
bool page_tree_open(struct page_tree *t, int fd, struct slice record);

/* Does a value that LMDB has returned have pages of its own? A wrong answer is possible for one
 * that the open transaction has written. */
bool value_has_pages(struct slice value);

struct leaf_cursor {
    const struct page_tree *tree;
    uint64_t leaf;
    struct slice low; /* After leaf_next: no key of the leaf is less than this. */
    struct {
        const uint8_t *page;
        uint32_t index;
    } path[PAGE_TREE_LEVELS];
};

/* Go to the leaf where `key` is or would be. These three read branch pages only. */
bool leaf_seek(struct leaf_cursor *c, const struct page_tree *t, struct slice key);
bool leaf_next(struct leaf_cursor *c);
/* The leaf that LMDB merges this one with when it is nearly empty; 0 if there is none. */
uint64_t leaf_neighbour(const struct leaf_cursor *c);

struct leaf_record {
    struct slice key;
    /* The page on which a large value begins, or 0 if the value is in the leaf. */
    uint64_t value_page;
    uint32_t value_pages;
};

/* These three read the leaf. leaf_find gives the first record whose key is not less than `key`. */
uint32_t leaf_find(const struct page_tree *t, uint64_t leaf, struct slice key);
/* Whether a few deletes may make LMDB refill the leaf from its neighbour. */
bool leaf_is_sparse(const struct page_tree *t, uint64_t leaf);
bool leaf_record(const struct page_tree *t, uint64_t leaf, uint32_t index,
                 struct leaf_record *out);

#endif
