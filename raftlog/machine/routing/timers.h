/* timers.h: messages that are routed when they are due. */
#ifndef HF_RAFTLOG_TIMERS_H
#define HF_RAFTLOG_TIMERS_H

#include "raftlog/machine/apply.h"

/* Route what is due in a QUEUE_TIMERS, in order of time. A message is routed whole, so the last
 * one may cost more than the budget had left.
 *
 * If the timers must wait for their subscribers, this returns what it cost to find that out, and otherwise 0. The
 * caller spends that after the queue's other work, which could else be starved. */
uint32_t timers_fire(struct machine *m, struct queue *q, uint32_t *budget);

/* Timers that are due wait while a subscriber of their topic is frozen, or while it has neither a
 * subscriber nor a history. Call this when that may have changed, so that the leader fires them again. */
void timers_wake(struct machine *m);

#endif
