/* history_walk.h: visit the messages of a topic's history from the newest to the oldest.
 *
 * The store's cursors move only forwards. So the walk reads a window of ids at a time, and hands them out
 * in reverse. All queues draw their ids from one counter, so the width of the window adapts to how dense
 * those of the history are. In a history, the order of the ids is also that of the times.
 *
 * A walk with terms skips the blocks whose filters (history_filter.h) do not have them.
 *
 * The walk keeps no cursor of the store, so anything may be read between two calls. */
#ifndef HF_RAFTLOG_HISTORY_WALK_H
#define HF_RAFTLOG_HISTORY_WALK_H

#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/routing/history_filter.h"

#define HISTORY_WALK_WINDOW 64U
/* A walk tests this many filters, and then pauses. */
#define HISTORY_WALK_FILTERS (16U * (uint32_t)STEP(PEEK_SKIPPED))

enum history_step { HISTORY_MESSAGE, HISTORY_PAUSED, HISTORY_ENDED };

struct history_walk {
    struct machine *m;
    const struct queue *history;
    /* The ids from `low` up to, but not including, `high` have not been read yet. */
    uint64_t low;
    uint64_t high;
    uint64_t width; /* Of the next window. */
    uint64_t ids[HISTORY_WALK_WINDOW];
    uint32_t count;
    /* The ids from here up are visited. Below it, the filters are asked again. */
    uint64_t floor;
    struct history_terms terms;
    uint32_t filters_left; /* 0 in a walk without terms. */
};

/* Prepare to visit the messages that were routed at or after `from_ms` and before `to_ms`, and whose ids
 * are less than `below`. */
void history_walk_open(struct history_walk *w, struct machine *m,
                       const struct queue *history, int64_t from_ms, int64_t to_ms,
                       uint64_t below);
/* Call this before the first step, if only messages with these terms are wanted. */
void history_walk_skip_by(struct history_walk *w, struct history_terms terms);
/* A message may have been purged or recalled. After a pause, a new walk can go on below `high`. */
enum history_step history_walk_next(struct history_walk *w, uint64_t *id);

#endif
