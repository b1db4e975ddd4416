/* preload.c: see preload.h. */
#include "raftlog/store/preload.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "raftlog/store/page_set.h"
#include "raftlog/store/store_inside.h"

#include <pthread.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/param.h>

#define RANGES_BYTES_MAX (512U << 10)
#define FREED_VALUES_MAX 4096U
#define VALUE_PAGES_MAX  16384U
/* An index leaf that is half full holds at least this many records. */
#define RECORDS_PER_LEAF 24U
/* If a leaf has no more records and fragments than this, a few deletes may leave it so empty that
 * LMDB merges it with its neighbour. */
#define FEW_RECORDS 16U
/* Messages with consecutive ids are usually filed together, so their leaves and their large values
 * alternate in the file. Reading the leaves alone, or evicting the values alone, would take a system
 * call for every few pages. So the pages between two such leaves are read with them, and those between
 * two such values are evicted with them, if there are no more than this many. */
#define PAGES_BETWEEN_LEAVES 16U
#define PAGES_BETWEEN_VALUES 2U

/* A range as a preload keeps it. Its keys follow it in the buffer. */
struct listed_range {
    struct preload_range range;
    uint64_t tables;
    /* For the record of one message: the preload also reads the previous id, or the next one. */
    bool has_previous;
    bool has_next;
};

struct freed_value {
    struct slice value;
    uint64_t message_id; /* 0 in other tables than that of messages. */
};

struct preload {
    pthread_mutex_t lock; /* The worker holds it while it uses the store. */
    struct store *store;  /* NULL after preloads_detach. */
    struct preload *next;
    uint64_t since_id;       /* Its view is not older than this transaction. */
    struct op_buffer ranges; /* Of struct listed_range. */
    struct op_buffer freed;  /* Of struct freed_value, whose pages are dropped. */
    struct page_set garbage; /* Further pages to drop (free_list.h). */
    bool reads_free_list;
    bool is_cold; /* See preloads_set_cold. */
    /* The message that was added last, or 0, and the offset of its range in `ranges`. */
    uint64_t last_message_id;
    size_t last_message_at;
};

/* What the worker uses while it runs. */
struct reader {
    struct store_view *view;
    struct page_tree trees[STORE_TABLES];
    bool is_open[STORE_TABLES];
    struct page_file file;
    struct page_set pages;
    uint64_t message_leaf; /* The leaf of messages that was collected last. */
    uint64_t kept_leaf;    /* The last one that was passed to page_keep. */
    bool keeps_leaves;
};

static bool is_one_key(const struct preload_range *range)
{
    return range->records == 1 && range->prefix_bytes == range->from.len;
}

/* The id that all records of the range have (scatter.h). It may be empty. */
static struct slice id_of(const struct preload_range *range)
{
    return is_one_key(range)
               ? scatter_id(range->tree, range->from)
               : scatter_shared_id(range->tree,
                                   slice_of(range->from.data, range->prefix_bytes));
}

bool preload_is_one_id(const struct preload_range *range)
{
    return id_of(range).len > 0;
}

static bool skips_search(struct store *s, const struct preload_range *range)
{
    return range->depth == PRELOAD_FORGET
               ? tombstones_suit(s, range->tree, range->from)
               : range->depth == PRELOAD_INSERT && store_run_count(s, range->tree) > 0;
}

/* The tables in which the store will search for the range, as bits of runs and of RUN_BASE. */
static uint64_t tables_of(struct store *s, const struct preload_range *range)
{
    struct tree_records *t = &s->trees[range->tree];
    uint64_t tables = run_bit(RUN_BASE);
    bool young = false;

    if (skips_search(s, range)) {
        return 0;
    }
    if (store_run_count(s, range->tree) > 0 &&
        (range->prefix_bytes < RUNS_CLASS_BYTES ||
         runs_may_hold(range->tree, range->from))) {
        tables = filters_pass(s, range->tree, id_of(range));
    }
    if (range->prefix_bytes >= STORE_PREFIX_BYTES &&
        prefixes_get(&t->prefixes, bytes_get_u32(range->from.data)) == PREFIX_VACANT) {
        tables &= ~run_bit(RUN_BASE);
    }
    if (tables != 0 && is_one_key(range) && !tree_has_counts(range->tree)) {
        (void)young_seek(&t->young, range->from, &young);
    }
    return young ? 0 : tables;
}

