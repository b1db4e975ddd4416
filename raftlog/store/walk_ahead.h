/* walk_ahead.h: read a tree in large pieces for a walk over all its records.
 *
 * While the walk is in one piece, the kernel reads the next. Pages that were not cached before are
 * dropped once the walk has left them, so a backup or a digest of any size occupies a few MiB of
 * the page cache. */
#ifndef HF_RAFTLOG_WALK_AHEAD_H
#define HF_RAFTLOG_WALK_AHEAD_H

#include "raftlog/store/page_set.h"

#define WALK_PIECE_PAGES 1024U

struct walk_piece {
    uint64_t records;
    /* The pages that only this walk has brought into the cache. */
    struct page_set missing;
};

/* A zeroed struct does nothing. */
struct walk_ahead {
    struct page_tree tree;
    struct leaf_cursor cursor; /* At the first leaf that belongs to no piece yet. */
    bool more;
    uint64_t piece_pages;
    struct walk_piece current;
    struct walk_piece next;
    struct page_set wanted;
};

void walk_ahead_begin(struct walk_ahead *w, const struct page_tree *tree,
                      uint64_t piece_pages);
/* Call it before the walk goes to a record. */
void walk_ahead_step(struct walk_ahead *w);
void walk_ahead_end(struct walk_ahead *w);

#endif
