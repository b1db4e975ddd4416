/* filed.c: the write transaction. It begins with the first access and ends at filed_commit, many
 * commands later. Any failure is kept as the store's status. */
#include "raftlog/store/store_lmdb.h"

static bool ready(struct store *s)
{
    int rc;

    if (s->status != HF_OK) {
        return false;
    }
    if (s->txn != NULL) {
        return true;
    }
    rc = mdb_txn_begin(s->env, NULL, 0, &s->txn);
    if (rc != 0) {
        s->txn = NULL;
        fail_lmdb(s, rc);
        return false;
    }
    return true;
}

static bool cursor_ready(struct store *s, unsigned table)
{
    if (!ready(s)) {
        return false;
    }
    if (s->cursor[table] == NULL) {
        int rc = s->dbi[table] == 0 ? tables_make(s, table) : 0;

        if (rc == 0) {
            rc = mdb_cursor_open(s->txn, s->dbi[table], &s->cursor[table]);
        }
        if (rc != 0) {
            s->cursor[table] = NULL;
            fail_lmdb(s, rc);
            return false;
        }
    }
    return true;
}

static void count_write(struct store *s, size_t bytes)
{
    s->filed_writes_total++;
    store_progress_count(&s->progress);
    s->txn_writes++;
    s->txn_bytes += bytes;
}

uint8_t *filed_put(struct store *s, unsigned table, struct slice key, size_t len,
                   bool append)
{
    MDB_val k = val_of(key);
    MDB_val v = {.mv_size = len, .mv_data = NULL};
    unsigned flags = append ? MDB_RESERVE | MDB_APPEND : MDB_RESERVE;
    int rc;

    if (run_tree_index(table_tree(table)) < RUN_TREES) {
        filters_before_put(s, table, key);
    }
    if (!cursor_ready(s, table)) {
        return NULL;
    }
    rc = mdb_cursor_put(s->cursor[table], &k, &v, flags);
    if (rc != 0) {
        fail_lmdb(s, rc);
        return NULL;
    }
    count_write(s, young_room(key.len + len));
    return v.mv_data;
}

static bool cursor_go(struct store *s, unsigned table, MDB_val *k, MDB_cursor_op op,
                      struct slice *key, struct slice *value)
{
    MDB_val v;
    int rc = mdb_cursor_get(s->cursor[table], k, &v, op);

    if (rc == 0) {
        *key = slice_of_val(k);
        *value = slice_of_val(&v);
        return true;
    }
    if (rc != MDB_NOTFOUND) {
        fail_lmdb(s, rc);
    }
    return false;
}

bool filed_seek(struct store *s, unsigned table, struct slice from, struct slice *key,
                struct slice *value)
{
    MDB_val k = val_of(from);

    s->filed_seeks_total++;
    store_progress_count(&s->progress);
    return cursor_ready(s, table) &&
           cursor_go(s, table, &k, MDB_SET_RANGE, key, value) &&
           (!table_is_sentinel(table, *key, *value) ||
            cursor_go(s, table, &k, MDB_NEXT, key, value));
}

bool filed_next(struct store *s, unsigned table, struct slice *key, struct slice *value)
{
    MDB_val k;

    CHECK(s->cursor[table] != NULL);
    return s->status == HF_OK && cursor_go(s, table, &k, MDB_NEXT, key, value);
}

void filed_back(struct store *s, unsigned table)
{
    struct slice key;
    struct slice value;
    MDB_val k;

    CHECK(s->cursor[table] != NULL);
    if (s->status == HF_OK) {
        store_expect(s, cursor_go(s, table, &k, MDB_PREV, &key, &value));
    }
}

void *filed_place(struct store *s, enum store_tree tree, struct slice key)
{
    MDB_val k = val_of(key);
    MDB_val v;

    return s->pin != NULL && mdb_get(s->pin->txn, s->dbi[tree], &k, &v) == 0 ? v.mv_data
                                                                             : NULL;
}

void filed_drop(struct store *s, unsigned table)
{
    int rc;

    CHECK(s->cursor[table] != NULL);
    rc = mdb_cursor_del(s->cursor[table], 0);
    if (rc != 0) {
        fail_lmdb(s, rc);
        return;
    }
    count_write(s, 0);
}

uint64_t filed_count(struct store *s, unsigned table)
{
    MDB_stat st;
    int rc;

    if (!cursor_ready(s, table)) {
        return 0;
    }
    rc = mdb_stat(s->txn, s->dbi[table], &st);
    if (rc != 0) {
        fail_lmdb(s, rc);
        return 0;
    }
    return st.ms_entries - 1;
}

int filed_commit(struct store *s)
{
    int rc;

    if (s->status != HF_OK) {
        return s->status;
    }
    if (s->txn == NULL) {
        return HF_OK;
    }
    rc = mdb_txn_commit(s->txn);
    s->txn = NULL;
    for (unsigned table = 0; table < STORE_TABLES; table++) {
        if (s->cursor[table] != NULL) {
            s->cursor[table] = NULL;
            s->pages.of_table[table] = 0;
        }
    }
    s->txn_writes = s->txn_bytes = 0;
    if (rc != 0) {
        fail_lmdb(s, rc);
        return s->status;
    }
    sizes_recount(s);
    free_list_note_commit(s);
    return s->status;
}

uint64_t store_filed_writes_total(const struct store *s)
{
    return s->filed_writes_total;
}

uint64_t store_filed_seeks_total(const struct store *s)
{
    return s->filed_seeks_total;
}

uint64_t store_writes_total(const struct store *s)
{
    return s->work.writes;
}

struct store_work store_work(const struct store *s)
{
    return s->work;
}

struct store_progress *store_progress(struct store *s)
{
    return &s->progress;
}

void store_count_read(struct store *s, uint64_t bytes)
{
    s->work.read_bytes += bytes;
}
