/* store.c: the LMDB environment. See store.h for what it promises and why it survives
 * a power loss.
 *
 * Happy path: open writes the saved roots back, opens, and pins the state it found. A
 * write transaction begins with the first access and ends at filed_commit, many
 * commands later. Ways to fail: the map is full, the disk is full or broken, the file
 * is damaged; each is kept as the store's status and nothing is written any more. */
#include "raftlog/store/store.h"

#include "proto/check.h"
#include "proto/later_version.h"
#include "proto/planted.h"
#include "proto/bytes.h"
#include "raftlog/store/key_order.h"
#include "raftlog/store/store_inside.h"
#include "raftlog/store/page_cache.h"
#include "raftlog/store/walk_ahead.h"
#include "raftlog/store/writeout.h"

#include <errno.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <utlist.h>

#define DEFAULT_MAP_BYTES (1ull << 40)
#if defined(__SANITIZE_THREAD__) /* it leaves little of the address space */
#define MAP_BYTES_MAX (16ull << 30)
#else
#define MAP_BYTES_MAX UINT64_MAX
#endif
/* A full map ends the node, so those who refuse sends before need time: what is in flight
 * when they say so still comes. A smaller map is a bound for them alone. */
#define MAP_BYTES_LEAST   (128ull << 20)
#define STRANGE_TREES     64u /* of later versions: room to look at them */
#define MAIN_DBI          1u  /* LMDB's list of the named tables */
#define SMALL_FILE_BYTES  (4ull << 20)
#define ENV_FLAGS         (MDB_NOSYNC | MDB_NOTLS | MDB_NORDAHEAD)

struct store_view {
    struct store *store;
    MDB_txn *txn;
    MDB_dbi dbi[STORE_TABLES]; /* 0: a run that did not exist yet */
    struct store_view *prev;   /* In store->views. NULL for the brief view of a preload. */
    struct store_view *next;
};

struct view_cursor {
    MDB_cursor *cursor;
    struct walk_ahead ahead;
};

struct store_pin {
    struct store *store;
    MDB_txn *txn;
    uint64_t free_pages;
    uint8_t roots[ROOTS_BYTES];
    uint64_t file_bytes;
};

static const char *const tree_names[STORE_TREES] = {
#define X(upper, lower, bytes, by_queue) [TREE_##upper] = #lower,
    STORE_TREE_MAP(X)
#undef X
};

static const uint32_t sentinel_bytes[STORE_TREES] = {
#define X(upper, lower, bytes, by_queue) [TREE_##upper] = (bytes),
    STORE_TREE_MAP(X)
#undef X
};

const char *store_tree_name(enum store_tree tree)
{
    CHECK((unsigned)tree < STORE_TREES);
    return tree_names[tree];
}

static int status_from_lmdb(int rc)
{
    switch (rc) {
    case 0:
        return HF_OK;
    case MDB_MAP_FULL:
    case ENOSPC:
    case EDQUOT:
        return HF_E_NO_SPACE;
    case ENOMEM:
        return HF_E_MEMORY_LOW;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_NOTFOUND:
        return HF_E_CORRUPT;
    case MDB_VERSION_MISMATCH:
        return HF_E_VERSION_UNSUPPORTED;
    default:
        return HF_E_IO;
    }
}

static MDB_val val_of(struct slice s)
{
    MDB_val v = {.mv_size = s.len, .mv_data = (void *)(uintptr_t)s.data};
    return v;
}

static struct slice slice_of_val(const MDB_val *v)
{
    return slice_of(v->mv_data, v->mv_size);
}

/* ---- open and close ---- */

#define TABLE_NAME_BYTES 24u

/* A run has the name of its tree and a number: "due.0". */
static const char *table_name(unsigned table, char name[TABLE_NAME_BYTES])
{
    if (table < STORE_TREES) {
        return tree_names[table];
    }
    (void)snprintf(name, TABLE_NAME_BYTES, "%s.%u", tree_names[table_tree(table)],
                   (table - STORE_TREES) % RUNS_MAX);
    return name;
}

static bool is_known(const MDB_val *name)
{
    for (unsigned table = 0; table < STORE_TABLES; table++) {
        char room[TABLE_NAME_BYTES];
        const char *known = table_name(table, room);

        if (strlen(known) == name->mv_size &&
            memcmp(known, name->mv_data, name->mv_size) == 0) {
            return true;
        }
    }
    return false;
}

