/* store_inside.h: what filed.c (LMDB), records.c (reads and writes) and their neighbours share. */
#ifndef HF_RAFTLOG_STORE_INSIDE_H
#define HF_RAFTLOG_STORE_INSIDE_H

#include "raftlog/store/gaps.h"
#include "raftlog/store/key_copy.h"
#include "raftlog/store/key_order.h"
#include "raftlog/store/page_tree.h"
#include "raftlog/store/prefixes.h"
#include "raftlog/store/read_ahead.h"
#include "raftlog/store/roots.h"
#include "raftlog/store/runs.h"
#include "raftlog/store/store.h"
#include "raftlog/store/undo.h"
#include "raftlog/store/young.h"

#define STORE_PATH_BYTES 4096u

/* The last answer of LMDB for a tree: `key` is its first record at or behind `from`, and
 * its cursor stands there. That answers every seek between the two keys as well. */
struct filed_answer {
    bool known;
    bool found; /* false: LMDB has nothing at or behind `from` */
    struct slice key;
    struct slice value;
    struct key_copy from;
};

struct tree_records {
    struct young young;
    struct prefixes prefixes;
    struct filed_answer filed;
    struct gaps gaps;
    struct key_copy cursor; /* the key of store_seek and store_next; len 0: the end */
    struct key_copy next_filed; /* store_trim goes on from here */
    struct key_copy
        last_changed; /* a filed record of the open transaction; len 0: none */
    struct read_ahead ahead;
};

/* The keys of filed records that have changed, for compact.c: each as u8 table, u8 length, key.
 * `keys.failed` when they exceed CHANGED_KEYS_BYTES. */
#define CHANGED_KEYS_BYTES (64u << 20)

struct changed_keys {
    struct op_buffer keys;
    uint64_t count;
    uint64_t value_bytes;
};

/* How much may stay in memory: write_buffer.c. */
struct write_buffer {
    uint64_t size_bytes;    /* of store_set_buffer */
    bool draining;          /* from store_shed to the next store_commit */
    uint64_t limit_bytes;   /* while draining: it only falls */
    uint64_t added_bytes;   /* of young values, since the last store_trim */
    uint64_t spilled_bytes; /* that store_trim has filed since the last store_commit */
};

/* sizes.c */
struct page_counts {
    uint64_t file, limit, live, held;
    uint64_t of_table[STORE_TABLES]; /* 0: to be counted. */
    uint64_t last_id,
        oldest_id; /* The last transaction, and the oldest that is still read. */
    bool view_is_oldest;
};

/* holes.c: it goes on in the last record of the free list before `below_id`; 0: from the start. */
struct hole_pass {
    uint64_t below_id;
    size_t done;
};

/* repack.c: the filed messages that were deleted since the last pass began. */
struct removed_keys {
    bool
        complete; /* False before the first pass, because an earlier process may have deleted any. */
    uint64_t bytes;
    struct key_copy first, last;
};

struct store {
    struct MDB_env *env;
    struct MDB_txn *txn;                     /* the open write transaction, or NULL */
    unsigned dbi[STORE_TABLES];              /* 0: a run that was never written */
    struct MDB_cursor *cursor[STORE_TABLES]; /* of txn; opened when needed */
    int status;
    void (*failed)(void *ctx, int status); /* may be NULL */
    void *failed_ctx;
    const char *failure_file;
    int failure_line;
    uint64_t map_bytes;
    struct store_work work;
    uint64_t filed_writes_total;
    uint64_t filed_seeks_total;
    uint64_t txn_writes;          /* records that txn has put or deleted */
    uint64_t txn_bytes;           /* of those that it has put */
    uint64_t young_bytes;         /* of all trees */
    struct store_pin *pin;        /* of the newest durable checkpoint */
    struct store_pin *newest_pin; /* Differs from `pin` during a checkpoint. */
    struct store_view *views;     /* All that store_view_open has opened. */
    struct changed_keys *changed; /* NULL unless a compaction runs */
    struct preload *preloads;     /* those that may still use the store */
    struct op_buffer freed; /* large values deleted since the last preload began */
    struct write_buffer buffer;
    struct page_counts pages;
    struct hole_pass holes;
    struct removed_keys removed;
    struct undo undo;
    struct tree_records trees[STORE_TREES];
    struct runs runs[RUN_TREES];
    uint32_t run_records;       /* of store_set_runs */
    uint8_t count[COUNT_BYTES]; /* the value that a tree of counts has last lent */
    uint8_t found[ROOTS_BYTES]; /* the roots of the file before it was opened */
    char dir[STORE_PATH_BYTES];
};

