/* dead_count.h: how many dead letters each queue has in its dead-letter queue.
 *
 * Several queues can share a dead-letter queue, so its own counters do not say how many messages
 * each of them has lost.
 *
 * The counts are derived, and kept in memory only: no command may decide by them. So they
 * need no cluster level, and cover the dead letters of every release.
 *
 * A walk over the `dead` tree, in the order of ids and in bounded steps, takes the first
 * count. Messages that it has passed are followed as they enter and leave their places. The
 * rare events that cannot be followed start the walk again.
 * Until it has ended, which takes about a second for a million dead letters, the counts are too low.
 *
 * A *stray* came from a queue that does not dead-letter into its holder: it was moved there, or that
 * queue has another dead-letter queue by now. The permissions of a redrive depend on them. */
#ifndef HF_RAFTLOG_DEAD_COUNT_H
#define HF_RAFTLOG_DEAD_COUNT_H

#include "raftlog/machine/place.h"

/* If this is false after the walk, `holder` has no stray from `source`. */
bool dead_count_may_have_strays(const struct queue *holder, const struct queue *source);
/* A queue that has got strays from `source` and still has some strays, or NULL. */
const struct queue *dead_count_former_holder(const struct machine *m,
                                             const struct queue *source);

/* Call this when a message enters an index of q. */
void dead_count_enter(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot);
/* The message under the cursor of this state's tree is about to leave q. */
void dead_count_leave(struct machine *m, struct queue *q, enum message_state state);
/* All messages of q are purged. */
void dead_count_purged(struct machine *m, struct queue *q);
void dead_count_restart(struct machine *m);
/* Let the walk pass at most `budget` messages. True: it has not ended. */
bool dead_count_step(struct machine *m, uint32_t budget);

#endif
