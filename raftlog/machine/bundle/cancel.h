/* cancel.h: cancel one part of a bundle, now or after the thaw of the part's queue.
 *
 * The messages of a frozen queue must not change, so a part there only gets a *late cancel*. That is
 * a record of the part's queue (BUNDLE_KEY_CANCEL), because the bundle may be forgotten long before
 * the thaw. A queue with such records is QUEUE_CANCELLING. It delivers nothing until its FIREs have
 * applied them all, because its workers are waiting for the thaw and would get the parts first. */
#ifndef HF_RAFTLOG_BUNDLE_CANCEL_H
#define HF_RAFTLOG_BUNDLE_CANCEL_H

#include "raftlog/machine/state.h"

/* Cancel a part of the bundle with this number. A purged part stays until it is swept. */
void cancel_part(struct machine *m, uint64_t bundle, uint64_t id, uint32_t *budget);
/* Apply the late cancels of a queue that is thawed or deleted. Returns true when none is left. */
bool cancel_late_parts(struct machine *m, struct queue *q, uint32_t *budget);
/* Whether this message of `q` is to go with a late cancel. Its record may be damaged. */
bool cancel_awaits(struct machine *m, const struct queue *q, uint64_t id);

#endif
