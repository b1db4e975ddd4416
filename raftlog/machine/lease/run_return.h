/* run_return.h: the rest of a run returns to the queue when the attempt of one message ends.
 *
 * A run is a series of consecutive messages of one group that one consumer holds (group.h). When
 * one of them fails, the later ones must not be processed before it, so they become ready again
 * with nothing counted. Usually that happens in the same command.
 *
 * A consumer of a partition can extend its run to any length, and one command can end the attempts
 * of many runs. So from level 7 on, each returned message takes a unit of the entry's allowance,
 * and FIREs return the others (deferred.h). Until they have, the group is `returning`: it stays
 * closed, and a command that meets one of those leases returns it first. A receipt, an expiry, a
 * reclaim, a cancel or a replacement therefore has the same effect as if the whole run had returned
 * at once. Only the counters and the responses to reads lag.
 *
 * The record in `deferred`, key: DEFERRED_RUN, queue u32, name of the group. Value:
 *     0  i64 position   8  u64 id: the leases after this message return
 *    16  u8 1 = they were never delivered
 * A record whose group is not `returning` means nothing, because the group was emptied or purged. */
#ifndef HF_RAFTLOG_RUN_RETURN_H
#define HF_RAFTLOG_RUN_RETURN_H

#include "raftlog/machine/place.h"

#define RUN_RETURN_KEY_HEAD_BYTES 5U
#define RUN_RETURN_VALUE_BYTES    17U

/* The attempt of this grouped message has ended, and it is still in the queue. The later messages
 * of its run return with it. `undelivered` says that they did not reach the consumer either. In an
 * independent group they stay leased, and the group goes behind the waiting ones.
 * `position_ms` is the position that the message had during its lease. */
void run_return_after(struct machine *m, struct queue *q, uint64_t id,
                      const struct slot *slot, int64_t position_ms, bool undelivered);

/* Whether this leased message only waits for a FIRE to return it. */
bool run_return_is_due(struct machine *m, const struct queue *q, uint64_t id,
                       const struct slot *slot);
/* If run_return_is_due, return the message to the queue now. The result says whether it was
 * returned. The cursor of `due` must be on its lease. */
bool run_return_if_due(struct machine *m, struct queue *q, uint64_t id,
                       struct slot *slot);

/* Like run_return_if_due, but this finds the message by its id, and so moves the cursors. */
bool run_return_by_id(struct machine *m, struct queue *q, uint64_t id);

/* For deferred_fire: return up to `most` messages of one run. */
uint32_t run_return_step(struct machine *m, uint32_t most);

/* For machine_verify: whether a group that is `returning` has its record. */
bool run_return_is_recorded(struct machine *m, struct slice key_of_group);

#endif
