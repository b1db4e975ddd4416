/* displace.h: the oldest ready messages of a full queue make room for a send (`on_full`).
 *
 * A send displaces only as much as it needs itself, so a queue whose limit was lowered
 * loses no backlog at once. Nothing is displaced for a send that is then refused: ask
 * displace_is_possible first. */
#ifndef HF_RAFTLOG_DISPLACE_H
#define HF_RAFTLOG_DISPLACE_H

#include "raftlog/machine/state.h"

/* Can this full queue make room for a message of so many bytes? Changes nothing. */
bool displace_is_possible(struct machine *m, struct queue *q, uint64_t bytes);
/* Make that room. The limits of the dead-letter queue are not looked at again: the copies
 * of one publish, all checked before the first is made, may take it beyond them. */
void displace_oldest(struct machine *m, struct queue *q, uint64_t bytes);

#endif
