/* discard.h: remove the records of a frozen queue that was deleted.
 *
 * The usual sweep (sweep.h) follows a queue's indexes to its messages, and fails the store if they
 * disagree. A frozen queue's indexes cannot be trusted, so FIREs go through the trees instead:
 *
 *   1. In each index, they delete the keys that begin with the queue's number.
 *   2. They visit every message of the cluster, and delete those of this queue (owner.h).
 *   3. They delete the parts and other records whose message does not exist.
 *
 * So the time depends on the size of the whole state, but each step is bounded. Messages that are sent
 * after the deletion are not visited, which ensures that it ends.
 *
 * The original of a publish stays if its count of copies is too high, or if the record of this
 * queue's copy is missing. That only costs space, whereas a guess could delete another queue's body.
 *
 * The progress takes the place of the sweep's record, in `meta` under 'S' and the queue's number:
 *     0  u8 phase    1  u64 the next id to visit    9  u64 the first id that is not visited */
#ifndef HF_RAFTLOG_DISCARD_H
#define HF_RAFTLOG_DISCARD_H

#include "raftlog/machine/state.h"

/* The frozen queue has just lost its name. */
void discard_begin(struct machine *m, struct queue *q);
/* Visit at most *budget records. Returns true when none is left. */
bool discard_step(struct machine *m, struct queue *q, uint32_t *budget);

#endif
