/* expiry.h: the cluster deletes the groups of a crowded topic that have ended.
 *
 * Some services name a new group at each start, and would fill their topic in the end. So a group
 * that a gateway creates on a crowded topic gets `delete_unused_after`, for as long as its
 * retention. The leader sees the receives of all gateways, and it alone decides (unused.h). A
 * consumer that is connected but does not receive keeps its group too, because its gateway renews
 * the queue whenever it looks the group up (group.c).
 *
 * Groups on other topics never expire, because one that runs monthly would lose its messages. If a
 * step fails here, the group works and does not expire.
 *
 * WEAK: a new leader starts the period again, so frequent changes of the leader keep every group. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_EXPIRY_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_EXPIRY_H

#include "broker/gateway/doors/rocketmq/names.h"

/* A topic with this many subscribers is crowded. */
#define EXPIRY_CROWDED 192U

/* Let a queue expire that this call has just created, unless a policy has already arranged that.
 * It is the group's own queue, or else its dead-letter queue, which stays while it has messages or
 * any queue names it. Borrows `names` until `done` runs or the call is refused. */
void rocketmq_expiry_begin(struct rocketmq_call *c, const struct names *names,
                           bool is_own_queue, void (*done)(struct rocketmq_call *c));

#endif
