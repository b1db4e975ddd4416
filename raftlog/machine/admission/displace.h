/* displace.h: the oldest ready messages of a full queue make room for a send (`on_full`).
 *
 * A send displaces only as much as it needs itself, so a queue whose limit was lowered
 * loses no backlog at once. Nothing is displaced for a send that is then refused: ask
 * displace_is_possible first.
 *
 * One large message can displace thousands of small ones, and one command can hold thousands of
 * messages. From level 7 on, each message that is examined after the first takes a unit of the
 * entry's allowance. When that is spent, the send is accepted without knowing whether there are
 * enough ready messages. It displaces those that it has found, and FIREs displace the rest
 * (deferred.h). The queue exceeds its limit until then.
 *
 * If a FIRE finds nothing more to displace, the queue stays above its limit and is marked
 * QUEUE_OVERFULL. Until it is back within the limit, it accepts a send only if the search for room
 * was complete. So senders cannot repeat this to exceed the limit further.
 *
 * The record in `deferred`, key: DEFERRED_DISPLACE, queue u32. Value: u64 bytes and u64 messages
 * that are still to be displaced, and u64 the id of the last message that was accepted on credit.
 * FIREs displace only messages that were sent before that one, so it never displaces itself. */
#ifndef HF_RAFTLOG_DISPLACE_H
#define HF_RAFTLOG_DISPLACE_H

#include "raftlog/machine/state.h"

#define DISPLACE_KEY_BYTES   5u
#define DISPLACE_VALUE_BYTES 24u

/* Can this full queue make room for a message of this many bytes? It changes nothing in the queue. */
bool displace_is_possible(struct machine *m, struct queue *q, uint64_t bytes);
/* Displace messages until one of `bytes` fits. The limits of the dead-letter queue are not
 * checked again. A publish checks all its copies before it stores the first, so together they may
 * exceed those limits. */
void displace_oldest(struct machine *m, struct queue *q, uint64_t bytes);

/* For deferred_fire: go on with one queue, and examine up to `most` messages. */
uint32_t displace_step(struct machine *m, uint32_t most);

#endif
