/* preload.c: see preload.h. */
#include "raftlog/store/preload.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "raftlog/store/page_set.h"
#include "raftlog/store/store_inside.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#define RANGES_BYTES_MAX (512U << 10)
#define FREED_VALUES_MAX 4096U
#define VALUE_PAGES_MAX  16384U
/* An index leaf that is half full holds at least this many records. */
#define RECORDS_PER_LEAF 24U
/* If a leaf has no more records and fragments than this, a few deletes may leave it so empty that
 * LMDB merges it with its neighbour. */
#define FEW_RECORDS    16U
#define CHECKED_LEAVES 61U

struct preload {
    pthread_mutex_t lock; /* The worker holds it while it uses the store. */
    struct store *store;  /* NULL after preloads_detach. */
    struct preload *next;
    uint64_t since_id;       /* Its view is not older than this transaction. */
    struct op_buffer ranges; /* Each is a struct preload_range, followed by its keys. */
    struct op_buffer freed;  /* Slices of deleted values, whose pages are dropped. */
};

/* What the worker uses while it runs. */
struct reader {
    /* The neighbours that were looked up in the page cache last, each at its page number's remainder. */
    uint64_t checked[CHECKED_LEAVES];
    struct store_view *view;
    struct page_tree trees[STORE_TABLES];
    bool is_open[STORE_TABLES];
    struct page_file file;
    struct page_set pages;
};

static bool may_be_in_runs(const struct preload_range *range)
{
    return run_tree_index(range->tree) < RUN_TREES &&
           runs_may_hold(range->tree, range->from);
}

bool preload_is_useful(struct store *s, const struct preload_range *range)
{
    struct tree_records *t = &s->trees[range->tree];
    bool young = false;

    if (range->records == 1 && range->prefix_bytes == range->from.len) {
        (void)young_seek(&t->young, range->from, &young);
    }
    return !young &&
           (range->prefix_bytes < STORE_PREFIX_BYTES ||
            (may_be_in_runs(range) && store_runs(s, range->tree)->used != 0) ||
            prefixes_get(&t->prefixes, bytes_get_u32(range->from.data)) !=
                PREFIX_VACANT);
}

void preloads_note_freed(struct store *s, struct slice value)
{
    if (s->freed.len < FREED_VALUES_MAX * sizeof value) {
        op_buffer_append(&s->freed, &value, sizeof value);
    }
}

struct preload *preload_new(struct store *s)
{
    struct preload *p = calloc(1, sizeof *p);

    if (p != NULL) {
        CHECK(pthread_mutex_init(&p->lock, NULL) == 0);
        p->store = s;
        p->freed = s->freed;
        s->freed = (struct op_buffer){0};
        p->since_id = s->pages.last_id;
        p->next = s->preloads;
        s->preloads = p;
    }
    return p;
}

bool preload_add(struct preload *p, const struct preload_range *range)
{
    const size_t before = p->ranges.len;

    CHECK(range->prefix_bytes <= range->from.len);
    if (before >= RANGES_BYTES_MAX) {
        return false;
    }
    op_buffer_append(&p->ranges, range, sizeof *range);
    op_buffer_append(&p->ranges, range->from.data, range->from.len);
    if (range->until.len > 0) {
        op_buffer_append(&p->ranges, range->until.data, range->until.len);
    }
    if (p->ranges.failed) {
        p->ranges.len = before;
    }
    return !p->ranges.failed;
}

static bool is_within(const struct preload_range *range, struct slice key)
{
    return key.len >= range->prefix_bytes &&
           memcmp(key.data, range->from.data, range->prefix_bytes) == 0 &&
           (range->until.len == 0 || key_order(key, range->until) <= 0);
}

static void add_values(struct reader *r, const struct preload_range *range,
                       const struct leaf_cursor *c)
{
    struct leaf_record record;

    for (uint32_t n = leaf_find(c->tree, c->leaf, range->from);
         r->pages.pages < VALUE_PAGES_MAX &&
         leaf_record(c->tree, c->leaf, n, &record) && is_within(range, record.key);
         n++) {
        if (record.value_pages > 0) {
            page_set_add(&r->pages, &r->file, record.value_page,
                         range->depth == PRELOAD_VALUES ? record.value_pages : 1);
        }
    }
}

static bool has_fragment(const struct preload_range *range, const struct leaf_cursor *c,
                         uint32_t index, struct leaf_record *record)
{
    return leaf_record(c->tree, c->leaf, index, record) &&
           fragment_is_key(range->tree, record->key);
}

/* Consecutive messages have the same neighbours, and each lookup costs a system call. */
static void add_neighbour(struct reader *r, uint64_t leaf)
{
    if (r->checked[leaf % CHECKED_LEAVES] != leaf) {
        r->checked[leaf % CHECKED_LEAVES] = leaf;
        page_set_add_if_missing(&r->pages, &r->file, leaf);
    }
}

/* Merges that are not committed yet can change which of the two LMDB takes. One that is cached is
 * left out, because a request for it could also read the deleted values in between again. */
static void add_neighbours(struct reader *r, struct leaf_cursor c)
{
    if (leaf_neighbour(&c) != 0) {
        add_neighbour(r, leaf_neighbour(&c));
    }
    if (leaf_next(&c)) {
        add_neighbour(r, c.leaf);
    }
}

/* Add the other leaves that the store may read when it finds or deletes one record of this leaf. */
static void add_near_leaves(struct reader *r, const struct preload_range *range,
                            struct leaf_cursor c)
{
    const uint32_t first = leaf_find(c.tree, c.leaf, range->from);
    struct leaf_record record;
    uint32_t fragments = 0;
    uint32_t next;

