/* ports.h: the table of the gateway's ports, each with the protocol that it serves. */
#ifndef HF_BROKER_GATEWAY_PORTS_H
#define HF_BROKER_GATEWAY_PORTS_H

#include "broker/gateway/gateway.h"

/* Open the ports that are not switched off. On error: logs it and returns HF_E_IO. */
int ports_open(struct gateway *g);
/* Every request must have been answered. */
void ports_close(struct gateway *g);

/* Once a turn, before calls are written to the cluster: let each protocol do its work.
 * Returns the monotonic time in microseconds until which the calls should be held back to
 * form a larger batch; 0: write them now. */
int64_t ports_turn(struct gateway *g);
/* Is a response unwritten, or a connection still being wound up? */
bool ports_are_busy(const struct gateway *g);

#endif
