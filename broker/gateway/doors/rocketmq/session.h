/* session.h: the leases of a push consumer last as long as it lives: its heartbeats extend
 * them.
 *
 * A session belongs to one run of one gateway. A gateway may die with messages that it has
 * not passed on, and heartbeats at the next one must not keep these leased. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_SESSION_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_SESSION_H

#include "broker/gateway/doors/rocketmq/call.h"

/* Heartbeats come each 10 s. */
#define SESSION_LEASE_MS 60000

/* The consumer session of this client in its group; no data: it does not say who it is. */
struct slice rocketmq_session_of(struct rocketmq_call *c, const Rmq__Resource *group);
/* The session may hold messages that its client never got. The client gets a new one, so
 * the leases of this one run out. Does nothing for an empty slice, or a session that was abandoned. */
void rocketmq_session_abandon(void *door, struct slice session);

#endif
