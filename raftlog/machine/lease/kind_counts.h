/* kind_counts.h: the outcomes and the run time of each kind of job. The kind of a job is its tag.
 *
 * Like the runs of a whole queue (run_time.h), they are counted by every node, in memory only, and no
 * command may decide by them.
 *
 * Some senders use an id as the tag, so the table is bounded: LIMIT_KINDS pairs of a queue and a tag,
 * and LIMIT_QUEUE_KINDS for one queue. A further kind is not counted until there is room, which comes
 * from deleted queues and from kinds that have not run for a day. */
#ifndef HF_RAFTLOG_KIND_COUNTS_H
#define HF_RAFTLOG_KIND_COUNTS_H

#include "raftlog/machine/state.h"

enum kind_outcome { KIND_SUCCEEDED, KIND_FAILED, KIND_NEITHER };

/* An attempt has ended, and the message still has its record. `run_ms` is -1 if it was no run. */
void kind_counts_add(struct machine *m, const struct queue *q, uint64_t id,
                     const struct slot *slot, enum kind_outcome outcome,
                     int64_t run_ms);

/* The attempts that a transaction ends count only if it succeeds. */
void kind_counts_begin_tx(struct machine *m);
void kind_counts_end_tx(struct machine *m, bool has_succeeded);

/* Returns NULL if there is no memory. Release it with free. */
struct kind_counts *kind_counts_create(void);

#endif
