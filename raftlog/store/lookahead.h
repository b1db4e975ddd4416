/* lookahead.h: keep the store's own work from waiting for the disk.
 *
 * Merges, new filters and the removal of tombstones run on the event loop, but nobody waits for
 * them. So each step first names the leaves that it will read. If some are not in the page cache,
 * the kernel is asked for them, and the step is put off. Each job has only one such request under
 * way, which leaves the disk to the preloads of commands.
 *
 * Leaves are found in the last committed state. A wrong guess costs only time. */
#ifndef HF_RAFTLOG_LOOKAHEAD_H
#define HF_RAFTLOG_LOOKAHEAD_H

#include "raftlog/store/page_set.h"
#include "raftlog/store/runs.h"

/* Set `store` and `tree`, and zero the rest. */
struct lookahead {
    struct store *store;
    enum store_tree tree;
    struct store_view *view;
    uint64_t opened; /* One bit for each run whose element of `tables` is set. */
    struct page_tree tables[RUNS_MAX + 1];
    struct page_file file;
    struct page_set pages;
};

/* The pages of a run, or of RUN_BASE. NULL if they cannot be found. */
const struct page_tree *lookahead_table(struct lookahead *l, unsigned run);
/* Name the leaves of about `records` records from the key `from` on, in each of these runs. */
void lookahead_add(struct lookahead *l, uint64_t runs, struct slice from,
                   uint64_t records);
/* Name the leaf of one record of the base. Once that is cached, name the first page of its value. */
void lookahead_add_record(struct lookahead *l, struct slice key);
/* Request the named leaves that are not cached, and forget all. Returns true if none was missing. */
bool lookahead_request(struct lookahead *l);
void lookahead_done(struct lookahead *l);

/* Whether a job should put off its step. It does so only a bounded number of times, in case the
 * kernel ignores the advice. */
bool patience_waits(struct patience *p, bool is_cached);
/* Call this once in each trim. It is true for a few trims after a step was put off. */
bool patience_pauses(struct patience *p);

#endif
