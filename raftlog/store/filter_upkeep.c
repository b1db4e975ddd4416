/* filter_upkeep.c: build filters for the ranges that have none, and renew those whose records have
 * mostly been deleted. See filters.h.
 *
 * A new run gets its filters just after it was written, while its pages are cached. The work is paid
 * for by writes, lookups and log entries, so it takes a bounded share of the time. */
#include "raftlog/store/lookahead.h"
#include "raftlog/store/store_inside.h"

#include <sys/param.h>

#define ALLOWED_PER_TRIM 32U
#define ALLOWANCE_MAX    (1U << 20)
#define FILTERS_PER_TRIM 16U

/* The ids of one new filter. */
struct scan {
    struct store *store;
    unsigned table;
    struct key_copy from;
    struct key_copy end; /* Empty for the end of the table. */
    uint32_t count;
    uint64_t hashes[FILTER_IDS_MAX];
};

/* Tests with small runs get small filters. */
static uint32_t most_ids(const struct store *s)
{
    return MIN(FILTER_IDS_MAX, MAX(s->run_records, 16));
}

/* End the range behind `key`, and behind all further records that can add no id: those with the same
 * one, or those of an ordered class. So the records of one id are never split between two filters. */
static void end_behind(struct scan *scan, struct slice key)
{
    const enum store_tree tree = table_tree(scan->table);
    const struct slice prefix = key.len >= RUNS_CLASS_BYTES && !runs_may_hold(tree, key)
                                    ? slice_of(key.data, RUNS_CLASS_BYTES)
                                    : scatter_shared_id(tree, key);
    struct key_copy end;

    key_keep(&end, prefix.len > 0 ? prefix : key);
    if (prefix.len == 0 && key.len < STORE_KEY_MAX) {
        end.data[end.len++] = 0;
    } else {
        while (end.len > 0 && ++end.data[end.len - 1] == 0) {
            end.len--;
        }
    }
    if (end.len > 0 &&
        (scan->end.len == 0 || key_order(key_of(&end), key_of(&scan->end)) < 0)) {
        scan->end = end;
    }
}

/* Collect the ids of the range. If it has too many records, it is cut well before the limit, so that the
 * rest is not tiny. */
static void collect_ids(struct scan *scan)
{
    static const uint8_t lowest[1];
    struct store *s = scan->store;
    const struct slice from =
        scan->from.len > 0 ? key_of(&scan->from) : slice_of(lowest, 1);
    struct slice last_id = slice_text("");
    struct slice key_at_cut = slice_text("");
    uint32_t count_at_cut = 0;
    uint32_t records = 0;
    struct slice key;
    struct slice value;

    for (bool more = filed_seek(s, scan->table, from, &key, &value);
         more && (scan->end.len == 0 || key_order(key, key_of(&scan->end)) < 0);
         more = filed_next(s, scan->table, &key, &value)) {
        const struct slice id = scatter_id(table_tree(scan->table), key);

        if (key.len > STORE_KEY_MAX || key_order(key, from) < 0) {
            store_fail(s, HF_E_CORRUPT);
            return;
        }
        if (records == most_ids(s)) {
            end_behind(scan, key_at_cut);
            scan->count = count_at_cut;
            return;
        }
        if (id.len > 0 && !slice_equal(id, last_id)) {
            scan->hashes[scan->count++] = filter_hash(id);
            last_id = id;
        }
        if (++records == most_ids(s) / 8 * 7) {
            key_at_cut = key;
            count_at_cut = scan->count;
        }
    }
}

/* Set the scan's range to the first that no filter covers. If there is none, note that and
 * return false. */
static bool find_gap(struct scan *scan)
{
    struct filter_list *list = store_filter_list(scan->store, scan->table);

    for (;; list->gapless++) {
        const uint32_t at = list->gapless;
        const struct slice from = at > 0 ? list->items[at - 1]->end : slice_text("");

        if (at > 0 && from.len == 0) {
            store_filters(scan->store, table_tree(scan->table))->covered |=
                run_bit(table_run(scan->table));
            return false;
        }
        if (at == list->count || key_order(from, list->items[at]->from) < 0) {
            key_keep(&scan->from, from);
            key_keep(&scan->end,
                     at < list->count ? list->items[at]->from : slice_text(""));
            return true;
        }
    }
}

