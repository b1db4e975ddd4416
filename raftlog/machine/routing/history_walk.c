/* history_walk.c: see history_walk.h. */
#include "raftlog/machine/routing/history_walk.h"

#include "raftlog/machine/acked.h"

#include <sys/param.h>

/* The id of the first message that was routed at or after this time, or an id above all others. */
static uint64_t first_id_since(struct machine *m, const struct queue *history,
                               int64_t since_ms)
{
    struct slot slot;
    int64_t routed_ms = 0;
    uint64_t id = 0;

    return acked_oldest(m, history, since_ms, 0, &routed_ms, &id, &slot) ? id
                                                                         : m->next_id;
}

void history_walk_open(struct history_walk *w, struct machine *m,
                       const struct queue *history, int64_t from_ms, int64_t to_ms,
                       uint64_t below)
{
    const uint64_t end = first_id_since(m, history, to_ms);

    *w = (struct history_walk){.m = m,
                               .history = history,
                               .low = first_id_since(m, history, from_ms),
                               .high = MIN(below, end),
                               .width = HISTORY_WALK_WINDOW};
}

void history_walk_skip_by(struct history_walk *w, struct history_terms terms)
{
    w->terms = terms;
    w->floor = w->high;
    w->filters_left = HISTORY_WALK_FILTERS;
}

/* Lower `high` past the blocks that cannot match, and `floor` to the start of what must be visited.
 * Returns false if the walk must pause. */
static bool skip_blocks(struct history_walk *w)
{
    struct history_filter f;
    bool more = history_filter_seek(w->m, w->history, w->high, &f);

    for (; more && w->high > w->low; more = history_filter_next(w->m, w->history, &f)) {
        if (f.last_id + 1 < w->high) { /* No filter covers the ids in between. */
            w->floor = f.last_id + 1;
            return true;
        }
        if (w->filters_left == 0) {
            return false;
        }
        w->filters_left--;
        if (history_filter_may_match(&f, &w->terms)) {
            w->floor = f.after_id + 1;
            return true;
        }
        w->high = MIN(w->high, f.after_id + 1);
    }
    w->floor = 0;
    return true;
}

/* Read the newest window of the ids from `low` on. It stays empty if it was too wide. */
static void read_window(struct history_walk *w, uint64_t low)
{
    const uint64_t width = MIN(w->width, w->high - low);

    if (!acked_list_ids(w->m, w->history, w->high - width, w->high, w->ids,
                        HISTORY_WALK_WINDOW, &w->count)) {
        w->count = 0;
        w->width = width / 2;
        return;
    }
    w->high -= width;
    if (w->count < HISTORY_WALK_WINDOW / 2 && width == w->width) {
        w->width *= 2;
    }
}

enum history_step history_walk_next(struct history_walk *w, uint64_t *id)
{
    while (w->count == 0) {
        if (w->high <= w->low) {
            return HISTORY_ENDED;
        }
        if (w->high > w->floor) {
            read_window(w, MAX(w->low, w->floor));
        } else if (!skip_blocks(w)) {
            return HISTORY_PAUSED;
        }
    }
    *id = w->ids[--w->count];
    return HISTORY_MESSAGE;
}
