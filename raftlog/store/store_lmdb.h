/* store_lmdb.h: what the files that call LMDB share. Only this folder includes it. */
#ifndef HF_RAFTLOG_STORE_LMDB_H
#define HF_RAFTLOG_STORE_LMDB_H

#include "raftlog/store/store_inside.h"

#include <lmdb.h>

#define MAIN_DBI         1u /* LMDB's list of the named tables */
#define TABLE_NAME_BYTES 24u

struct store_view {
    struct store *store;
    MDB_txn *txn;
    MDB_dbi dbi[STORE_TABLES]; /* 0: a run that did not exist yet */
    struct store_view
        *prev; /* In store->views. NULL for the brief view of a preload. */
    struct store_view *next;
};

struct store_pin {
    struct store *store;
    MDB_txn *txn;
    uint64_t free_pages;
    uint8_t roots[ROOTS_BYTES];
    uint64_t file_bytes;
};

/* The status for a result of LMDB, or for an errno. */
int lmdb_status(int rc);

static inline MDB_val val_of(struct slice s)
{
    MDB_val v = {.mv_size = s.len, .mv_data = (void *)(uintptr_t)s.data};
    return v;
}

static inline struct slice slice_of_val(const MDB_val *v)
{
    return slice_of(v->mv_data, v->mv_size);
}

static inline void fail_lmdb(struct store *s, int rc)
{
    store_fail(s, lmdb_status(rc));
}

/* tables.c. The first two return LMDB's result, the next two a status. */
int tables_open(struct store *s, bool create);
int tables_make_runs(struct store *s, unsigned last);
int tables_add_missing(struct store *s);
int tables_stat(const struct store *s, MDB_stat out[STORE_TABLES]);
const char *table_name(unsigned table, char name[TABLE_NAME_BYTES]);
bool table_is_committed(const struct store *s, MDB_txn *txn, unsigned table);
bool table_is_sentinel(unsigned table, struct slice key, struct slice value);

/* sizes.c */
int sizes_count_free(MDB_txn *txn, uint64_t oldest, uint64_t *all, uint64_t *usable);
void sizes_recount(struct store *s);

#endif
