/* runs.h: sorted runs, for trees whose new keys are scattered.
 *
 * LMDB writes a whole page for each page that a transaction changes. New records that are spread
 * over a large tree therefore cost a page each. Such records are appended to a run instead: a
 * further table of LMDB, which holds part of the tree in key order. The tree's own table is its
 * base. A reader merges the base and the runs, and a record is deleted where it is.
 *
 * To keep the runs few, RUNS_MERGED of similar size are merged into one, in small steps
 * (run_filing.c). Each step moves records within one transaction, so every committed state is
 * complete. Nothing describes the runs but their tables, and a restart forgets only its merges.
 *
 * R1: a key is in at most one place: the write buffer, the base or one run.
 * R2: in a tree of counts, a key may be in several places, and its count is the sum of these
 *     parts, modulo 2^64. That sum is never 0.
 * R3: a run holds only keys that runs_may_hold accepts.
 *
 * Runs belong to one node's file. Views, and so digests, backups and transfers, do not show them. */
#ifndef HF_RAFTLOG_RUNS_H
#define HF_RAFTLOG_RUNS_H

#include "proto/bytes.h"
#include "raftlog/store/key_copy.h"
#include "raftlog/store/store.h"

#define RUNS_MAX    56U /* The most runs that one tree can have. */
#define RUNS_MERGED 8U
#define RUN_TIERS   8U
#define RUN_TREES   3U
#define COUNT_BYTES 8U

/* A table is a named database of LMDB: first the base of each tree, then all runs. */
#define STORE_TABLES (STORE_TREES + RUN_TREES * RUNS_MAX)
_Static_assert(STORE_TABLES <= 256, "a changed key names its table in one byte");

static const enum store_tree run_trees[RUN_TREES] = {TREE_DUE, TREE_KEY, TREE_PLAN};

/* The position of a tree in run_trees; RUN_TREES if it never has runs. */
static inline unsigned run_tree_index(enum store_tree tree)
{
    return tree == run_trees[0]   ? 0
           : tree == run_trees[1] ? 1
           : tree == run_trees[2] ? 2
                                  : RUN_TREES;
}

static inline unsigned run_table(enum store_tree tree, unsigned run)
{
    return STORE_TREES + run_tree_index(tree) * RUNS_MAX + run;
}

static inline enum store_tree table_tree(unsigned table)
{
    return table < STORE_TREES ? (enum store_tree)table
                               : run_trees[(table - STORE_TREES) / RUNS_MAX];
}

static inline bool tree_has_counts(enum store_tree tree)
{
    return tree == TREE_PLAN;
}

/* The result depends only on the first RUNS_CLASS_BYTES of the key. Leases and the timers of
 * queue 0 stay out of the runs, so that a large schedule does not slow their lookups. */
#define RUNS_CLASS_BYTES 5U
static inline bool runs_may_hold(enum store_tree tree, struct slice key)
{
    return tree != TREE_DUE ||
           (key.len >= RUNS_CLASS_BYTES && bytes_get_u32(key.data) != 0 &&
            key.data[4] < 8 && (STORE_SCATTERED_LANES >> key.data[4] & 1U) != 0);
}

/* The record on which the cursor of a run stands. */
struct run_head {
    struct slice key;
    struct slice value;
    unsigned run;
};

/* The heads of several runs in descending order, so that the lowest key is the last. */
struct run_heads {
    unsigned count;
    struct run_head items[RUNS_MAX];
};

struct run_merge {
    /* One bit for each run that is being merged, or 0 if no merge is in progress. */
    uint64_t sources;
    /* The run that receives the records, or RUNS_MAX for the tree's base. */
    unsigned target;
};

/* The runs of one tree. A zeroed struct has none. */
struct runs {
    uint64_t used; /* one bit for each run that has records */

    /* While `known`, the heads are each run's first record at or behind `from`. */
    bool known;
    struct key_copy from;
    struct run_heads heads;
    unsigned hit; /* the run in which runs_find last found a key */

    /* New records go to the open run. None of its keys is greater than `last`. */
    unsigned open;
    struct key_copy last; /* Empty if no run is open. */
    struct run_merge merges[RUN_TIERS];
    uint64_t owed_moves; /* records that merges must still move to keep up */
    /* Records written by store_insert and store_add since the last runs_merge. */
    uint64_t new_records;
    uint64_t allowance; /* moves that the next step may make */
};

/* ---- runs.c. A failure fails the store. Results are borrowed as those of filed_seek. ---- */

/* Returns the first record of any run at or after `from`, or NULL. With `behind`, a record at
 * `from` itself is skipped. */
const struct run_head *runs_seek(struct store *s, enum store_tree tree,
                                 struct slice from, bool behind);
/* Look a key up in the runs. For a tree of counts, use runs_sum instead. */
bool runs_find(struct store *s, enum store_tree tree, struct slice key,
               struct slice *value);
/* Add the parts of a count to *sum. False: the runs have none. */
bool runs_sum(struct store *s, enum store_tree tree, struct slice key, uint64_t *sum);
/* Delete what the last runs_find or runs_sum has found. The key must not be borrowed. */
void runs_drop(struct store *s, enum store_tree tree, struct slice key);

/* Put the cursors of the runs in `mask` on their first records at or behind `from`. */
void run_heads_seek(struct store *s, enum store_tree tree, uint64_t mask,
                    struct slice from, struct run_heads *heads);
/* Delete the heads that have this key, which must not be borrowed, and advance their runs. */
void run_heads_drop(struct store *s, enum store_tree tree, struct slice key,
                    struct run_heads *heads);
/* The sum of the counts in those of the lowest heads that have this key. */
uint64_t run_heads_sum(struct store *s, const struct run_heads *heads,
                       struct slice key);
/* The value of one part of a count. */
uint64_t count_part(struct store *s, struct slice value);

/* ---- run_filing.c ---- */

/* Whether the next `most` young records, from the table's current position on, should go to a run
 * instead of the base. The position does not change. */
bool runs_are_cheaper(struct store *s, enum store_tree tree, uint32_t most);
/* Write a record to the open run, or to a new one. Returns false, with nothing written, if no run
 * is free. */
bool runs_put(struct store *s, enum store_tree tree, struct slice key,
              struct slice value);
/* Take at most one bounded step of a merge in each tree. */
void runs_merge(struct store *s);

#endif
