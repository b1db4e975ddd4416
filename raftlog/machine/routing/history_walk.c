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

bool history_walk_next(struct history_walk *w, uint64_t *id)
{
    while (w->count == 0) {
        if (w->high <= w->low) {
            return false;
        }
        read_window(w, w->low);
    }
    *id = w->ids[--w->count];
    return true;
}