/* A later version made this tree and never used it. */
static bool is_unused(MDB_txn *txn, const MDB_val *name)
{
    char text[STORE_KEY_MAX + 1] = {0};
    MDB_stat st;
    MDB_dbi dbi;

    if (name->mv_size > STORE_KEY_MAX) {
        return false;
    }
    memcpy(text, name->mv_data, name->mv_size);
    return mdb_dbi_open(txn, text, 0, &dbi) == 0 && mdb_stat(txn, dbi, &st) == 0 &&
           st.ms_entries <= 1;
}

/* Are the trees there that every version has? */
static bool is_whole(MDB_txn *txn)
{
    MDB_dbi dbi;
    int i = 0;

    while (i < STORE_TREES_FIRST && mdb_dbi_open(txn, tree_names[i], 0, &dbi) == 0) {
        i++;
    }
    return i == STORE_TREES_FIRST;
}

/* MDB_VERSION_MISMATCH: there are records in a tree that this version does not know.
 * Strange names in a state that is not whole are damage. */
static int look_for_strangers(MDB_env *env)
{
    MDB_txn *txn;
    MDB_cursor *c;
    MDB_dbi names;
    MDB_val name;
    MDB_val ignored;
    int rc = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);

    if (rc != 0) {
        return rc;
    }
    rc = mdb_dbi_open(txn, NULL, 0, &names);
    if (rc == 0) {
        rc = mdb_cursor_open(txn, names, &c);
    }
    if (rc == 0) {
        do {
            rc = mdb_cursor_get(c, &name, &ignored, MDB_NEXT);
        } while (rc == 0 && (is_known(&name) || is_unused(txn, &name)));
        mdb_cursor_close(c);
        rc = rc == MDB_NOTFOUND ? 0
             : rc != 0          ? rc
             : is_whole(txn)    ? MDB_VERSION_MISMATCH
                                : MDB_CORRUPTED;
    }
    mdb_txn_abort(txn); /* it also forgets the trees that were opened here */
    return rc;
}

/* LMDB's own order, so other programs need not know of it; but short keys compare faster. */
static int compare_keys(const MDB_val *a, const MDB_val *b)
{
    return key_order(slice_of_val(a), slice_of_val(b));
}

/* A tree begins with its sentinel. */
static int make_tree(MDB_txn *txn, unsigned table, MDB_dbi *dbi)
{
    static const uint8_t zero[STORE_KEY_MAX];
    MDB_val key = {sentinel_bytes[table_tree(table)], (void *)(uintptr_t)zero};
    MDB_val value = {1, (void *)(uintptr_t)zero};
    char name[TABLE_NAME_BYTES];
    int rc = mdb_dbi_open(txn, table_name(table, name), MDB_CREATE, dbi);

    return rc == 0 ? mdb_put(txn, *dbi, &key, &value, 0) : rc;
}

/* The runs of a tree are created in the order of their numbers, and never removed. */
static int make_runs_up_to(struct store *s, unsigned last)
{
    int rc = 0;

    for (unsigned table = run_table(table_tree(last), 0); table <= last && rc == 0;
         table++) {
        if (s->dbi[table] == 0) {
            rc = make_tree(s->txn, table, &s->dbi[table]);
            rc = rc == 0 ? mdb_set_compare(s->txn, s->dbi[table], compare_keys) : rc;
        }
    }
    return rc;
}

static int open_runs(struct store *s, MDB_txn *txn, enum store_tree tree)
{
    int rc = 0;

    for (unsigned run = 0; run < RUNS_MAX && rc == 0; run++) {
        const unsigned table = run_table(tree, run);
        char name[TABLE_NAME_BYTES];
        MDB_stat st;
        MDB_dbi dbi;

        rc = mdb_dbi_open(txn, table_name(table, name), 0, &dbi);
        if (rc == MDB_NOTFOUND) {
            return 0;
        }
        rc = rc == 0 ? mdb_set_compare(txn, dbi, compare_keys) : rc;
        rc = rc == 0 ? mdb_stat(txn, dbi, &st) : rc;
        if (rc == 0) {
            s->dbi[table] = dbi;
            store_runs(s, tree)->used |= (uint64_t)(st.ms_entries > 1) << run;
        }
    }
    return rc;
}

