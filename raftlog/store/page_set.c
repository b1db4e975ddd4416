/* page_set.c: see page_set.h. */
#include "raftlog/store/page_set.h"

#include "raftlog/store/store.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

/* By default, the kernel reads at most this many pages for one call. */
#define REQUEST_PAGES 32U
/* Reading a gap of this many pages costs less than another request. */
#define GAP_PAGES     2U
#define MINCORE_PAGES 1024U

struct run {
    uint64_t first;
    uint64_t end;
};

static struct run *runs_of(const struct page_set *s)
{
    return (struct run *)(void *)s->runs.data;
}

static size_t count_of(const struct page_set *s)
{
    return s->runs.len / sizeof(struct run);
}

static void *address_of(const struct page_file *f, uint64_t page)
{
    return (void *)(uintptr_t)(f->map + page * STORE_PAGE);
}

void page_set_add(struct page_set *s, const struct page_file *f, uint64_t first,
                  uint32_t count)
{
    const struct run run = {first, first + count};
    struct run *last = count_of(s) > 0 ? &runs_of(s)[count_of(s) - 1] : NULL;

    if (count == 0 || first >= f->pages || count > f->pages - first ||
        (last != NULL && first >= last->first && run.end <= last->end)) {
        return;
    }
    s->pages += count;
    if (last != NULL && last->end == first) {
        last->end = run.end;
    } else {
        op_buffer_append(&s->runs, &run, sizeof run);
    }
}

bool page_is_cached(const struct page_file *f, uint64_t page)
{
    unsigned char cached = 0;

    return page < f->pages && mincore(address_of(f, page), STORE_PAGE, &cached) == 0 &&
           (cached & 1U) != 0;
}

/* Linux moves a page to its active list at the second read() of it. Reads through a map count only
 * when the page is about to be evicted. Two reads of a page in a row count as one, so another lies between. */
void page_keep(const struct page_file *f, uint64_t page)
{
    uint8_t byte;

    for (int i = 0; i < 2; i++) {
        if (pread(f->fd, &byte, 1, (off_t)(page * STORE_PAGE)) != 1 ||
            pread(f->fd, &byte, 1, 0) != 1) {
            return;
        }
    }
}

void page_set_add_if_missing(struct page_set *s, const struct page_file *f,
                             uint64_t page)
{
    if (!page_is_cached(f, page)) {
        page_set_add(s, f, page, 1);
    }
}

static int compare_runs(const void *a, const void *b)
{
    const struct run *x = a;
    const struct run *y = b;

    return (x->first > y->first) - (x->first < y->first);
}

/* Join the next runs of pages that are at most `gap` pages apart into one, and advance *at, which
 * starts at 0. Returns false at the end. */
static bool next_joined(struct page_set *s, size_t *at, uint64_t gap, struct run *out)
{
    struct run *runs = runs_of(s);

    if (*at == count_of(s)) {
        return false;
    }
    if (*at == 0) {
        qsort(runs, count_of(s), sizeof *runs, compare_runs);
    }
    for (*out = runs[*at]; *at < count_of(s) && runs[*at].first <= out->end + gap;
         ++*at) {
        out->end = runs[*at].end > out->end ? runs[*at].end : out->end;
    }
    return true;
}

void page_set_find_missing(struct page_set *s, const struct page_file *f,
                           struct page_set *missing)
{
    unsigned char cached[MINCORE_PAGES];
    struct run run;

    for (size_t at = 0; next_joined(s, &at, GAP_PAGES, &run);) {
        for (; run.first < run.end; run.first += MINCORE_PAGES) {
            uint64_t count = MIN(run.end - run.first, MINCORE_PAGES);

            if (mincore(address_of(f, run.first), count * STORE_PAGE, cached) != 0) {
                return;
            }
            for (uint64_t i = 0; i < count; i++) {
                if ((cached[i] & 1U) == 0) {
                    page_set_add(missing, f, run.first + i, 1);
                }
            }
        }
    }
}

void page_set_request(struct page_set *s, const struct page_file *f)
{
    struct run run;

    for (size_t at = 0; next_joined(s, &at, GAP_PAGES, &run);) {
        for (; run.first < run.end; run.first += REQUEST_PAGES) {
            uint64_t count = MIN(run.end - run.first, REQUEST_PAGES);

            (void)posix_fadvise(f->fd, (off_t)(run.first * STORE_PAGE),
                                (off_t)(count * STORE_PAGE), POSIX_FADV_WILLNEED);
        }
    }
}

void page_set_wait(const struct page_set *s, const struct page_file *f)
{
    for (size_t i = 0; i < count_of(s); i++) {
        for (uint64_t page = runs_of(s)[i].first; page < runs_of(s)[i].end; page++) {
            (void)*(const volatile uint8_t *)address_of(f, page);
        }
    }
}

void page_set_evict(struct page_set *s, const struct page_file *f)
{
    struct run run;

    for (size_t at = 0; next_joined(s, &at, 0, &run);) {
        const uint64_t bytes = (run.end - run.first) * STORE_PAGE;

        /* The kernel does not evict pages that are mapped, so unmap them from this
         * process first. */
        (void)madvise(address_of(f, run.first), bytes, MADV_DONTNEED);
        (void)posix_fadvise(f->fd, (off_t)(run.first * STORE_PAGE), (off_t)bytes,
                            POSIX_FADV_DONTNEED);
    }
}

void page_set_clear(struct page_set *s)
{
    s->runs.len = 0;
    s->pages = 0;
}

void page_set_done(struct page_set *s)
{
    op_buffer_done(&s->runs);
}