/* The place where the range's first tombstone would be. Returns false if it can have none. */
static bool find_tombstones(struct store *s, const struct preload_range *range,
                            struct key_copy *room, struct preload_range *out)
{
    if (!store_may_hide(s, range->tree) || range->from.len >= STORE_KEY_MAX ||
        scatter_shared_id(range->tree, range->from).len == 0) {
        return false;
    }
    *out = (struct preload_range){.tree = TREE_TOMBSTONE,
                                  .from = tombstone_key(room, range->tree, range->from),
                                  .prefix_bytes = 1 + range->prefix_bytes,
                                  .records = 1};
    return true;
}

bool preload_forget_searches(struct store *s, enum store_tree tree, struct slice key)
{
    return tombstones_of_id(s, tree, key, 1) > 0;
}

bool preload_oldest_is_read(struct store *s, enum store_tree tree)
{
    return !floors_suit(s, tree);
}

bool preload_is_useful(struct store *s, const struct preload_range *range)
{
    struct preload_range tombstones;
    struct key_copy room;

    return tables_of(s, range) != 0 || (find_tombstones(s, range, &room, &tombstones) &&
                                        tables_of(s, &tombstones) != 0);
}

/* The id of the message to which a record belongs, or 0 if it is in another table. */
static uint64_t message_id_of(enum store_tree tree, struct slice key)
{
    return tree == TREE_MSG && key.len >= MESSAGE_KEY_BYTES ? bytes_get_u64(key.data)
                                                            : 0;
}

static bool are_consecutive(uint64_t id, uint64_t next_id)
{
    return id != 0 && next_id == id + 1;
}

void preloads_note_freed(struct store *s, enum store_tree tree, struct slice key,
                         struct slice value)
{
    const struct freed_value freed = {value, message_id_of(tree, key)};

    if (s->freed.len < FREED_VALUES_MAX * sizeof freed) {
        op_buffer_append(&s->freed, &freed, sizeof freed);
    }
}

void preloads_set_cold(struct store *s, bool is_cold)
{
    s->free_list.is_watched = is_cold;
}

struct preload *preload_new(struct store *s)
{
    struct preload *p = calloc(1, sizeof *p);

    if (p != NULL) {
        CHECK(pthread_mutex_init(&p->lock, NULL) == 0);
        p->store = s;
        p->freed = s->freed;
        s->freed = (struct op_buffer){0};
        free_list_take(s, &p->garbage);
        p->reads_free_list = s->free_list.has_changed;
        s->free_list.has_changed = false;
        p->is_cold = s->free_list.is_watched;
        p->since_id = s->pages.last_id;
        p->next = s->preloads;
        s->preloads = p;
    }
    return p;
}

static bool list_range(struct preload *p, const struct preload_range *range)
{
    const size_t before = p->ranges.len;
    const uint64_t id =
        range->records == 1 ? message_id_of(range->tree, range->from) : 0;
    const struct listed_range listed = {.range = *range,
                                        .tables = tables_of(p->store, range),
                                        .has_previous =
                                            are_consecutive(p->last_message_id, id)};

    CHECK(range->prefix_bytes <= range->from.len);
    if (before >= RANGES_BYTES_MAX) {
        return false;
    }
    op_buffer_append(&p->ranges, &listed, sizeof listed);
    op_buffer_append(&p->ranges, range->from.data, range->from.len);
    if (range->until.len > 0) {
        op_buffer_append(&p->ranges, range->until.data, range->until.len);
    }
    if (p->ranges.failed) {
        p->ranges.len = before;
        return false;
    }
    if (listed.has_previous) {
        p->ranges.data[p->last_message_at + offsetof(struct listed_range, has_next)] =
            true;
    }
    if (id != 0) {
        p->last_message_id = id;
        p->last_message_at = before;
    }
    return true;
}