/* Open all trees, or make them. One that an older release did not have yet stays 0:
 * add_missing. */
static int open_trees(struct store *s, bool create)
{
    MDB_txn *txn;
    int rc = create ? 0 : look_for_strangers(s->env);

    if (rc == 0) {
        /* Handles live only when the transaction that opened them is committed. */
        rc = mdb_txn_begin(s->env, NULL, create ? 0 : MDB_RDONLY, &txn);
    }
    if (rc != 0) {
        return rc;
    }
    for (int i = 0; i < STORE_TREES && rc == 0; i++) {
        rc = create ? make_tree(txn, (unsigned)i, &s->dbi[i])
                    : mdb_dbi_open(txn, tree_names[i], 0, &s->dbi[i]);
        if (rc == MDB_NOTFOUND && i >= STORE_TREES_FIRST) {
            s->dbi[i] = 0;
            rc = 0;
        } else if (rc == 0) {
            rc = mdb_set_compare(txn, s->dbi[i], compare_keys);
        }
    }
    for (unsigned i = 0; i < RUN_TREES && rc == 0 && !create; i++) {
        rc = open_runs(s, txn, run_trees[i]);
    }
    if (rc != 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    return mdb_txn_commit(txn);
}

/* The state that was found is pinned: a crash comes back to it, and the next start makes
 * the trees again. */
static int add_missing(struct store *s)
{
    MDB_txn *txn = NULL;
    int rc = 0;

    for (int i = STORE_TREES_FIRST; i < STORE_TREES && rc == 0; i++) {
        if (s->dbi[i] != 0) {
            continue;
        }
        if (txn == NULL) {
            rc = mdb_txn_begin(s->env, NULL, 0, &txn);
        }
        if (rc == 0) {
            rc = make_tree(txn, (unsigned)i, &s->dbi[i]);
            s->writes_total++;
        }
    }
    if (txn == NULL) {
        return status_from_lmdb(rc);
    }
    if (rc != 0) {
        mdb_txn_abort(txn);
        return status_from_lmdb(rc);
    }
    return status_from_lmdb(mdb_txn_commit(txn));
}

/* A small map has a margin, so that commands which are already logged can be applied. */
static int env_set_map(struct store *s)
{
    return mdb_env_set_mapsize(s->env, s->map_bytes > MAP_BYTES_LEAST ? s->map_bytes
                                                                      : MAP_BYTES_LEAST);
}

static int env_begin(struct store *s)
{
    int rc = mdb_env_create(&s->env);

    if (rc != 0) {
        s->env = NULL;
        return rc;
    }
    rc = env_set_map(s);
    if (rc == 0) {
        rc = mdb_env_set_maxdbs(s->env, STORE_TABLES + STRANGE_TREES);
    }
    if (rc == 0) {
        rc = mdb_env_set_maxreaders(s->env, 64);
    }
    return rc == 0 ? mdb_env_open(s->env, s->dir, ENV_FLAGS, 0600) : rc;
}

/* The map is address space, and there may be less of it: under `ulimit -v`, or on kernels
 * with 39 bits. Then a quarter of it, and so on. Each time something is left for a second
 * store: a state that is received. */
static int env_begin_smaller(struct store *s)
{
    int rc = env_begin(s);

    while (rc == ENOMEM && s->map_bytes > MAP_BYTES_LEAST) {
        mdb_env_close(s->env);
        s->map_bytes /= 4;
        rc = env_begin(s);
    }
    return rc;
}

/* The file of LMDB's locks. Its owner alone opens the state: the data directory has a lock.
 * But somebody may look at it with LMDB's own tools, and while they do, LMDB believes what
 * stands in this file of the latest transaction, which is of before the roots were written
 * back; so it may begin with the wrong one of them. */
static void remove_locks(const char *dir)
{
    char path[STORE_PATH_BYTES + 16];

    (void)snprintf(path, sizeof path, "%s/lock.mdb", dir);
    (void)unlink(path); /* mostly there is none; what cannot be removed cannot be opened */
}

static int env_open(const char *dir, uint64_t map_bytes, bool create,
                    struct store **out)
{
    struct store *s = calloc(1, sizeof *s);
    MDB_stat st;
    int rc;

    if (s == NULL) {
        return HF_E_MEMORY_LOW;
    }
    if (strlen(dir) >= sizeof s->dir) {
        free(s);
        return HF_E_INVALID_ARGUMENT;
    }
    memcpy(s->dir, dir, strlen(dir) + 1);
    s->map_bytes = map_bytes != 0 ? map_bytes : DEFAULT_MAP_BYTES;
    s->map_bytes = s->map_bytes < MAP_BYTES_MAX ? s->map_bytes : MAP_BYTES_MAX;

    remove_locks(dir);
    rc = env_begin_smaller(s);
    if (s->env == NULL) {
        goto fail_store;
    }
    if (rc == 0) {
        rc = mdb_env_stat(s->env, &st);
    }
    if (rc != 0) {
        goto fail_env;
    }
    if (st.ms_psize != STORE_PAGE) {
        mdb_env_close(s->env);
        free(s);
        return HF_E_UNSUPPORTED;
    }

    rc = open_trees(s, create);
    if (rc != 0) {
        goto fail_env;
    }
    *out = s;
    return HF_OK;

fail_env:
    mdb_env_close(s->env);
fail_store:
    free(s);
    return status_from_lmdb(rc);
}

static void explain(char *why, size_t size, const char *dir, int rc,
                    const char *fallback)
{
    const char *text = fallback;
    long page = sysconf(_SC_PAGESIZE);
    char other[160];

    switch (rc) {
    case HF_E_NO_SPACE:
        text = "the disk is full: free space and restart the node";
        break;
    case HF_E_MEMORY_LOW:
        text = "out of memory or address space: free some memory, or raise the limit "
               "(ulimit -v)";
        break;
    case HF_E_UNSUPPORTED:
        (void)snprintf(other, sizeof other,
                       "the memory pages of this kernel have %ld bytes, and Holdfast "
                       "needs 4,096: use a kernel with that page size",
                       page);
        text = page != (long)STORE_PAGE
                   ? other
                   : "the pages of the file are not 4,096 bytes: it was created on "
                     "another kind of machine; remove the data directory; the node "
                     "will resync from the others";
        break;
    case HF_E_CORRUPT:
        text =
            "the file is damaged: remove the data directory; the node will resync "
            "from the others";
        break;
    case HF_E_VERSION_UNSUPPORTED:
        text = LATER_VERSION;
        break;
    default:
        break;
    }
    (void)snprintf(why, size, "state in %s: %s", dir, text);
}

int store_create(const char *dir, uint64_t map_bytes, struct store **out, char *why,
                 size_t size)
{
    int rc = env_open(dir, map_bytes, true, out);

    if (rc != HF_OK) {
        explain(why, size, dir, rc, "cannot be created: check owner and permissions");
    }
    return rc;
}

int store_open(const char *dir, uint64_t map_bytes, struct store **out, uint64_t *index,
               uint64_t *term, char *why, size_t size)
{
    uint8_t roots[ROOTS_BYTES];
    struct store *s;
    struct store_pin *pin;
    int rc;

    rc = roots_load(dir, roots, index, term);
    if (rc == HF_E_MESSAGE_NOT_FOUND) {
        (void)snprintf(
            why, size,
            "state in %s: there is no checkpoint record, so it is incomplete: remove "
            "the data directory; the node will resync from the others",
            dir);
        return HF_E_CORRUPT;
    }
    if (rc != HF_OK) {
        explain(why, size, dir, rc, "the checkpoint record cannot be read");
        return rc;
    }
    rc = roots_restore(dir, roots);
    if (rc != HF_OK) {
        explain(why, size, dir, rc, "the roots cannot be written back");
        return rc;
    }
    rc = env_open(dir, map_bytes, false, &s);
    if (rc == HF_E_VERSION_UNSUPPORTED) {
        (void)roots_restore(dir, roots); /* every start writes them before it reads */
    }
    if (rc != HF_OK) {
        explain(why, size, dir, rc, "cannot be opened: check owner and permissions");
        return rc;
    }
    /* What was found is what a crash must come back to until the next checkpoint. */
    rc = store_pin(s, &pin);
    if (rc != HF_OK) {
        store_close(s);
        explain(why, size, dir, rc, "cannot be read");
        return rc;
    }
    store_pin_keep(s, pin);
    memcpy(s->found, roots, sizeof s->found);
    rc = add_missing(s);
    if (rc != HF_OK) {
        store_close(s);
        explain(why, size, dir, rc, "new trees cannot be created in it: check the "
                                    "disk");
        return rc;
    }
    *out = s;
    return HF_OK;
}

void store_close(struct store *s)
{
    if (s == NULL) {
        return;
    }
    preloads_detach(s);
    if (s->txn != NULL) {
        mdb_txn_abort(s->txn);
    }
    store_pin_drop(s->pin);
    mdb_env_close(s->env);
    if ((s->status == HF_E_VERSION_UNSUPPORTED || s->status == HF_E_UNSUPPORTED) &&
        s->writes_total == 0) {
        (void)roots_restore(s->dir, s->found); /* see store_open */
    }
    for (int i = 0; i < STORE_TREES; i++) {
        young_done(&s->trees[i].young);
        prefixes_done(&s->trees[i].prefixes);
    }
    undo_done(&s->undo);
    free(s);
}

int store_status(const struct store *s)
{
    return s->status;
}

void store_fail(struct store *s, int status)
{
    CHECK(status < 0);
    if (s->status == HF_OK) {
        s->status = status;
        if (s->failed != NULL) {
            s->failed(s->failed_ctx, status);
        }
    }
}

void store_expect(struct store *s, bool holds)
{
    if (!holds) {
        store_fail(s, HF_E_CORRUPT);
    }
}

void store_watch(struct store *s, void (*failed)(void *ctx, int status), void *ctx)
{
    s->failed = failed;
    s->failed_ctx = ctx;
}

static void fail_lmdb(struct store *s, int rc)
{
    store_fail(s, status_from_lmdb(rc));
}

/* ---- the write transaction ---- */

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

/* Some keys are numbers that clients draw, or say that they did. */
static bool is_sentinel(unsigned table, struct slice key, struct slice value)
{
    return value.len == 1 && key.len == sentinel_bytes[table_tree(table)] &&
           bytes_are_zero(key.data, key.len);
}

struct undo *store_undo(struct store *s)
{
    return &s->undo;
}

static bool cursor_ready(struct store *s, unsigned table)
{
    if (!ready(s)) {
        return false;
    }
    if (s->cursor[table] == NULL) {
        int rc = s->dbi[table] == 0 ? make_runs_up_to(s, table) : 0;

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

    if (!cursor_ready(s, table)) {
        return NULL;
    }
    rc = mdb_cursor_put(s->cursor[table], &k, &v, flags);
    if (rc != 0) {
        fail_lmdb(s, rc == MDB_KEYEXIST ? MDB_CORRUPTED : rc);
        return NULL;
    }
    count_write(s, young_room(key.len + len));
    return v.mv_data;
}

static bool cursor_go(struct store *s, unsigned table, MDB_val *k,
                      MDB_cursor_op op, struct slice *key, struct slice *value)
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

bool filed_seek(struct store *s, unsigned table, struct slice from,
                struct slice *key, struct slice *value)
{
    MDB_val k = val_of(from);

    s->filed_seeks_total++;
    return cursor_ready(s, table) && cursor_go(s, table, &k, MDB_SET_RANGE, key, value) &&
           (!is_sentinel(table, *key, *value) ||
            cursor_go(s, table, &k, MDB_NEXT, key, value));
}

bool filed_next(struct store *s, unsigned table, struct slice *key,
                struct slice *value)
{
    MDB_val k;

    CHECK(s->cursor[table] != NULL);
    return s->status == HF_OK && cursor_go(s, table, &k, MDB_NEXT, key, value);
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

static uint64_t file_pages(const struct store *s)
{
    MDB_envinfo info;

    (void)mdb_env_info(s->env, &info); /* fails only for a NULL environment */
    return (uint64_t)info.me_last_pgno + 1;
}

/* Walk the free list as of a read transaction: one record per transaction that freed
 * pages, the first word of each its number of pages. Pages freed at or after `oldest`
 * are held back by the pinned view. */
static int count_free(MDB_txn *txn, uint64_t oldest, uint64_t *all, uint64_t *usable)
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

static void recount_free(struct store *s)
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
    (void)count_free(txn, oldest, &s->free_pages,
                     &s->usable_pages); /* else the old count stays */
    mdb_txn_abort(txn);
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
    memset(s->cursor, 0, sizeof s->cursor);
    s->txn_writes = s->txn_bytes = 0;
    if (rc != 0) {
        fail_lmdb(s, rc);
        return s->status;
    }
    recount_free(s);
    return HF_OK;
}

int store_evict(struct store *s)
{
    mdb_filehandle_t fd;
    int rc;

    CHECK(s->pin == NULL);
    if (store_commit(s) != HF_OK) {
        return s->status;
    }
    /* Mapped pages cannot be dropped, and this maps the file anew. */
    rc = env_set_map(s);
    if (rc == 0) {
        rc = mdb_env_get_fd(s->env, &fd);
    }
    if (rc == 0) {
        rc = page_cache_drop_written(fd);
    }
    if (rc != 0) {
        fail_lmdb(s, rc);
    }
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
    return s->writes_total;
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

/* A read transaction does not know a run that the open write transaction has created. */
static bool is_committed(const struct store *s, MDB_txn *txn, unsigned table)
{
    unsigned flags;

    return table < STORE_TREES ||
           (s->dbi[table] != 0 && mdb_dbi_flags(txn, s->dbi[table], &flags) == 0);
}

/* Of all tables, as last committed. A run that does not exist counts as one with a sentinel. */
static int stat_trees(const struct store *s, MDB_stat out[STORE_TABLES])
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn);

    if (rc != 0) {
        return status_from_lmdb(rc);
    }
    for (unsigned i = 0; i < STORE_TABLES && rc == 0; i++) {
        out[i] = (MDB_stat){.ms_entries = 1};
        rc = is_committed(s, txn, i) ? mdb_stat(txn, s->dbi[i], &out[i]) : 0;
    }
    mdb_txn_abort(txn);
    return status_from_lmdb(rc);
}

uint64_t store_live_bytes(const struct store *s)
{
    MDB_stat trees[STORE_TABLES];
    uint64_t pages = 0;

    if (store_file_bytes(s) < SMALL_FILE_BYTES || stat_trees(s, trees) != HF_OK) {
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

/* ---- views ---- */

int filed_page_view_open(struct store *s, struct store_view **out)
{
    struct store_view *v = calloc(1, sizeof *v);
    int rc;

    if (v == NULL) {
        return HF_E_MEMORY_LOW;
    }
    v->store = s;
    rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &v->txn);
    if (rc != 0) {
        free(v);
        return status_from_lmdb(rc);
    }
    *out = v;
    return HF_OK;
}

int store_view_open(struct store *s, struct store_view **out)
{
    int rc = filed_page_view_open(s, out);

    for (unsigned table = 0; rc == HF_OK && table < STORE_TABLES; table++) {
        (*out)->dbi[table] = is_committed(s, (*out)->txn, table) ? s->dbi[table] : 0;
    }
    if (rc == HF_OK) {
        DL_APPEND(s->views, *out);
    }
    return rc;
}

bool filed_page_tree(struct store_view *v, unsigned table, struct page_tree *out)
{
    char room[TABLE_NAME_BYTES];
    MDB_val name = val_of(slice_text(table_name(table, room)));
    MDB_val record;
    mdb_filehandle_t fd;

    return MDB_VERSION_MAJOR == 0 && mdb_env_get_fd(mdb_txn_env(v->txn), &fd) == 0 &&
           mdb_get(v->txn, MAIN_DBI, &name, &record) == 0 &&
           page_tree_open(out, fd, slice_of_val(&record));
}

void store_view_close(struct store_view *v)
{
    if (v == NULL) {
        return;
    }
    mdb_txn_abort(v->txn);
    if (v->prev != NULL) {
        DL_DELETE(v->store->views, v);
        recount_free(v->store); /* No commit may follow. */
    }
    free(v);
}

static int count_record(void *count, struct slice key, struct slice value)
{
    (void)key;
    (void)value;
    ++*(uint64_t *)count;
    return HF_OK;
}

int store_view_count(struct store_view *v, enum store_tree tree, uint64_t *count)
{
    MDB_stat st;
    int rc;

    if (run_tree_index(tree) < RUN_TREES && v->dbi[run_table(tree, 0)] != 0) {
        *count = 0;
        return store_view_each(v, tree, count_record, count);
    }
    rc = mdb_stat(v->txn, v->dbi[tree], &st);
    *count = rc == 0 && st.ms_entries > 0 ? st.ms_entries - 1 : 0;
    return status_from_lmdb(rc);
}

bool store_view_has(struct store_view *v, enum store_tree tree)
{
    MDB_stat st;
    int rc = mdb_stat(v->txn, v->dbi[tree], &st);

    /* A failure is met by whoever reads the tree. */
    return rc != 0 || st.ms_entries > 1 || (int)tree < STORE_TREES_FIRST;
}

static int view_cursor_step(struct view_cursor *c, MDB_val *key, MDB_val *value)
{
    walk_ahead_step(&c->ahead);
    return mdb_cursor_get(c->cursor, key, value, MDB_NEXT);
}

/* On the sentinel. *out must be closed after a failure too. */
static int view_cursor_open(struct store_view *v, unsigned table, struct view_cursor **out)
{
    struct view_cursor *c = *out = calloc(1, sizeof *c);
    struct page_tree pages;
    MDB_val key;
    MDB_val value;
    int rc = c != NULL ? mdb_cursor_open(v->txn, v->dbi[table], &c->cursor) : ENOMEM;

    if (rc == 0 && filed_page_tree(v, table, &pages)) {
        /* All runs of a tree are read side by side. */
        walk_ahead_begin(&c->ahead, &pages,
                         table < STORE_TREES ? WALK_PIECE_PAGES : WALK_PIECE_PAGES / 16);
    }
    return rc == 0 ? view_cursor_step(c, &key, &value) : rc;
}

int filed_view_next(struct store_view *v, unsigned table, struct view_cursor **cursor,
                    struct slice *key, struct slice *value)
{
    MDB_val k;
    MDB_val found;
    int rc = v->dbi[table] != 0 ? 0 : MDB_NOTFOUND;

    if (rc == 0 && *cursor == NULL) {
        rc = view_cursor_open(v, table, cursor);
    }
    if (rc == 0) {
        rc = view_cursor_step(*cursor, &k, &found);
    }
    if (rc == 0) {
        *key = slice_of_val(&k);
        *value = slice_of_val(&found);
    }
    return rc == MDB_NOTFOUND ? HF_E_MESSAGE_NOT_FOUND : status_from_lmdb(rc);
}

void filed_view_cursor_close(struct view_cursor *cursor)
{
    if (cursor != NULL) {
        walk_ahead_end(&cursor->ahead);
        mdb_cursor_close(cursor->cursor); /* accepts NULL */
        free(cursor);
    }
}

int filed_view_each(struct store_view *v, unsigned table,
                    int (*each)(void *ctx, struct slice key, struct slice value),
                    void *ctx)
{
    struct view_cursor *cursor = NULL;
    struct slice key;
    struct slice value;
    int status = HF_OK;
    int rc = HF_OK;

    while (status == HF_OK &&
           (rc = filed_view_next(v, table, &cursor, &key, &value)) == HF_OK) {
        status = each(ctx, key, value);
    }
    filed_view_cursor_close(cursor);
    return rc == HF_OK || rc == HF_E_MESSAGE_NOT_FOUND ? status : rc;
}

int filed_view_get(struct store_view *v, unsigned table, struct slice key,
                   struct slice *value)
{
    MDB_val k = val_of(key);
    MDB_val found;
    int rc =
        v->dbi[table] != 0 ? mdb_get(v->txn, v->dbi[table], &k, &found) : MDB_NOTFOUND;

    if (rc == 0) {
        *value = slice_of_val(&found);
    }
    return rc == MDB_NOTFOUND ? HF_E_MESSAGE_NOT_FOUND : status_from_lmdb(rc);
}

/* ---- another file ---- */

static int compare_counts(const struct store *a, const struct store *b)
{
    MDB_stat of_a[STORE_TABLES];
    MDB_stat of_b[STORE_TABLES];
    int rc = stat_trees(a, of_a);

    if (rc == HF_OK) {
        rc = stat_trees(b, of_b);
    }
    for (unsigned i = 0; i < STORE_TABLES && rc == HF_OK; i++) {
        rc = of_a[i].ms_entries == of_b[i].ms_entries ? HF_OK : HF_E_CORRUPT;
    }
    return rc;
}

static void swap_bytes(void *a, void *b, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        uint8_t byte = ((uint8_t *)a)[i];

        ((uint8_t *)a)[i] = ((uint8_t *)b)[i];
        ((uint8_t *)b)[i] = byte;
    }
}

int filed_exchange(struct store *s, struct store *copy)
{
    MDB_env *former = s->env;
    int rc = compare_counts(s, copy);

    CHECK(s->txn == NULL);
    CHECK(copy->txn == NULL);
    if (rc != HF_OK) {
        return rc;
    }
    preloads_detach(s);
    /* The former file is not written any more, so its checkpoint needs no pin. */
    store_pin_drop(s->pin);
    s->pin = NULL;
    s->env = copy->env;
    copy->env = former;
    swap_bytes(s->dbi, copy->dbi, sizeof s->dbi);
    swap_bytes(s->dir, copy->dir, sizeof s->dir);
    s->map_bytes = copy->map_bytes;
    s->free_pages = s->usable_pages = 0;
    for (int i = 0; i < STORE_TREES; i++) {
        memset(&s->trees[i].ahead, 0, sizeof s->trees[i].ahead);
    }
    return HF_OK;
}

/* ---- checkpoints ---- */

int store_pin(struct store *s, struct store_pin **out)
{
    struct store_pin *p;
    mdb_filehandle_t fd;
    int rc;

    CHECK(s->txn == NULL);
    CHECK(s->young_bytes == 0);
    p = calloc(1, sizeof *p);
    if (p == NULL) {
        return HF_E_MEMORY_LOW;
    }
    p->store = s;
    rc = mdb_txn_begin(s->env, NULL, MDB_RDONLY, &p->txn);
    if (rc != 0) {
        free(p);
        return status_from_lmdb(rc);
    }
    rc = mdb_env_get_fd(s->env, &fd);
    if (rc != 0) {
        store_pin_drop(p);
        return status_from_lmdb(rc);
    }
    rc = roots_read(fd, p->roots, &p->file_bytes);
    if (rc != HF_OK) {
        store_pin_drop(p);
        return rc;
    }
    *out = s->newest_pin = p;
    return HF_OK;
}

int store_write_out(const struct store_pin *p, const atomic_bool *hurry)
{
    char path[STORE_PATH_BYTES + sizeof "/data.mdb"];

    (void)snprintf(path, sizeof path, "%s/data.mdb", p->store->dir);
    return status_from_lmdb(writeout(path, hurry));
}

int store_checkpoint(struct store_pin *p, uint64_t index, uint64_t term)
{
    uint64_t usable;
    int rc = PLANTED(state_not_synced) ? 0 : mdb_env_sync(p->store->env, 1);

    if (rc != 0) {
        return status_from_lmdb(rc);
    }
    rc = count_free(p->txn, 0, &p->free_pages, &usable);
    if (rc != 0) {
        return status_from_lmdb(rc);
    }
    return roots_save(p->store->dir, p->roots, p->file_bytes, index, term);
}

void store_pin_keep(struct store *s, struct store_pin *p)
{
    int dead;

    CHECK(p->store == s);
    store_pin_drop(s->pin);
    s->pin = p;
    s->freed.len = 0; /* their pages may now be reused */
    /* A tool of LMDB's that was killed while it read would hold back every page that is
     * freed from then on. */
    (void)mdb_reader_check(s->env, &dead);
    if (p->free_pages != 0) {
        s->free_pages = p->free_pages;
    }
    recount_free(s); /* the former pin held pages back, and no commit may follow */
}

void store_pin_drop(struct store_pin *p)
{
    if (p != NULL) {
        if (p->store->newest_pin == p) {
            p->store->newest_pin = NULL;
        }
        mdb_txn_abort(p->txn);
        free(p);
    }
}
