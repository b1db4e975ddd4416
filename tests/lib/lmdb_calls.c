/* lmdb_calls.c: see lmdb_calls.h. The linker leads the store's calls to __wrap_mdb_*.
 */
#include "tests/lib/lmdb_calls.h"

#include <errno.h>
#include <lmdb.h>
#include <stddef.h>

int (*lmdb_calls_fail)(enum lmdb_call call);

#define ERRORS_MAX 6

/* By reading lmdb 0.9: what comes out of each call when memory, the disk or the file
 * fails. */
static const int errors[LMDB_CALLS][ERRORS_MAX] = {
    [LMDB_env_create] = {ENOMEM},
    [LMDB_env_open] = {EIO, ENOMEM, ENOSPC, MDB_INVALID, MDB_VERSION_MISMATCH},
    [LMDB_env_sync] = {EIO, ENOSPC},
    [LMDB_dbi_open] = {MDB_PAGE_NOTFOUND, MDB_CORRUPTED, ENOMEM, MDB_NOTFOUND},
    [LMDB_txn_begin] = {ENOMEM, MDB_PANIC, EIO},
    [LMDB_txn_commit] = {EIO, ENOSPC, MDB_MAP_FULL, ENOMEM, MDB_CORRUPTED},
    [LMDB_put] = {MDB_MAP_FULL, MDB_PAGE_NOTFOUND, ENOMEM, MDB_CORRUPTED, EIO,
                  MDB_TXN_FULL},
    [LMDB_cursor_put] = {MDB_MAP_FULL, MDB_PAGE_NOTFOUND, ENOMEM, MDB_CORRUPTED, EIO,
                         MDB_TXN_FULL},
    [LMDB_cursor_open] = {ENOMEM},
    [LMDB_cursor_get] = {MDB_PAGE_NOTFOUND, MDB_CORRUPTED},
    [LMDB_cursor_del] = {MDB_PAGE_NOTFOUND, MDB_MAP_FULL, ENOMEM, MDB_CORRUPTED, EIO},
};

const char *lmdb_call_name(enum lmdb_call call)
{
    static const char *const names[LMDB_CALLS] = {
#define X(name) [LMDB_##name] = "mdb_" #name,
        LMDB_CALL_MAP(X)
#undef X
    };

    return names[call];
}

int lmdb_call_error(enum lmdb_call call, unsigned draw)
{
    unsigned count = 0;

    while (count < ERRORS_MAX && errors[call][count] != 0) {
        count++;
    }
    return errors[call][draw % count];
}

static int fails(enum lmdb_call call)
{
    return lmdb_calls_fail != NULL ? lmdb_calls_fail(call) : 0;
}

/* WRAP(name, parameters, arguments) */
#define WRAP(name, parameters, arguments)                                              \
    int __real_mdb_##name parameters;                                                  \
    int __wrap_mdb_##name parameters;                                                  \
    int __wrap_mdb_##name parameters                                                   \
    {                                                                                  \
        int rc = fails(LMDB_##name);                                                   \
                                                                                       \
        return rc != 0 ? rc : __real_mdb_##name arguments;                             \
    }

WRAP(env_create, (MDB_env * *env), (env))
WRAP(env_open, (MDB_env * env, const char *path, unsigned flags, mdb_mode_t mode),
     (env, path, flags, mode))
WRAP(env_sync, (MDB_env * env, int force), (env, force))
WRAP(dbi_open, (MDB_txn * txn, const char *name, unsigned flags, MDB_dbi *dbi),
     (txn, name, flags, dbi))
WRAP(txn_begin, (MDB_env * env, MDB_txn *parent, unsigned flags, MDB_txn **txn),
     (env, parent, flags, txn))
WRAP(put, (MDB_txn * txn, MDB_dbi dbi, MDB_val *key, MDB_val *data, unsigned flags),
     (txn, dbi, key, data, flags))
WRAP(cursor_put, (MDB_cursor * cursor, MDB_val *key, MDB_val *data, unsigned flags),
     (cursor, key, data, flags))
WRAP(cursor_open, (MDB_txn * txn, MDB_dbi dbi, MDB_cursor **cursor), (txn, dbi, cursor))
WRAP(cursor_get, (MDB_cursor * cursor, MDB_val *key, MDB_val *data, MDB_cursor_op op),
     (cursor, key, data, op))
WRAP(cursor_del, (MDB_cursor * cursor, unsigned flags), (cursor, flags))

int __real_mdb_txn_commit(MDB_txn *txn);
int __wrap_mdb_txn_commit(MDB_txn *txn);

int __wrap_mdb_txn_commit(MDB_txn *txn)
{
    int rc = fails(LMDB_txn_commit);

    if (rc == 0) {
        return __real_mdb_txn_commit(txn);
    }
    mdb_txn_abort(txn);
    return rc;
}
