/* page_set.h: a set of pages of the state file, which the kernel is asked to read together.
 *
 * The disk works on all of them at once, and adjacent pages become one request. Everything here is
 * advice, so pages outside the file, or for which memory is short, are left out. A zeroed struct is
 * an empty set. */
#ifndef HF_RAFTLOG_PAGE_SET_H
#define HF_RAFTLOG_PAGE_SET_H

#include "proto/buffer.h"
#include "raftlog/store/page_tree.h"

struct page_set {
    struct op_buffer runs;
    uint64_t pages;
};

bool page_is_cached(const struct page_file *f, uint64_t page);
/* Read a page in such a way that the kernel keeps it for longer than pages that were used once. */
void page_keep(const struct page_file *f, uint64_t page);

void page_set_add(struct page_set *s, const struct page_file *f, uint64_t first,
                  uint32_t count);
/* Add one page, unless it is in the page cache. */
void page_set_add_if_missing(struct page_set *s, const struct page_file *f,
                             uint64_t page);
/* Add the pages of `s` that are not in the page cache to `missing`. */
void page_set_find_missing(struct page_set *s, const struct page_file *f,
                           struct page_set *missing);
/* Start reading the pages, and return without waiting for them. */
void page_set_request(struct page_set *s, const struct page_file *f);
/* Return when all pages are in memory. */
void page_set_wait(const struct page_set *s, const struct page_file *f);
/* Remove the pages from the page cache. */
void page_set_evict(struct page_set *s, const struct page_file *f);

void page_set_clear(struct page_set *s);
void page_set_done(struct page_set *s);

#endif
