/* timers.h: messages that are routed when they are due. */
#ifndef HF_RAFTLOG_TIMERS_H
#define HF_RAFTLOG_TIMERS_H

#include "raftlog/machine/apply.h"

/* Route what is due in a QUEUE_TIMERS, in order of time. A message is routed whole, so the last
 * one may cost more than the budget had left. */
void timers_fire(struct machine *m, struct queue *q, uint32_t *budget);

#endif
