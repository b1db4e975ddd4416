/* sizes.c: how many pages of the file are in use, held and reusable.
 *
 * LMDB's free list has one record for each transaction that freed pages. Those from the oldest
 * reader's transaction on are held. A commit counts only its own record and the tables that it
 * touched, so its cost does not depend on the size of the file. All other pages are reusable. */
#include "raftlog/store/store_lmdb.h"

#include "proto/planted.h"

#include <sys/param.h>
#include <sys/stat.h>

#define ROOT_PAGES 2U

static int count_table(MDB_txn *txn, MDB_dbi dbi, uint64_t *pages)
{
    MDB_stat st = {0};
    int rc = mdb_stat(txn, dbi, &st);

    *pages += st.ms_branch_pages + st.ms_leaf_pages + st.ms_overflow_pages;
    return rc;
}

static int count_live(struct store *s, MDB_txn *txn)
{
    struct page_counts *c = &s->pages;
    int rc;

    c->live = ROOT_PAGES;
    rc = count_table(txn, FREE_DBI, &c->live);
    rc = rc == 0 ? count_table(txn, MAIN_DBI, &c->live) : rc;
    for (unsigned table = 0; table < STORE_TABLES && rc == 0; table++) {
        if (c->of_table[table] == 0 && s->dbi[table] != 0 &&
            table_is_committed(s, txn, table)) {
            rc = count_table(txn, s->dbi[table], &c->of_table[table]);
        }
        c->live += c->of_table[table];
    }
    return rc;
}

/* Add the pages that were freed by transaction `first` and later ones. */
static int count_freed(MDB_txn *txn, size_t first, uint64_t *pages)
{
    MDB_val key = {sizeof first, &first};
    MDB_cursor *cursor;
    MDB_val list;
    int rc = mdb_cursor_open(txn, FREE_DBI, &cursor);

    if (rc != 0) {
        return rc;
    }
    for (rc = mdb_cursor_get(cursor, &key, &list, MDB_SET_RANGE); rc == 0;
         rc = mdb_cursor_get(cursor, &key, &list, MDB_NEXT)) {
        *pages += word_of(&list, 0);
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

static void find_oldest_reader(struct store *s)
{
    /* A file that was just shrunk has no durable checkpoint yet. */
    const struct store_pin *pin =
        s->pin != NULL || PLANTED(first_pin_uncounted) ? s->pin : s->newest_pin;
    struct page_counts *c = &s->pages;

    c->oldest_id = pin != NULL ? mdb_txn_id(pin->txn) : c->last_id;
    c->view_is_oldest = false;
    for (const struct store_view *v = s->views; v != NULL; v = v->next) {
        if (mdb_txn_env(v->txn) == s->env && mdb_txn_id(v->txn) <= c->oldest_id &&
            !PLANTED(views_uncounted)) {
            c->oldest_id = mdb_txn_id(v->txn);
            c->view_is_oldest = true;
        }
    }
}

void sizes_recount(struct store *s)
{
    struct page_counts *c = &s->pages;
    const uint64_t former_oldest_id = c->oldest_id;
    uint64_t uncounted_id = c->last_id + 1;
    MDB_envinfo info;
    MDB_txn *txn;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn);

    if (rc == 0) {
        (void)mdb_env_info(s->env, &info); /* It fails only for a NULL environment. */
        c->file = info.me_last_pgno + 1;
        c->limit = (info.me_mapsize - MAP_STEP_BYTES) / STORE_PAGE;
        c->last_id = mdb_txn_id(txn);
        find_oldest_reader(s);
        if (c->oldest_id != former_oldest_id) {
            uncounted_id = c->oldest_id;
            c->held = 0;
        }
        rc = count_freed(txn, uncounted_id, &c->held);
        rc = rc == 0 ? count_live(s, txn) : rc;
        mdb_txn_abort(txn);
        /* LMDB has no checksums, and a damaged count must not stall the node. */
        c->live = MIN(c->live, c->file);
        c->held = MIN(c->held, c->file - c->live);
    }
    if (rc != 0) {
        fail_lmdb(s, rc);
    }
}

struct store_sizes store_sizes(const struct store *s)
{
    const struct page_counts *c = &s->pages;

    return (struct store_sizes){
        .live_bytes = c->live * STORE_PAGE,
        .held_bytes = c->held * STORE_PAGE,
        .coming_bytes = s->young_bytes + s->txn_bytes,
        .copied_bytes = s->txn_writes * STORE_PAGE,
        .map_bytes = s->map_bytes,
        .limit_bytes = c->limit * STORE_PAGE,
        .commits = c->last_id,
        .view_is_oldest = c->view_is_oldest,
    };
}

bool store_is_checkpointed(const struct store *s)
{
    return s->pin != NULL && mdb_txn_id(s->pin->txn) == s->pages.last_id;
}

uint64_t store_used_bytes(const struct store *s)
{
    return s->pages.live * STORE_PAGE + s->young_bytes + s->txn_bytes;
}

uint64_t store_file_bytes(const struct store *s)
{
    return s->pages.file * STORE_PAGE;
}

uint64_t store_map_bytes(const struct store *s)
{
    return s->map_bytes;
}

uint64_t store_room_bytes(const struct store *s)
{
    return s->map_bytes -
           MIN(s->map_bytes, store_used_bytes(s) + s->pages.held * STORE_PAGE);
}

uint64_t store_disk_bytes(const struct store *s)
{
    mdb_filehandle_t fd;
    struct stat st;

    return mdb_env_get_fd(s->env, &fd) == 0 && fstat(fd, &st) == 0
               ? (uint64_t)MIN(st.st_size, st.st_blocks * 512)
               : 0;
}
