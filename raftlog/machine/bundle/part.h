/* part.h: the one rule that keeps the counts of a bundle, whatever happens to its parts.
 *
 * A part counts as pending, dead, succeeded or removed. Its slot says how it is counted now (enum
 * part_state), and two events can change that. Each has one caller, through which every path goes:
 * it enters a place (place_put), or it leaves its queue (ending.h).
 *
 *   the part is       parked    placed     dead-lettered  moved     acked      deleted otherwise
 *                               otherwise
 *   pending           dead      pending    dead           pending   succeeded  removed
 *   parked            dead      pending    dead           pending   succeeded  removed
 *   a dead letter     dead      dead       dead           pending   removed    removed
 *
 * A consumer of the dead-letter queue does not do the part's work, so its ack is no success. A part
 * whose content is replaced is removed, and so is one that is parked only to await its deletion. A
 * message that is replayed after its ack is no part.
 *
 * A bundle may be the reason why its queue is frozen, and its parts in other queues must go on. So they
 * only leave a *late count* then, and new parts are rejected. The thaw applies the first late counts.
 * If more are left, the queue is QUEUE_RECOUNTING until its FIREs have applied them all. */
#ifndef HF_RAFTLOG_BUNDLE_PART_H
#define HF_RAFTLOG_BUNDLE_PART_H

#include "raftlog/machine/bundle/bundle.h"
#include "raftlog/machine/history/ending.h"

/* The value of FIELD_PART_OF: the bundle's queue, u32, and its number, u64. */
#define PART_FIELD_BYTES 12U
/* The late counts that a THAW applies itself. */
#define PART_COUNTED_AT_THAW 256U

/* Send a message that names a bundle to `q`. If the bundle has had its dedup id, it is a duplicate,
 * and changes nothing. If `q` drops it as the duplicate of another message, it counts as removed. */
void part_send(struct machine *m, struct queue *q, const struct op_send_entry *e,
               struct op_send_result *result);
/* Count an admitted message, whose record is written, before it enters its first place. */
void part_join(struct machine *m, uint64_t id, struct slot *slot, struct slice field);

/* Update the bundle's counts when a part enters this state. A parked part counts as dead. */
void part_enters(struct machine *m, uint64_t id, struct slot *slot,
                 enum message_state state);
/* Update the bundle's counts when a part leaves its queue. Returns its state in the next queue if
 * it is dead-lettered or moved, and otherwise PART_NONE. */
enum part_state part_leaves(struct machine *m, uint64_t id, const struct slot *slot,
                            enum ending_kind kind);
/* Count the message as removed if it is a part. Its slot is not needed, and its record may be
 * damaged. This is for a replacement, and for the messages of a frozen queue that was deleted. */
void part_discard(struct machine *m, uint64_t id);

/* Apply late counts of a queue that is not frozen, one for each unit of the budget. */
void part_count_late(struct machine *m, struct queue *q, uint32_t *budget);

/* The bundle of a part. Returns false if that is gone, or if the message names none. */
bool part_bundle(struct machine *m, uint64_t id, struct bundle *b);

#endif
