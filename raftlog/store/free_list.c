/* free_list.c: see free_list.h. The key of a record is the transaction that freed its pages. The value is
 * their count, and then their numbers in descending order. */
#include "raftlog/store/store_lmdb.h"

#include <sys/param.h>

#define NOTED_PAGES_MAX 65536U
/* Each may take two system calls, and commands wait for the preload. */
#define PAGES_PER_PRELOAD 64U
/* LMDB goes far through the list when it looks for adjacent pages. These name 512 MiB. */
#define OLDEST_BYTES   (1U << 20)
#define OLDEST_RECORDS 1024U

/* Pages that have become reusable may hold new records by now. */
static void forget_reusable(struct store *s)
{
    struct free_list *f = &s->free_list;

    if (f->pages.len == 0 || f->since_id < s->pages.oldest_id) {
        op_buffer_done(&f->pages);
        f->since_id = s->pages.last_id;
    }
}

static void note_pages(struct free_list *f, const MDB_val *list)
{
    for (size_t i = 1; i < list->mv_size / sizeof(size_t) && i <= word_of(list, 0) &&
                       f->pages.len < NOTED_PAGES_MAX * sizeof(uint64_t);
         i++) {
        const uint64_t page = word_of(list, i);

        op_buffer_append(&f->pages, &page, sizeof page);
    }
}

void free_list_note_commit(struct store *s)
{
    size_t id = s->pages.last_id;
    MDB_val key = {sizeof id, &id};
    MDB_cursor *cursor;
    MDB_val list;
    MDB_txn *txn;

    if (!s->free_list.is_watched ||
        mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn) != 0) {
        return;
    }
    s->free_list.has_changed = true;
    forget_reusable(s);
    if (mdb_cursor_open(txn, FREE_DBI, &cursor) == 0) {
        if (mdb_cursor_get(cursor, &key, &list, MDB_SET) == 0) {
            note_pages(&s->free_list, &list);
        }
        mdb_cursor_close(cursor);
    }
    mdb_txn_abort(txn);
}

void free_list_take(struct store *s, struct page_set *out)
{
    const struct page_file file = {.pages = s->pages.file};
    struct op_buffer *pages = &s->free_list.pages;

    forget_reusable(s);
    for (uint32_t n = 0; n < PAGES_PER_PRELOAD && pages->len > 0; n++) {
        uint64_t page;

        pages->len -= sizeof page;
        memcpy(&page, pages->data + pages->len, sizeof page);
        page_set_add(out, &file, page, 1);
    }
}

void free_list_find_oldest(struct store_view *v, const struct page_file *file,
                           struct page_set *out)
{
    MDB_cursor *cursor;
    size_t bytes = 0;
    MDB_val key;
    MDB_val list;

    if (mdb_cursor_open(v->txn, FREE_DBI, &cursor) != 0) {
        return;
    }
    for (uint32_t n = 0; n < OLDEST_RECORDS && bytes < OLDEST_BYTES &&
                         mdb_cursor_get(cursor, &key, &list, MDB_NEXT) == 0;
         n++) {
        const uintptr_t offset = (uintptr_t)list.mv_data - (uintptr_t)file->map;

        page_set_add(out, file, offset / STORE_PAGE,
                     (uint32_t)howmany(offset % STORE_PAGE + list.mv_size, STORE_PAGE));
        bytes += list.mv_size;
    }
    mdb_cursor_close(cursor);
}
