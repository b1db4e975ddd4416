/* status.h: the answers to JOB_STATUS, JOB_WAIT and JOB_LIST.
 *
 * The status of a job comes from the first of these that knows it: its place in the queue, a purge
 * that has not swept it yet, the history, the acked messages that are kept, the dead-letter queue,
 * and the tombstones. The later ones know less, and serve queues that keep no history. */
#ifndef HF_RAFTLOG_HISTORY_STATUS_H
#define HF_RAFTLOG_HISTORY_STATUS_H

#include "raftlog/machine/state.h"

void status_read(struct machine *m, const struct op_job_status *op, struct arena *arena,
                 struct op_reply *reply);
/* This gives the present status. The daemon does the waiting. */
void status_read_for_wait(struct machine *m, const struct op_job_wait *op,
                          struct arena *arena, struct op_reply *reply);
void status_list(struct machine *m, const struct op_job_list *op, struct arena *arena,
                 struct op_reply *reply);

struct bundle;

/* The state of a bundle's final job, as JOB_STATUS reports it. */
enum job_state status_of_bundle(struct machine *m, const struct bundle *b);

#endif
