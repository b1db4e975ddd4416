/* free_list.h: what LMDB's list of free pages means for a page cache that is too small.
 *
 * LMDB copies each page that it changes. The old page is garbage, but the kernel keeps it longer than
 * the copy, because it has just been read. After scattered deletes, most of the cache would be such
 * pages. So each commit notes the pages that it has freed, and the next preloads drop them.
 *
 * LMDB reuses the oldest records of the list first, and those may have left the cache. So the first
 * preload after a commit reads them.
 *
 * All this is only advice to the kernel. */
#ifndef HF_RAFTLOG_FREE_LIST_H
#define HF_RAFTLOG_FREE_LIST_H

#include "raftlog/store/page_set.h"
#include "raftlog/store/store.h"

/* A zeroed struct notes nothing. */
struct free_list {
    bool is_watched;        /* See preloads_set_cold. */
    bool has_changed;       /* No preload has begun since the last commit. */
    struct op_buffer pages; /* The u64 numbers of those that are still to be dropped. */
    uint64_t since_id;      /* No earlier transaction has freed any of them. */
};

/* On the event loop, after a commit. */
void free_list_note_commit(struct store *s);
/* On the event loop: move a bounded number of the noted pages to `out`. */
void free_list_take(struct store *s, struct page_set *out);
/* On any thread: add the pages of the records that LMDB will use next. */
void free_list_find_oldest(struct store_view *v, const struct page_file *file,
                           struct page_set *out);

#endif