static bool is_cached(const struct scan *scan)
{
    struct lookahead l = {.store = scan->store, .tree = table_tree(scan->table)};
    bool cached;

    lookahead_add(&l, run_bit(table_run(scan->table)), key_of(&scan->from),
                  most_ids(scan->store) * 2ULL);
    cached = lookahead_request(&l);
    lookahead_done(&l);
    return cached;
}

/* Returns false if no further filter should be built in this trim. */
static bool cover_next_gap(struct store *s, unsigned table)
{
    struct filter_list *list = store_filter_list(s, table);
    struct scan scan = {.store = s, .table = table};

    if (!find_gap(&scan)) {
        return true;
    }
    if (patience_waits(&s->filters.patience, is_cached(&scan))) {
        return false;
    }
    collect_ids(&scan);
    records_cursor_moved(s, table);
    s->filters.allowance -= most_ids(s);
    if (s->status != HF_OK ||
        !filters_add(s, table, list->gapless, key_of(&scan.from), key_of(&scan.end),
                     scan.hashes, scan.count)) {
        return false;
    }
    (void)find_gap(&scan);
    return true;
}

/* The tables of a tree that should have filters. */
static uint64_t wanted_tables(const struct store *s, unsigned index)
{
    const struct runs *r = &s->runs[index];

    return r->used == 0 || tree_has_counts(run_trees[index])
               ? 0
               : r->used | run_bit(RUN_BASE);
}

/* The smallest table goes first, so that new runs do not wait for a large old table. */
static bool find_uncovered(struct store *s, unsigned *table)
{
    uint64_t least = UINT64_MAX;

    for (unsigned index = 0; index < RUN_TREES; index++) {
        for (uint64_t runs =
                 wanted_tables(s, index) & ~s->filters.of_tree[index].covered;
             runs != 0; runs &= runs - 1) {
            const unsigned candidate = run_table(run_trees[index], first_run(runs));
            const uint64_t count = filed_count(s, candidate);

            if (count < least) {
                least = count;
                *table = candidate;
            }
        }
    }
    return least != UINT64_MAX;
}

/* Deletions leave a filter as it is. When a table's filters are twice as large as needed, neighbours
 * are dropped in turn, and one new filter then takes the place of two. */
static bool drop_outdated(struct store *s, unsigned table)
{
    struct filter_list *list = store_filter_list(s, table);
    const uint64_t count = filed_count(s, table);

    if (count > 0 && list->lines * MIN(FILTER_IDS_PER_LINE, most_ids(s) / 2) <=
                         2 * (count + most_ids(s))) {
        return false;
    }
    list->next_renewed =
        list->next_renewed + 2 < list->count ? list->next_renewed + 1 : 0;
    for (int i = 0; i < 2 && list->next_renewed < list->count; i++) {
        filters_drop(s, table, list->next_renewed);
    }
    return true;
}

static void drop_some_outdated(struct store *s)
{
    for (unsigned index = 0; index < RUN_TREES; index++) {
        for (uint64_t runs = s->filters.of_tree[index].filtered; runs != 0;
             runs &= runs - 1) {
            const unsigned table = run_table(run_trees[index], first_run(runs));
            const bool keeps_one =
                (wanted_tables(s, index) & run_bit(first_run(runs))) != 0;

            if (store_filter_list(s, table)->count > (keeps_one ? 1U : 0U) &&
                drop_outdated(s, table)) {
                return;
            }
        }
    }
}

void filters_upkeep(struct store *s)
{
    struct filters *f = &s->filters;
    unsigned table = 0;

    f->allowance = MIN(f->allowance + ALLOWED_PER_TRIM, ALLOWANCE_MAX);
    if (!s->has_id_layout || f->allowance < most_ids(s) ||
        patience_pauses(&f->patience)) {
        return;
    }
    for (uint32_t i = 0; i < FILTERS_PER_TRIM && f->allowance >= most_ids(s); i++) {
        if (f->bytes >= FILTERS_BYTES_MAX || !find_uncovered(s, &table)) {
            f->allowance = 0;
            drop_some_outdated(s);
        } else if (!cover_next_gap(s, table)) {
            return;
        }
    }
}

void filters_drop_before(struct store *s, unsigned table, struct slice end)
{
    const struct filter_list *list = store_filter_list(s, table);

    for (uint32_t i = 0; i < FILTERS_PER_TRIM && list->count > 0; i++) {
        const struct slice first_end = list->items[0]->end;

        if (end.len > 0 && (first_end.len == 0 || key_order(first_end, end) > 0)) {
            return;
        }
        filters_drop(s, table, 0);
    }
}
