/* ensure.h: what a QUEUE_CREATE with `ensure` and `update` does to a queue that exists.
 *
 * Programs send it at every start. It sets the attributes that it names, except those that a policy
 * overrides. As with QUEUE_SET, a change that would delete stored data needs `force` (loss.h).
 *
 * While nothing differs, the request needs no `manage` and is not audited. The leader records that
 * finding as `existed`. If another change then overtakes the request, it ends with Conflict, and the
 * client's retry is judged anew. */
#ifndef HF_RAFTLOG_MACHINE_ENSURE_H
#define HF_RAFTLOG_MACHINE_ENSURE_H

#include "raftlog/machine/apply.h"

/* Gives the attributes that the queue is to have. They equal its own if there is nothing to change. */
int ensure_check(struct machine *m, const struct queue *q,
                 const struct op_queue_create *op, struct queue_config *config,
                 struct op_error *error);

#endif
