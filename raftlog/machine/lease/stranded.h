/* stranded.h: dead letters that were parked because their dead-letter queue was missing or frozen.
 *
 * From level 4 on they move as soon as there is such a queue again. If their queue has
 * stopped giving messages up (no `dead_letter` and no `max_failures`), they are ready again.
 * A walk over the parked messages does this in the bounded steps of FIRE; the queue has the
 * flag QUEUE_UNPARKING and the walk's cursor meanwhile. A message that the dead-letter queue
 * has no room for stays parked. */
#ifndef HF_RAFTLOG_STRANDED_H
#define HF_RAFTLOG_STRANDED_H

#include "raftlog/machine/state.h"

/* `to` was just created or thawed: begin a walk in each queue that sends its dead letters there. */
void stranded_target_created(struct machine *m, const struct queue *to);

/* Call it before q gets this configuration. Begins a walk if it replaces a dead-letter
 * queue that is missing. */
void stranded_reconfigure(struct machine *m, struct queue *q,
                          const struct queue_config *config);

/* Continue the walk, if there is one, for at most *budget messages. */
void stranded_step(struct machine *m, struct queue *q, uint32_t *budget);

#endif
