/* topic.h: create a topic at its first use or on request, with the caller's permissions.
 *
 * The parts of an application start in any order. So such a topic gets a history. Below cluster
 * level 8, it gets a queue that keeps its first messages for a while instead (group.c). */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_TOPIC_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_TOPIC_H

#include "broker/gateway/doors/rocketmq/names.h"

/* Would a send create this topic? If not, the call is refused. */
bool rocketmq_topic_may_create(struct rocketmq_call *c, const struct names *names);

/* Create it, or refuse the call. `names` is borrowed until `done`. */
void rocketmq_topic_create(struct rocketmq_call *c, const struct names *names,
                           void (*done)(struct rocketmq_call *c));
/* The same for a client that asks for the topic. Its first messages are kept for longer. */
void rocketmq_topic_create_requested(struct rocketmq_call *c, const struct names *names,
                                     void (*done)(struct rocketmq_call *c));

#endif
