/* history_walk.h: visit the messages of a topic's history from the newest to the oldest.
 *
 * The store's cursors move only forwards. So the walk reads a window of ids at a time, and hands them out
 * in reverse. All queues draw their ids from one counter, so the width of the window adapts to how dense
 * those of the history are. In a history, the order of the ids is also that of the times.
 *
 * The walk keeps no cursor of the store, so anything may be read between two calls. */
#ifndef HF_RAFTLOG_HISTORY_WALK_H
#define HF_RAFTLOG_HISTORY_WALK_H

#include "raftlog/machine/state.h"

#define HISTORY_WALK_WINDOW 64U

struct history_walk {
    struct machine *m;
    const struct queue *history;
    /* The ids from `low` up to, but not including, `high` have not been read yet. */
    uint64_t low;
    uint64_t high;
    uint64_t width; /* Of the next window. */
    uint64_t ids[HISTORY_WALK_WINDOW];
    uint32_t count;
};

/* Prepare to visit the messages that were routed at or after `from_ms` and before `to_ms`, and whose ids
 * are less than `below`. */
void history_walk_open(struct history_walk *w, struct machine *m,
                       const struct queue *history, int64_t from_ms, int64_t to_ms,
                       uint64_t below);
/* Returns false at the end. The message may have been purged or recalled. */
bool history_walk_next(struct history_walk *w, uint64_t *id);

#endif
