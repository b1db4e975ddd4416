/* chore.h: what a FIRE does for the bundles of a queue.
 *
 * A closed bundle that waits for its parts has no chore, and so costs no time. */
#ifndef HF_RAFTLOG_BUNDLE_CHORE_H
#define HF_RAFTLOG_BUNDLE_CHORE_H

#include "raftlog/machine/state.h"

/* Abandon, finish, cancel or forget the bundles whose time has come, within the budget. */
void bundle_chores(struct machine *m, struct queue *q, uint32_t *budget);

/* Remove the bundles of a deleted queue without reading them. Returns true when none is left. */
bool bundle_drop_all(struct machine *m, struct queue *q, uint32_t *budget);

#endif
