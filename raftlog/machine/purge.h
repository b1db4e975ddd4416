/* purge.h: removing a part of a queue. */
#ifndef HF_RAFTLOG_PURGE_H
#define HF_RAFTLOG_PURGE_H

#include "raftlog/machine/state.h"

/* Everything in the queue at once is meant: no steps. */
static inline bool purge_is_whole(const struct op_queue_purge *op)
{
    return op->states == 0 && !op->before.set && !op->history && op->tag.len == 0;
}

/* Messages in these states (0 = all of PURGE_STATES) that were first ready, or are due,
 * or were acked, before a moment. With a tag, only those that have it and are not acked.
 * Bounded: about LIMIT_FIRE records, what an earlier
 * purge left among them. reply->more says that there may be others: with reply->cursor
 * the next step goes on behind them, and takes nothing that has come to the queue since
 * the first one. With `history`, it forgets the jobs that have ended instead. */
void purge_some(struct machine *m, struct queue *q, const struct op_queue_purge *op,
                struct op_count_reply *reply);

/* HF_E_INVALID_ARGUMENT: its cursor is none of purge_some. */
int purge_check(struct machine *m, const struct op_queue_purge *op,
                struct op_error *error);

/* Whether this step of a purge by tag or by group would remove nothing. If so, `reply` is its
 * response. These only read, and the request must have passed its check. */
bool purge_step_is_idle(struct machine *m, const struct op_queue_purge *op, struct arena *arena,
                        struct op_count_reply *reply);
bool purge_group_step_is_idle(struct machine *m, const struct op_queue_purge_group *op,
                              struct arena *arena, struct op_count_reply *reply);

struct place_ranges;
/* Where purge_some will look. */
void purge_ranges(struct machine *m, const struct queue *q, const struct op_queue_purge *op,
                  struct place_ranges *out);
/* Where the purge of a group continues. Its first step is not covered. */
void purge_group_ranges(struct machine *m, const struct queue *q,
                        const struct op_queue_purge_group *op, struct place_ranges *out);

#define PURGE_CURSOR_BYTES 41u
/* These bytes follow the phase in a cursor, and no step changes them. */
#define PURGE_ORIGIN_BYTES 16u

/* What a purge with `history` takes. Its cursor holds this in place of a phase. */
enum purge_history { PURGE_JOBS_AND_BUNDLES, PURGE_BUNDLES, PURGE_JOBS };

/* A cursor with which the leader purges only one part, and bundles from this chore on. */
struct slice purge_history_cursor(const struct machine *m, enum purge_history part,
                                  int64_t due_ms, uint64_t bundle,
                                  uint8_t at[PURGE_CURSOR_BYTES]);

#endif
