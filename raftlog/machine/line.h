/* line.h: the line of a queue: what can be handed out now, and whose turn it is.
 *
 * In it stand the READY messages without a group (`ready`) and the heads of open groups
 * (`head`); what waits behind a head does not. Order is priority, then position; with
 * fair=group the heads, and all messages without a group together, take turns; with
 * priority_aging the first of each priority is compared by what waiting has made of it.
 *
 * With a filter the line is the same one without those whose tag does not pass
 * (tags.h): what remains keeps its order, and nothing else is looked at.
 *
 * If the groups have no order, line_next gives their candidates as well as their heads
 * (lease/candidate.h). */
#ifndef HF_RAFTLOG_LINE_H
#define HF_RAFTLOG_LINE_H

#include "raftlog/machine/state.h"

/* One of the line. */
struct spot {
    bool found;
    bool is_head; /* of a group */
    uint32_t priority;
    int64_t at; /* its position; of a head with fair: its turn */
    uint64_t id;
    /* Only for a candidate, which counts as a head: the number of its group, and its position. */
    uint64_t group;
    int64_t position_ms;
    bool is_single; /* The next of its group may not follow it, because the line has candidates. */
};

struct line {
    struct machine *m;
    const struct queue *q;
    struct line_part *parts;
    uint32_t count;
    uint32_t rows;          /* priorities that are told apart: one, or all with aging */
    struct line_part *last; /* where the last one came from */
    uint64_t last_id;
    bool has_candidates;
    uint32_t moves; /* How many outdated candidates it has moved. */
    bool cut_short; /* The entry's allowance does not cover a further move. */
};

/* For one command: lives in its arena. The filter was checked. `whole`: every head passes it.
 * False: the store has failed. */
bool line_open(struct line *l, struct machine *m, const struct queue *q,
               struct slice filter, bool whole);

/* The first one. What the call before gave has been taken or removed meanwhile, and of
 * the rest nothing has changed but what line_moved was told. False: nobody is left, or
 * the line is cut short. */
bool line_next(struct line *l, struct spot *out);
/* The last one before `bound` by priority, place and id, or with NULL the last of all. The
 * line has no filter. False: there is none. It takes a few hundred seeks. */
bool line_before(struct line *l, const struct spot *bound, struct spot *out);
/* The first one after `bound` in the same order, or with NULL the first of all. */
bool line_after(struct machine *m, const struct queue *q, const struct spot *bound,
                struct spot *out);
/* Something of this group was taken or removed: it has another head, or none. */
void line_moved(struct line *l, struct slice group);
/* Remove a head that is left over from before a purge. If the line has a filter, it must be the
 * one that was given last. */
void line_drop(struct line *l, const struct spot *head);

/* The name of the group that a head stands for; false: it is left over. */
bool line_group(struct machine *m, const struct queue *q, const struct spot *head,
                uint8_t copy[LIMIT_GROUP], struct slice *name);

#endif