static inline struct runs *store_runs(struct store *s, enum store_tree tree)
{
    const unsigned index = run_tree_index(tree);

    CHECK(index < RUN_TREES);
    return &s->runs[index];
}

/* The records of one table alone (filed.c, runs.h), by its cursor in LMDB. A failure fails the
 * store. Keys and values are borrowed until the next write to that table, or the commit. */
bool filed_seek(struct store *s, unsigned table, struct slice from, struct slice *key,
                struct slice *value);
bool filed_next(struct store *s, unsigned table, struct slice *key,
                struct slice *value);
void filed_drop(struct store *s, unsigned table);
uint64_t filed_count(struct store *s, unsigned table);
/* Where in the map the last checkpoint has this record; NULL: it has none. */
void *filed_place(struct store *s, enum store_tree tree, struct slice key);
/* As store_put_space. It moves the cursor. */
uint8_t *filed_put(struct store *s, unsigned table, struct slice key, size_t len,
                   bool append);
int filed_commit(struct store *s);
/* HF_E_MESSAGE_NOT_FOUND; a failure does not fail the store. */
int filed_view_get(struct store_view *v, unsigned table, struct slice key,
                   struct slice *value);
/* As store_view_each, for one table. */
int filed_view_each(struct store_view *v, unsigned table,
                    int (*each)(void *ctx, struct slice key, struct slice value),
                    void *ctx);
struct view_cursor;
/* The next record of a table, or the first if *cursor is NULL. HF_E_MESSAGE_NOT_FOUND at the end.
 * Records are borrowed until the view closes. */
int filed_view_next(struct store_view *v, unsigned table, struct view_cursor **cursor,
                    struct slice *key, struct slice *value);
void filed_view_cursor_close(struct view_cursor *cursor); /* accepts NULL */
/* Any thread: a view that serves only filed_page_tree. */
int filed_page_view_open(struct store *s, struct store_view **out);
/* False if the table or its pages cannot be found. */
bool filed_page_tree(struct store_view *v, unsigned table, struct page_tree *out);
/* Exchange the files of two stores that have committed the same filed records. `s` is without a
 * checkpoint afterwards. HF_E_CORRUPT: a tree has other counts in them; nothing has changed. */
int filed_exchange(struct store *s, struct store *copy);

/* records.c: write a record to a table. A part of a count is added to what the table has. */
void records_file(struct store *s, unsigned table, struct slice key, struct slice value,
                  bool append);
/* records.c: tell a running compaction that a record of a table changes. */
void records_note_change(struct store *s, unsigned table, struct slice key,
                         size_t value_bytes);
/* records.c: move a few hundred young records of a tree to LMDB. */
void records_file_batch(struct store *s, enum store_tree tree);

void repack_note_removal(struct store *s, struct slice key, struct slice value);

/* preload.c: a large value is deleted, so the next preload may drop its pages from the cache. */
void preloads_note_freed(struct store *s, struct slice value);
/* preload.c: the lower of `id` and the oldest transaction that a preload may be reading. */
uint64_t preloads_oldest(const struct store *s, uint64_t id);
/* preload.c: wait for the preloads that are running. None uses the store afterwards. */
void preloads_detach(struct store *s);

/* False: one command has written so much that its further records go straight to LMDB. */
static inline bool write_buffer_has_room(const struct store *s)
{
    return s->young_bytes <= s->buffer.size_bytes + 4 * STORE_YOUNG_BYTES;
}

#endif
