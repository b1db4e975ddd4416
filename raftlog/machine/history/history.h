/* history.h: the jobs of a queue that have ended.
 *
 * When a message is deleted, only a tombstone remains, and only for minutes. A queue with
 * `keep_finished` or `retain_acked` therefore writes a record of the job (record.h), which is found
 * by its number, by the message's id, and by each of its keys. The numbers of a queue have no gaps,
 * and the times at which its jobs ended never fall.
 *
 * Recording a job never fails and never removes anything, so that an ack has a fixed cost. The
 * chore of the queue forgets the oldest records when their time has passed. When room is short, the
 * leader purges them earlier (expendable.h). Below LEVEL_EXPENDABLE, the chore does that for budgets.
 *
 * I32: the records of a queue have the numbers from history.first to history.next - 1. Each is
 *      found by its keys, and the latest of a message by its id. `history.notes` and
 *      `history.bytes` are exact, and notes belong to a message that stands in that queue. */
#ifndef HF_RAFTLOG_HISTORY_H
#define HF_RAFTLOG_HISTORY_H

#include "raftlog/machine/history/record.h"

/* When space gets short, finished jobs are still kept this long, so that a waiting caller gets its
 * result. They go sooner only if they take much room themselves. */
#define HISTORY_SHORT_MS 60000

/* How long the queue keeps a job that has ended; 0 = it keeps no history. */
static inline int64_t history_keep_ms(const struct machine *m, const struct queue *q)
{
    const int64_t finished_ms = q->config.value[QUEUE_keep_finished];
    const int64_t acked_ms = q->config.value[QUEUE_retain_acked];

    if (m->level < 7) {
        return 0;
    }
    return finished_ms > acked_ms ? finished_ms : acked_ms;
}

static inline uint64_t history_count(const struct queue *q)
{
    return q->history.next - q->history.first;
}

/* What a job and its indexes add to `history.bytes`. */
uint64_t history_charge(const struct history_job *job);

/* For ending_note. This also removes the job's notes. */
void history_record(struct machine *m, struct queue *q, uint64_t id,
                    const struct slot *slot, const struct ending *ending);

/* ---- finding; a job borrows from the store until the next write ---- */

/* The record must exist. Returns false if the store has failed. */
bool history_get(struct machine *m, const struct queue *q, uint64_t number,
                 struct history_job *job);
/* The latest record of this message. */
bool history_find(struct machine *m, const struct queue *q, uint64_t id,
                  struct history_job *job);
/* Lower *number to that of the latest record before it that has this key. */
bool history_previous_with_key(struct machine *m, const struct queue *q,
                               struct slice key, uint64_t *number);
/* The number of the first job that ended at or after this time; history.next if there is none. */
uint64_t history_number_at(struct machine *m, const struct queue *q, int64_t time_ms);

/* ---- forgetting ---- */

/* A queue that has asked only for retained messages has limited what it keeps by their bytes. */
bool history_exceeds_bytes(const struct queue *q, const struct queue_config *config);
/* Forget the oldest jobs that ended before this time, within the budget. Returns how many. */
uint64_t history_forget(struct machine *m, struct queue *q, int64_t before_ms,
                        uint32_t *budget);
/* The chore of the queue. */
void history_sweep(struct machine *m, struct queue *q, uint32_t *budget);
/* Keep the bound of LANE_CHORE below the next removal. */
void history_expect(struct machine *m, struct queue *q);

#endif
