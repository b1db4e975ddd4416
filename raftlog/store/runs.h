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
#include "raftlog/store/scatter.h"

#define RUNS_MAX    56U /* The most runs that one tree can have. */
#define RUNS_MERGED 8U
#define RUN_TIERS   8U
#define COUNT_BYTES 8U
/* Where a run's number or bit is expected, this one stands for the tree's base. */
#define RUN_BASE RUNS_MAX

/* A table is a named database of LMDB: first the base of each tree, then all runs. */
#define STORE_TABLES (FILE_TREES + RUN_TREES * RUNS_MAX)

static inline unsigned run_table(enum store_tree tree, unsigned run)
{
    return run == RUN_BASE ? tree : FILE_TREES + run_tree_index(tree) * RUNS_MAX + run;
}

static inline enum store_tree table_tree(unsigned table)
{
    return table < FILE_TREES ? (enum store_tree)table
                              : run_trees[(table - FILE_TREES) / RUNS_MAX];
}

static inline unsigned table_run(unsigned table)
{
    return table < FILE_TREES ? RUN_BASE : (table - FILE_TREES) % RUNS_MAX;
}

static inline uint64_t run_bit(unsigned run)
{
    return 1ULL << run;
}

/* The lowest run in a set of bits, which must not be empty. */
static inline unsigned first_run(uint64_t runs)
{
    return (unsigned)__builtin_ctzll(runs);
}

/* How long a job has put off its next step, because its pages are being read (lookahead.h). */
struct patience {
    uint32_t waits;
    uint32_t paused_trims;
};

/* The record on which the cursor of a run stands. */
struct run_head {
    struct slice key;
    struct slice value;
    unsigned run;
};

/* The heads of several runs in descending order, so that the lowest key is the last. */
struct run_heads {
    unsigned count;
    struct run_head items[RUNS_MAX + 1];
};

struct run_merge {
    /* One bit for each run that is being merged, or 0 if no merge is in progress. */
    uint64_t sources;
    /* The run that receives the records, or RUN_BASE. */
    unsigned target;
    struct key_copy next; /* The sources have no lower key. */
};

/* The runs of one tree. A zeroed struct has none. */
struct runs {
    uint64_t used; /* one bit for each run that has records */

    /* While `known`, the heads are each run's first record at or behind `from`. */
    bool known;
    struct key_copy from;
    struct run_heads heads;
    unsigned hit; /* the run in which runs_find last found a key */
    struct slice hit_key;

    /* New records go to the open run. None of its keys is greater than `last`. */
    unsigned open;
    struct key_copy last; /* Empty if no run is open. */
    struct run_merge merges[RUN_TIERS];
    uint64_t owed_moves; /* records that merges must still move to keep up */
    /* New records since the last runs_merge. */
    uint64_t new_records;
    uint64_t allowance; /* moves that the next step may make */
    struct patience patience;
};

/* ---- runs.c. A failure fails the store. Results are borrowed as those of filed_seek. ---- */

/* Returns the first record of any run at or after `from`, or NULL. With `behind`, a record at
 * `from` itself is skipped. */
const struct run_head *runs_seek(struct store *s, enum store_tree tree,
                                 struct slice from, bool behind);
/* The first record at or after `from` in the runs of `mask`. False if they have none. */
bool runs_seek_some(struct store *s, enum store_tree tree, uint64_t mask,
                    struct slice from, struct run_head *out);
/* Look a key up in the runs of `mask`. For a tree of counts, use runs_sum instead. */
bool runs_find(struct store *s, enum store_tree tree, uint64_t mask, struct slice key,
               struct slice *value);
/* Add the parts of a count to *sum. False: the runs have none. */
bool runs_sum(struct store *s, enum store_tree tree, struct slice key, uint64_t *sum);
/* The key that the last runs_find or runs_sum has found. */
struct slice runs_found_key(struct store *s, enum store_tree tree);
/* Delete what the last runs_find or runs_sum has found. The key must not be borrowed. */
void runs_drop(struct store *s, enum store_tree tree, struct slice key);

void run_heads_insert(struct run_heads *heads, const struct run_head *head);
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

/* Decides for the young records of one batch, in key order, whether they go to a run. */
struct run_choice {
    struct lookahead *pages;
    bool
        is_known; /* `to_run` holds for the keys before `leaf_end`, or for all if that is empty. */
    bool to_run;
    struct slice leaf_end;
    uint32_t sparse_leaves;
};

/* Whether new records of this tree may go to runs now. */
bool runs_are_open(struct store *s, enum store_tree tree);
/* Whether the young record at the table's position should go to a run instead of the base. */
bool runs_are_cheaper(struct store *s, enum store_tree tree, struct run_choice *choice);
/* Write a record to the open run, or to a new one. Returns false, with nothing written, if no run
 * is free. */
bool runs_put(struct store *s, enum store_tree tree, struct slice key,
              struct slice value);
/* Take at most one bounded step of a merge in each tree. */
void runs_merge(struct store *s);

#endif
