/* repack.c: see repack.h. What this file knows of LMDB's pages decides only how dense the result
 * is, never what the records are. */
#include "raftlog/store/repack.h"

#include "raftlog/store/leaf.h"
#include "raftlog/store/store_lmdb.h"

#define STRETCH_PAGES 128U
/* A stretch that would free fewer pages is not rewritten. */
#define GAIN_PAGES       8U
#define SEARCH_STRETCHES 16U
/* A pass begins once 1/64 of the tree's size was removed. */
#define REMOVED_PART 64U

void repack_note_removal(struct store *s, struct slice key, struct slice value)
{
    struct removed_keys *r = &s->removed;

    if (r->bytes == 0 || key_order(key, key_of(&r->first)) < 0) {
        key_keep(&r->first, key);
    }
    if (r->bytes == 0 || key_order(key, key_of(&r->last)) > 0) {
        key_keep(&r->last, key);
    }
    r->bytes += key.len + value.len;
}

bool repack_begin(struct store *s, struct repack *p)
{
    struct removed_keys *r = &s->removed;

    if (!r->complete) {
        *p = (struct repack){.next.len = 1};
        *r = (struct removed_keys){.complete = true};
    } else if (p->next.len == 0 &&
               r->bytes > s->pages.of_table[TREE_MSG] * STORE_PAGE / REMOVED_PART) {
        *p = (struct repack){.next = r->first, .end = r->last};
        r->bytes = 0;
    }
    return p->next.len > 0 && store_commit_filed(s) == HF_OK &&
           store_view_open(s, &p->view) == HF_OK;
}

/* ---- the search ---- */

static void read_into_memory(const struct slice *values, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        for (size_t at = 0; at < values[i].len; at += STORE_PAGE) {
            (void)*(const volatile uint8_t *)(values[i].data + at);
        }
    }
}

/* Whether the stretch that begins at p->next is worth rewriting. This moves p->next past the
 * stretch. */
static bool is_sparse(struct repack *p, MDB_cursor *cursor)
{
    struct slice large[STRETCH_PAGES];
    uint32_t large_count = 0, large_pages = 0, leaves = 0, dense_leaves = 0;
    MDB_val k = val_of(key_of(&p->next));
    MDB_val v;
    size_t left_bytes = 0;
    uintptr_t leaf = 0;
    int rc = mdb_cursor_get(cursor, &k, &v, MDB_SET_RANGE);

    p->first = p->next;
    p->next.len = 0;
    for (; rc == 0 && k.mv_size <= STORE_KEY_MAX;
         rc = mdb_cursor_get(cursor, &k, &v, MDB_NEXT)) {
        const struct slice key = slice_of_val(&k);

        if (leaves + large_pages >= STRETCH_PAGES) {
            if (p->end.len == 0 || key_order(key, key_of(&p->end)) <= 0) {
                key_keep(&p->next, key);
            }
            break;
        }
        leaves += (uintptr_t)key.data / STORE_PAGE != leaf;
        leaf = (uintptr_t)key.data / STORE_PAGE;
        dense_leaves += leaf_add(&left_bytes, key.len, v.mv_size);
        if (v.mv_size > leaf_value_max(key.len)) {
            large[large_count++] = slice_of_val(&v);
            large_pages += (uint32_t)(v.mv_size / STORE_PAGE) + 1;
        }
        key_keep(&p->last, key);
    }
    if (dense_leaves + GAIN_PAGES > leaves) {
        p->first.len = 0;
        return false;
    }
    read_into_memory(large, large_count);
    return true;
}

void repack_search(struct repack *p)
{
    MDB_cursor *cursor;

    p->first.len = 0;
    if (mdb_cursor_open(p->view->txn, p->view->dbi[TREE_MSG], &cursor) != 0) {
        p->next.len = 0;
        return;
    }
    for (unsigned n = 0;
         n < SEARCH_STRETCHES && p->next.len > 0 && !is_sparse(p, cursor); n++) {
    }
    mdb_cursor_close(cursor);
}

/* ---- the rewrite ---- */

/* The key and the value point into the map. They stay valid during the rewrite, because LMDB
 * overwrites no committed page before the next commit has ended. */
struct record {
    struct slice key, value;
};

/* An insert in the middle of a tree leaves pages half full. So the first key of each planned leaf
 * goes in first, with a value of half a page, which gives it a leaf of its own. The records then
 * replace these placeholders, and fill the leaves without a split. */
static void insert_densely(struct store *s, const struct record *records, size_t count)
{
    size_t left_bytes = 0;
    uint8_t *room;

    for (const struct record *r = records; r < records + count; r++) {
        if (leaf_add(&left_bytes, r->key.len, r->value.len) &&
            (room = filed_put(s, TREE_MSG, r->key, leaf_value_max(r->key.len),
                              false)) != NULL) {
            memset(room, 0, leaf_value_max(r->key.len));
        }
    }
    for (const struct record *r = records; r < records + count; r++) {
        if ((room = filed_put(s, TREE_MSG, r->key, r->value.len, false)) != NULL) {
            memcpy(room, r->value.data, r->value.len);
        }
    }
}

bool repack_end(struct store *s, struct repack *p)
{
    struct op_buffer list = {0};
    const struct record *records;
    struct record r;
    size_t count;

    store_view_close(p->view);
    p->view = NULL;
    if (p->first.len == 0 || store_commit_filed(s) != HF_OK) {
        return false;
    }
    for (bool more = filed_seek(s, TREE_MSG, key_of(&p->first), &r.key, &r.value);
         more && key_order(r.key, key_of(&p->last)) <= 0;
         more = filed_next(s, TREE_MSG, &r.key, &r.value)) {
        op_buffer_append(&list, &r, sizeof r);
    }
    records = (const void *)list.data;
    count = list.failed ? 0 : list.len / sizeof r;
    for (size_t i = 0;
         i < count && filed_seek(s, TREE_MSG, records[i].key, &r.key, &r.value); i++) {
        store_expect(s, slice_equal(r.key, records[i].key));
        filed_drop(s, TREE_MSG);
    }
    if (count > 0) {
        insert_densely(s, records, count);
    }
    op_buffer_done(&list);
    return store_commit_filed(s) == HF_OK && count > 0;
}
