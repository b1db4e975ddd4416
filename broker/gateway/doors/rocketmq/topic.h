/* topic.h: find a topic, or create it at its first use or on request, with the caller's permissions.
 *
 * The parts of an application start in any order, and users expect a consumer to get what was sent
 * before it came. So such a topic gets a history, and each send asks for one too. The gateway
 * remembers the topics that it has seen, so that most sends need no lookup. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_TOPIC_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_TOPIC_H

#include "broker/gateway/doors/rocketmq/names.h"

/* A topic's label. "yes": the queue id of a remoting send is its message group. */
#define TOPIC_LABEL_ORDERED "rocketmq.ordered"

/* Did the topic exist when it was last looked up? */
bool rocketmq_topic_is_known(const struct rocketmq_call *c, const struct names *names);
/* The same, and that was within the last second. */
bool rocketmq_topic_is_fresh(const struct rocketmq_call *c, const struct names *names);
/* Is the topic known, and did it have TOPIC_LABEL_ORDERED? */
bool rocketmq_topic_is_ordered(const struct rocketmq_call *c,
                               const struct names *names);
/* The topic was seen, or is missing (NULL). Clients ask for its route when they start and every 30 s. */
void rocketmq_topic_note(const struct rocketmq_call *c, const struct names *names,
                         const struct op_topic_info *topic);

/* Would a send create this topic? If not, the call is refused. */
bool rocketmq_topic_may_create(struct rocketmq_call *c, const struct names *names);

/* Create it, or refuse the call. `names` is borrowed until `done`. */
void rocketmq_topic_create(struct rocketmq_call *c, const struct names *names,
                           void (*done)(struct rocketmq_call *c));
/* The same, but look it up first, and create it only if it is missing and a send may create it. */
void rocketmq_topic_ensure(struct rocketmq_call *c, const struct names *names,
                           void (*done)(struct rocketmq_call *c));

#endif
