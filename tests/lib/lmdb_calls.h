/* lmdb_calls.h: LMDB under a store, with calls that fail.
 *
 * A program that is linked with LMDB_CALLS (tests/CMakeLists.txt) calls LMDB through
 * here. A call that shall fail does nothing and gives its error, as LMDB does: a commit
 * that fails ends its transaction. Without lmdb_calls_fail nothing fails. */
#ifndef HF_TESTS_LIB_LMDB_CALLS_H
#define HF_TESTS_LIB_LMDB_CALLS_H

/* X(name): the calls that can fail. */
#define LMDB_CALL_MAP(X)                                                               \
    X(env_create)                                                                      \
    X(env_open)                                                                        \
    X(env_sync)                                                                        \
    X(dbi_open)                                                                        \
    X(txn_begin)                                                                       \
    X(txn_commit)                                                                      \
    X(put)                                                                             \
    X(cursor_put)                                                                      \
    X(cursor_open)                                                                     \
    X(cursor_get)                                                                      \
    X(cursor_del)

enum lmdb_call {
#define X(name) LMDB_##name,
    LMDB_CALL_MAP(X)
#undef X
        LMDB_CALLS
};

const char *lmdb_call_name(enum lmdb_call call);
/* One of the errors that LMDB gives from this call; any `draw` will do. */
int lmdb_call_error(enum lmdb_call call, unsigned draw);

/* Asked before each call: 0, or the error that it gives. */
extern int (*lmdb_calls_fail)(enum lmdb_call call);

#endif
