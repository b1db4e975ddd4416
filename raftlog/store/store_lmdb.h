/* store_lmdb.h: what the files that call LMDB share. Only this folder includes it. */
#ifndef HF_RAFTLOG_STORE_LMDB_H
#define HF_RAFTLOG_STORE_LMDB_H

#include "raftlog/store/store_inside.h"

#include <lmdb.h>

/* A node can stall its writes only between two steps of an entry, and one sweep can copy three pages for
 * each of its 1,024 messages. So LMDB's map is this much larger than the limit that the node plans with. */
#define MAP_STEP_BYTES (12ULL << 20)

#define FREE_DBI         0u /* LMDB's list of the free pages */
#define MAIN_DBI         1u /* LMDB's list of the named tables */
#define TABLE_NAME_BYTES 24u

struct store_view {
    struct store *store;
    MDB_txn *txn;
    /* LMDB's handle of each table, or 0 for a run that did not exist when the view was opened. */
    MDB_dbi dbi[STORE_TABLES];
    /* The members of struct fragments, as they were in the view's state. */
    uint64_t surplus;
    bool knows_surplus;
    /* The links in store->views. `prev` is NULL for the brief view of a preload, which is not
     * listed. */
    struct store_view *prev;
    struct store_view *next;
};

struct store_pin {
    struct store *store;
    MDB_txn *txn;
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

/* The keys and values of the free list are arrays of words, which need not be aligned. */
static inline size_t word_of(const MDB_val *v, size_t index)
{
    size_t word;

    memcpy(&word, (const uint8_t *)v->mv_data + index * sizeof word, sizeof word);
    return word;
}

/* This is a macro, so that the failure names the caller's source line. */
#define fail_lmdb(s, rc) store_fail(s, lmdb_status(rc))

/* tables.c. The first two return LMDB's result, the next two a status. */
int tables_open(struct store *s, bool create);
int tables_make(struct store *s, unsigned last);
int tables_add_missing(struct store *s);
int tables_stat(const struct store *s, MDB_stat out[STORE_TABLES]);
const char *table_name(unsigned table, char name[TABLE_NAME_BYTES]);
bool table_is_committed(const struct store *s, MDB_txn *txn, unsigned table);
bool table_is_sentinel(unsigned table, struct slice key, struct slice value);

/* sizes.c: after a commit, and when the oldest reader may have changed. A failure sticks. */
void sizes_recount(struct store *s);

#endif
