/* run_pace.h: how long a queue's jobs take now, and how long they took earlier, for EXPLAIN.
 *
 * A queue counts its runs and their total time (raftlog/machine/lease/run_time.h), and the history
 * samples both. The difference between two moments gives a mean. A window is widened until it has
 * enough runs, so a busy queue shows a change within seconds, and a quiet one still has a figure. */
#ifndef HF_BROKER_DAEMON_INSPECT_RUN_PACE_H
#define HF_BROKER_DAEMON_INSPECT_RUN_PACE_H

#include "proto/op.h"

struct run_pace {
    bool known; /* A run has ended within the history. */
    double run_ms;
    /* When the oldest window of the history ended; 0 if there are no runs before the latest one. */
    int64_t earlier_at_ms;
    double earlier_run_ms;
};

/* `queue` has the counters at `now_ms`. `is_whole` says that the history has dropped no sample, so
 * that the runs before the first sample are recent too. */
struct run_pace run_pace_of(const struct op_queue_info *queue,
                            const struct op_queue_history_reply *history, bool is_whole,
                            int64_t now_ms);

/* The ms that `messages` need while `running` jobs run at once; 0 if that is not known. */
int64_t run_pace_backlog_ms(const struct run_pace *pace, uint64_t messages,
                            uint64_t running);

#endif
