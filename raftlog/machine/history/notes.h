/* notes.h: the attempts, the progress and the checkpoint of a job that has not ended.
 *
 * A slot has room for only the last error, and is rewritten at every change of state. So the earlier
 * attempts, and the progress that a handler reports, are in a record of their own (record.h). Most
 * jobs succeed at once, and never get one. When the job leaves its queue, its attempts move into the
 * history and the notes are removed.
 *
 * Attempts are noted only in a queue that keeps a history. Progress is stored in any queue. A
 * settle is never rejected, so notes stop growing while the team has overdrawn its budget.
 *
 * A checkpoint (level 11) is what later attempts resume from, so it is never dropped silently. An
 * extend that would make it grow in an overdrawn budget is rejected instead. It is also the only part
 * of the notes that follows the job to another queue. */
#ifndef HF_RAFTLOG_HISTORY_NOTES_H
#define HF_RAFTLOG_HISTORY_NOTES_H

#include "raftlog/machine/history/record.h"

/* A copy that stays valid while the store is written. */
struct notes {
    struct history_notes content;
    uint32_t stored_bytes; /* The length of the stored value; 0 if there is none. */
    uint8_t copy[HISTORY_NOTES_BYTES];
};

/* A job that has come back to the queue begins with the attempts of its record in the history. */
void notes_load(struct machine *m, const struct queue *q, uint64_t id,
                const struct slot *slot, struct notes *notes);

/* The job's present attempt has ended, and the job has not. */
void notes_add_attempt(struct machine *m, struct queue *q, uint64_t id,
                       const struct slot *slot, enum attempt_outcome outcome,
                       struct slice error);
void notes_set_progress(struct machine *m, struct queue *q, uint64_t id,
                        const struct slot *slot, struct slice progress);
void notes_remove(struct machine *m, struct queue *q, uint64_t id);

/* The job's checkpoint, which is absent if it has none. It is borrowed until the store is used again. */
struct slice notes_checkpoint(struct machine *m, const struct queue *q, uint64_t id);
/* An empty checkpoint removes the stored one. Returns whether it differs from the stored one. */
bool notes_set_checkpoint(struct machine *m, struct queue *q, uint64_t id,
                          const struct slot *slot, struct slice checkpoint);

/* All attempts of a job that has ended, including the one that ended with it. */
struct slice notes_attempts_of(const struct history_job *job,
                               uint8_t room[HISTORY_ATTEMPTS_BYTES]);

#endif