    while (has_fragment(range, &c, first + fragments, &record) &&
           is_within(range, record.key)) {
        fragments++;
    }
    if (fragments > 0 && !leaf_record(c.tree, c.leaf, FEW_RECORDS, &record)) {
        add_neighbours(r, c);
    }
    /* The store's cursor may go to the next record, and one further unless that is in fragments. */
    next = first + MAX(fragments, 1);
    if (!has_fragment(range, &c, next, &record) &&
        !leaf_record(c.tree, c.leaf, next + 1, &record) && leaf_next(&c)) {
        page_set_add(&r->pages, &r->file, c.leaf, 1);
    }
}

static bool open_table(struct reader *r, unsigned table)
{
    if (!r->is_open[table] && filed_page_tree(r->view, table, &r->trees[table])) {
        r->is_open[table] = true;
        r->file = r->trees[table].file;
    }
    return r->is_open[table];
}

/* Collect the leaves that one table has of a range, or the values in them. */
static void collect_table(struct reader *r, unsigned table,
                          const struct preload_range *range, bool values)
{
    /* The search for a message may end in the leaf before its first fragment. */
    const uint32_t record_leaves = table == TREE_MSG ? 1 + FRAGMENTS_MAX : 1;
    uint32_t leaves =
        range->records == 1 ? record_leaves : 2 + range->records / RECORDS_PER_LEAF;
    struct leaf_cursor c;

    if (!leaf_seek(&c, &r->trees[table], range->from)) {
        return;
    }
    if (range->depth == PRELOAD_KEYS && range->records > 1 && leaf_neighbour(&c) != 0) {
        page_set_add(&r->pages, &r->file, leaf_neighbour(&c), 1);
    }
    do {
        if (values && range->records == 1) {
            add_near_leaves(r, range, c);
        }
        if (values) {
            add_values(r, range, &c);
        } else {
            page_set_add(&r->pages, &r->file, c.leaf, 1);
        }
    } while (--leaves > 0 && leaf_next(&c) && is_within(range, c.low));
}

static void collect(struct reader *r, const struct preload_range *range, bool values)
{
    if ((values && range->depth == PRELOAD_KEYS) || !open_table(r, range->tree)) {
        return;
    }
    collect_table(r, range->tree, range, values);
    for (unsigned run = 0; may_be_in_runs(range) && run < RUNS_MAX &&
                           open_table(r, run_table(range->tree, run));
         run++) {
        collect_table(r, run_table(range->tree, run), range, values);
    }
}

static void request_ranges(struct reader *r, const struct op_buffer *ranges,
                           bool values)
{
    struct preload_range range;

    for (size_t at = 0; at < ranges->len;
         at += sizeof range + range.from.len + range.until.len) {
        memcpy(&range, ranges->data + at, sizeof range);
        range.from.data = ranges->data + at + sizeof range;
        range.until.data = range.from.data + range.from.len;
        collect(r, &range, values);
    }
    page_set_request(&r->pages, &r->file);
}

static void wait_for_pages(struct reader *r)
{
    page_set_wait(&r->pages, &r->file);
    page_set_clear(&r->pages);
}

static void evict_freed(const struct page_file *file, const struct op_buffer *freed)
{
    struct page_set pages = {.pages = 0};
    struct slice value;

    for (size_t at = 0; at < freed->len; at += sizeof value) {
        uintptr_t offset;

        memcpy(&value, freed->data + at, sizeof value);
        /* page_set_add ignores an offset that is outside the file. */
        offset = (uintptr_t)value.data - (uintptr_t)file->map;
        page_set_add(&pages, file, offset / STORE_PAGE,
                     (uint32_t)((offset % STORE_PAGE + value.len + STORE_PAGE - 1) /
                                STORE_PAGE));
    }
    page_set_evict(&pages, file);
    page_set_done(&pages);
}

void preload_run(struct preload *p)
{
    struct reader r = {.view = NULL};

    CHECK(pthread_mutex_lock(&p->lock) == 0);
    if (p->store != NULL && filed_page_view_open(p->store, &r.view) == HF_OK) {
        request_ranges(&r, &p->ranges, false);
        wait_for_pages(&r);
        request_ranges(&r, &p->ranges, true);
        /* Do this while the disk reads the values that were just requested. */
        evict_freed(&r.file, &p->freed);
        wait_for_pages(&r);
        page_set_done(&r.pages);
        store_view_close(r.view);
    }
    CHECK(pthread_mutex_unlock(&p->lock) == 0);
}

uint64_t preloads_oldest(const struct store *s, uint64_t id)
{
    for (const struct preload *p = s->preloads; p != NULL; p = p->next) {
        id = p->since_id < id ? p->since_id : id;
    }
    return id;
}

void preloads_detach(struct store *s)
{
    op_buffer_done(&s->freed);
    for (; s->preloads != NULL; s->preloads = s->preloads->next) {
        CHECK(pthread_mutex_lock(&s->preloads->lock) == 0);
        s->preloads->store = NULL;
        CHECK(pthread_mutex_unlock(&s->preloads->lock) == 0);
    }
}

void preload_free(struct preload *p)
{
    if (p == NULL) {
        return;
    }
    if (p->store != NULL) {
        struct preload **link = &p->store->preloads;

        while (*link != p) {
            link = &(*link)->next;
        }
        *link = p->next;
    }
    CHECK(pthread_mutex_destroy(&p->lock) == 0);
    op_buffer_done(&p->ranges);
    op_buffer_done(&p->freed);
    free(p);
}
