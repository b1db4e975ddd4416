/* unused.h: queues that are deleted when nobody uses them (`delete_unused_after`,
 * `temporary`).
 *
 * A receive that finds nothing is not logged, so only the leader can tell that a queue is
 * unused. It logs a QUEUE_DELETE with the mark that it saw. A use that got into the log
 * before that command has changed the mark, and the queue stays. The mark is made of
 * counters that exist anyway: no send, receive or ack does anything for it.
 *
 * So that a long period survives leader changes, the leader logs now and then how much of it has
 * passed, as a QUEUE_SET with the mark. The next leader goes on from there if the mark is the same. */
#ifndef HF_RAFTLOG_UNUSED_H
#define HF_RAFTLOG_UNUSED_H

#include "raftlog/machine/state.h"

#define LEVEL_UNUSED_RECORDED 8u

bool unused_is_temporary(const struct machine *m, const struct queue *q);
/* Whether the leader should watch this queue for being unused. This does not depend on the level,
 * because raising the level does not tell the leader about any queue. */
bool unused_is_watched(const struct queue *q);

/* Returns a number from 1 to INT64_MAX that changes with each use of the queue. Returns 0 if the
 * queue must stay, whether it is used or not. */
uint64_t unused_mark(struct machine *m, const struct queue *q);
/* Count a repeated creation of the queue as a use, because that program relies on the queue. */
void unused_renew(struct machine *m, struct queue *q);

#endif
