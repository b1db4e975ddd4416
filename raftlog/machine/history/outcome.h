/* outcome.h: the one function that says how a job has ended, and the one table of words for it.
 *
 * The status of a job, the wait for it, `explain`, the console and the counts of bundles all take
 * their answer from here. Several sources may know of an ending: the queue's history, a tombstone,
 * and the message itself while it is retained or lies in another queue. That a message has left its
 * queue never means that it has succeeded. If no source knows, the outcome is unknown. */
#ifndef HF_RAFTLOG_OUTCOME_H
#define HF_RAFTLOG_OUTCOME_H

#include "raftlog/machine/history/explain.h"
#include "raftlog/machine/history/record.h"

struct outcome_words {
    const char *reason; /* The `reason` of a status; NULL if the state says it all. */
    const char *phrase; /* It follows "The message" in an explanation. */
    enum job_state state;
    enum explain_reason explain_reason;
    enum attempt_outcome last_attempt; /* That of an attempt that ends with the job. */
};

const struct outcome_words *outcome_words(enum ending_kind kind);

struct outcome {
    /* What is not known is 0 or absent. The texts borrow from the store until the next write. */
    struct history_job job;
    bool is_in_history;
    int64_t
        minute_ms; /* If `job.ended_ms` is 0, the start of that minute may be known. */
    const struct queue
        *holder; /* The other queue in which the message is live now, or NULL. */
};

/* How a message that is not live in `q` has left it last. The id must not be 0. Returns false if
 * that is unknown. */
bool outcome_find(struct machine *m, struct queue *q, struct message_id id,
                  struct outcome *out);

/* Is this the id of the message that was sent at this time? An alias matches any time. */
bool outcome_id_matches(const struct machine *m, struct message_id id, int64_t sent_ms);

#endif
