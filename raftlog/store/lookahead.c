/* lookahead.c: see lookahead.h. */
#include "raftlog/store/lookahead.h"

#include "raftlog/store/store_inside.h"

#define PAUSE_TRIMS 4U
#define WAITS_MAX   256U
/* A table of a few leaves is not worth the system calls. */
#define FEW_RECORDS 256U

const struct page_tree *lookahead_table(struct lookahead *l, unsigned run)
{
    if (l->view == NULL && filed_page_view_open(l->store, &l->view) != HF_OK) {
        return NULL;
    }
    if ((l->opened & run_bit(run)) == 0) {
        if (!filed_page_tree(l->view, run_table(l->tree, run), &l->tables[run])) {
            return NULL;
        }
        l->opened |= run_bit(run);
        l->file = l->tables[run].file;
    }
    return &l->tables[run];
}

void lookahead_add(struct lookahead *l, uint64_t runs, struct slice from,
                   uint64_t records)
{
    for (; runs != 0; runs &= runs - 1) {
        const uint64_t count =
            filed_count(l->store, run_table(l->tree, first_run(runs)));
        const struct page_tree *table =
            count > FEW_RECORDS ? lookahead_table(l, first_run(runs)) : NULL;
        struct leaf_cursor c;
        uint64_t leaves;

        if (table == NULL || !leaf_seek(&c, table, from)) {
            continue;
        }
        leaves = 2 + records * table->leaf_pages / count;
        do {
            page_set_add(&l->pages, &l->file, c.leaf, 1);
        } while (--leaves > 0 && leaf_next(&c));
    }
}

void lookahead_add_record(struct lookahead *l, struct slice key)
{
    const struct page_tree *table = lookahead_table(l, RUN_BASE);
    struct leaf_record record;
    struct leaf_cursor c;

    if (table == NULL || !leaf_seek(&c, table, key)) {
        return;
    }
    if (!page_is_cached(&l->file, c.leaf)) {
        page_set_add(&l->pages, &l->file, c.leaf, 1);
    } else if (leaf_record(table, c.leaf, leaf_find(table, c.leaf, key), &record) &&
               record.value_pages > 0) {
        page_set_add(&l->pages, &l->file, record.value_page, 1);
    }
}

bool lookahead_request(struct lookahead *l)
{
    struct page_set missing = {.pages = 0};
    bool is_cached;

    page_set_find_missing(&l->pages, &l->file, &missing);
    page_set_request(&missing, &l->file);
    is_cached = missing.pages == 0;
    page_set_done(&missing);
    page_set_clear(&l->pages);
    return is_cached;
}

void lookahead_done(struct lookahead *l)
{
    page_set_done(&l->pages);
    store_view_close(l->view);
}

bool patience_waits(struct patience *p, bool is_cached)
{
    p->waits = is_cached || p->waits == WAITS_MAX ? 0 : p->waits + 1;
    p->paused_trims = p->waits > 0 ? PAUSE_TRIMS : 0;
    return p->waits > 0;
}

bool patience_pauses(struct patience *p)
{
    if (p->paused_trims == 0) {
        return false;
    }
    p->paused_trims--;
    return true;
}
