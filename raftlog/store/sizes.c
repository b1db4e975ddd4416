/* sizes.c: how many pages of the file are in use, held and reusable. */
#include "raftlog/store/store_lmdb.h"

#define SMALL_FILE_BYTES (4ull << 20)

static uint64_t file_pages(const struct store *s)
{
    MDB_envinfo info;

    (void)mdb_env_info(s->env, &info); /* fails only for a NULL environment */
    return (uint64_t)info.me_last_pgno + 1;
}

/* Walk the free list as of a read transaction: one record per transaction that freed
 * pages, the first word of each its number of pages. Pages freed at or after `oldest`
 * are held back by the pinned view. */
int sizes_count_free(MDB_txn *txn, uint64_t oldest, uint64_t *all, uint64_t *usable)
{
    MDB_cursor *c;
    MDB_val k;
    MDB_val v;
    int rc = mdb_cursor_open(txn, 0, &c);

    *all = 0;
    *usable = 0;
    if (rc != 0) {
        return rc;
    }
    while ((rc = mdb_cursor_get(c, &k, &v, MDB_NEXT)) == 0) {
        size_t freed_by;
        size_t pages;

        memcpy(&freed_by, k.mv_data, sizeof freed_by);
        memcpy(&pages, v.mv_data, sizeof pages);
        *all += pages;
        if (freed_by < oldest) {
            *usable += pages;
        }
    }
    mdb_cursor_close(c);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

/* A small map must know how many of its pages can be reused, or it would be found full
 * by a failed write. */
static bool counts_usable(const struct store *s)
{
    return file_pages(s) * STORE_PAGE >= s->map_bytes / 2;
}

/* The lower of `id` and the transaction of the oldest view of the current file. */
static uint64_t oldest_reader(const struct store *s, uint64_t id)
{
    for (const struct store_view *v = s->views; v != NULL; v = v->next) {
        if (mdb_txn_env(v->txn) == s->env && mdb_txn_id(v->txn) < id) {
            id = mdb_txn_id(v->txn);
        }
    }
    return id;
}

void sizes_recount(struct store *s)
{
    /* A file that was just shrunk has no durable checkpoint yet. */
    const struct store_pin *pin = s->pin != NULL ? s->pin : s->newest_pin;
    uint64_t oldest;
    MDB_txn *txn;

    if (!counts_usable(s)) {
        return;
    }
    if (mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn) != 0) {
        return;
    }
    oldest = oldest_reader(s, mdb_txn_id(pin != NULL ? pin->txn : txn));
    (void)sizes_count_free(txn, oldest, &s->free_pages,
                           &s->usable_pages); /* else the old count stays */
    mdb_txn_abort(txn);
}

/* What is on its way into the file. */
static uint64_t coming_bytes(const struct store *s)
{
    return s->young_bytes + s->txn_bytes;
}

uint64_t store_used_bytes(const struct store *s)
{
    uint64_t pages = file_pages(s);

    return (pages - (s->free_pages < pages ? s->free_pages : pages)) * STORE_PAGE +
           coming_bytes(s);
}

uint64_t store_file_bytes(const struct store *s)
{
    return file_pages(s) * STORE_PAGE;
}

uint64_t store_live_bytes(const struct store *s)
{
    MDB_stat trees[STORE_TABLES];
    uint64_t pages = 0;

    if (store_file_bytes(s) < SMALL_FILE_BYTES || tables_stat(s, trees) != HF_OK) {
        return store_file_bytes(s) + coming_bytes(s);
    }
    for (unsigned i = 0; i < STORE_TABLES; i++) {
        pages += trees[i].ms_branch_pages + trees[i].ms_leaf_pages +
                 trees[i].ms_overflow_pages;
    }
    return pages * STORE_PAGE + coming_bytes(s);
}

uint64_t store_map_bytes(const struct store *s)
{
    return s->map_bytes;
}

static uint64_t room_within(const struct store *s, uint64_t limit_bytes)
{
    uint64_t room = limit_bytes + s->usable_pages * STORE_PAGE;
    uint64_t taken = store_file_bytes(s) + coming_bytes(s);

    return room > taken ? room - taken : 0;
}

uint64_t store_room_bytes(const struct store *s)
{
    /* Free pages in the margin beyond the map are not room, or the state would follow the
     * file into the margin. */
    return room_within(s, s->map_bytes);
}

uint64_t store_writable_bytes(const struct store *s)
{
    MDB_envinfo info;

    (void)mdb_env_info(s->env, &info); /* fails only for a NULL environment */
    return room_within(s, info.me_mapsize);
}

uint64_t store_held_bytes(const struct store *s)
{
    return s->free_pages > s->usable_pages && counts_usable(s)
               ? (s->free_pages - s->usable_pages) * STORE_PAGE
               : 0;
}

bool store_has_views(const struct store *s)
{
    return s->views != NULL;
}