bool preload_add(struct preload *p, const struct preload_range *range)
{
    struct preload_range tombstones;
    struct key_copy room;

    return p->store != NULL && list_range(p, range) &&
           (!find_tombstones(p->store, range, &room, &tombstones) ||
            list_range(p, &tombstones));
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

/* Merges that are not committed yet can change which of the two LMDB takes. One that is cached is
 * left out, because a request for it could also read the deleted values in between again. */
static void add_neighbours(struct reader *r, struct leaf_cursor c)
{
    if (leaf_neighbour(&c) != 0) {
        page_set_add_if_missing(&r->pages, &r->file, leaf_neighbour(&c));
    }
    if (leaf_next(&c)) {
        page_set_add_if_missing(&r->pages, &r->file, c.leaf);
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
    if ((fragments > 0 && !leaf_record(c.tree, c.leaf, FEW_RECORDS, &record)) ||
        leaf_is_sparse(c.tree, c.leaf)) {
        add_neighbours(r, c);
    }
    /* The store's cursor may go to the next record, and in an index one further. */
    next = first + MAX(fragments, 1) + (range->tree != TREE_MSG);
    if (!leaf_record(c.tree, c.leaf, next, &record) && leaf_next(&c)) {
        page_set_add(&r->pages, &r->file, c.leaf, 1);
    }
}

/* Add the pages from `first` up to, but without, `end`, unless they are more than `limit`. */
static void add_gap(struct page_set *pages, const struct page_file *file,
                    uint64_t first, uint64_t end, uint32_t limit)
{
    if (first < end && end - first <= limit) {
        page_set_add(pages, file, first, (uint32_t)(end - first));
    }
}

static void add_leaf(struct reader *r, const struct listed_range *listed, uint64_t leaf)
{
    if (listed->has_previous) {
        add_gap(&r->pages, &r->file, r->message_leaf + 1, leaf, PAGES_BETWEEN_LEAVES);
    }
    if (listed->range.tree == TREE_MSG) {
        r->message_leaf = leaf;
    }
    page_set_add(&r->pages, &r->file, leaf, 1);
}

static bool open_table(struct reader *r, unsigned table)
{
    if (!r->is_open[table] && filed_page_tree(r->view, table, &r->trees[table])) {
        r->is_open[table] = true;
        r->file = r->trees[table].file;
    }
    return r->is_open[table];
}

/* Whether the range is probably a single record. */
static bool is_lookup(const struct preload_range *range)
{
    return range->records == 1 || preload_is_one_id(range);
}

/* Collect the leaves that one table has of a range, or the values in them. */
static void collect_table(struct reader *r, unsigned table,
                          const struct listed_range *listed, bool values)
{
    const struct preload_range *range = &listed->range;
    /* The search for a message may end in the leaf before its first fragment. */
    const uint32_t record_leaves = table == TREE_MSG ? 1 + FRAGMENTS_MAX : 1;
    uint32_t leaves =
        range->records == 1 ? record_leaves : 2 + range->records / RECORDS_PER_LEAF;
    struct leaf_cursor c;

    if (!leaf_seek(&c, &r->trees[table], range->from)) {
        return;
    }
    if (range->tree != TREE_BLOB && range->depth >= PRELOAD_KEYS && !is_lookup(range) &&
        leaf_neighbour(&c) != 0) {
        page_set_add(&r->pages, &r->file, leaf_neighbour(&c), 1);
    }
    do {
        /* The leaves around a message are read anyway if both of its neighbours are. */
        if (values && is_lookup(range) && !(listed->has_previous && listed->has_next)) {
            add_near_leaves(r, range, c);
        }
        /* A leaf of ids serves many more lookups than the leaves of messages that would push it out. */
        if (values && r->keeps_leaves && range->tree != TREE_DUE &&
            c.leaf != r->kept_leaf && preload_is_one_id(range)) {
            r->kept_leaf = c.leaf;
            page_keep(&r->file, c.leaf);
        }
        if (!values) {
            add_leaf(r, listed, c.leaf);
        } else if (range->depth > PRELOAD_KEYS) {
            add_values(r, range, &c);
        }
    } while (--leaves > 0 && leaf_next(&c) && is_within(range, c.low));
    /* The branch page shows that the message is the last of its leaf, so the next leaf will be needed.
     * If they are adjacent in the file, one request reads both. */
    if (!values && are_consecutive(message_id_of(range->tree, range->from),
                                   message_id_of(range->tree, c.low))) {
        page_set_add(&r->pages, &r->file, c.leaf, 1);
    }
}

static void collect(struct reader *r, const struct listed_range *listed, bool values)
{
    const struct preload_range *range = &listed->range;

    if (values && range->depth <= PRELOAD_KEYS && !is_lookup(range)) {
        return;
    }
    for (uint64_t runs = listed->tables; runs != 0; runs &= runs - 1) {
        const unsigned table = run_table(range->tree, first_run(runs));

        if (open_table(r, table)) {
            collect_table(r, table, listed, values);
        }
    }
}

static void request_ranges(struct reader *r, const struct op_buffer *ranges,
                           bool values)
{
    struct listed_range listed;
    struct preload_range *range = &listed.range;

    for (size_t at = 0; at < ranges->len;
         at += sizeof listed + range->from.len + range->until.len) {
        memcpy(&listed, ranges->data + at, sizeof listed);
        range->from.data = ranges->data + at + sizeof listed;
        range->until.data = range->from.data + range->from.len;
        collect(r, &listed, values);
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
    struct freed_value one;
    uint64_t previous_id = 0;
    uint64_t end = 0;

    for (size_t at = 0; at < freed->len; at += sizeof one) {
        uintptr_t offset;
        uint64_t first;

        memcpy(&one, freed->data + at, sizeof one);
        /* page_set_add ignores an offset that is outside the file. */
        offset = (uintptr_t)one.value.data - (uintptr_t)file->map;
        first = offset / STORE_PAGE;
        /* The pages in between are usually the old leaves of these messages, which LMDB has copied.
         * Evicting a page that is still in use costs only a read. */
        if (are_consecutive(previous_id, one.message_id)) {
            add_gap(&pages, file, end, first, PAGES_BETWEEN_VALUES);
        }
        end = first + howmany(offset % STORE_PAGE + one.value.len, STORE_PAGE);
        page_set_add(&pages, file, first, (uint32_t)(end - first));
        previous_id = one.message_id;
    }
    page_set_evict(&pages, file);
    page_set_done(&pages);
}

/* Nobody waits for the pages of the free list that this requests. */
static void tend_free_pages(struct reader *r, struct preload *p)
{
    struct page_set oldest = {.pages = 0};

    if (r->file.map == NULL) {
        return;
    }
    page_set_evict(&p->garbage, &r->file);
    if (p->reads_free_list) {
        free_list_find_oldest(r->view, &r->file, &oldest);
        page_set_request(&oldest, &r->file);
        page_set_done(&oldest);
    }
}

void preload_run(struct preload *p)
{
    struct reader r = {.keeps_leaves = p->is_cold};

    CHECK(pthread_mutex_lock(&p->lock) == 0);
    if (p->store != NULL && filed_page_view_open(p->store, &r.view) == HF_OK) {
        request_ranges(&r, &p->ranges, false);
        tend_free_pages(&r, p);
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
    op_buffer_done(&s->free_list.pages);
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
    page_set_done(&p->garbage);
    free(p);
}

void preload_now(struct store *s, const struct preload_range *range)
{
    struct preload *p = preload_new(s);

    if (p != NULL && preload_add(p, range)) {
        preload_run(p);
    }
    preload_free(p);
}
