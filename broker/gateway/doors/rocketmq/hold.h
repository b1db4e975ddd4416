/* hold.h: make sure that a topic exists, and keeps its messages until its first consumer group comes.
 *
 * Users start a producer first, and expect the consumer to get what it sent. The topic's history
 * does that, and each send asks for one. A cluster below level 8 has no histories. There, a topic
 * without a group gets a queue that holds its messages, and the first group takes it over (group.h). */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_HOLD_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_HOLD_H

#include "broker/gateway/doors/rocketmq/names.h"

/* A topic's label. "yes": the queue id of a remoting send is its message group. */
#define HOLD_LABEL_ORDERED "rocketmq.ordered"

/* Did the topic need nothing when it was last seen? */
bool rocketmq_hold_is_settled(const struct rocketmq_call *c, const struct names *names);
/* The same, and that was within the last second. A timer needs this: its publish does not
 * tell whether any queue subscribes. */
bool rocketmq_hold_is_fresh(const struct rocketmq_call *c, const struct names *names);
/* Did the topic have that label? Only for one that is settled. */
bool rocketmq_hold_is_ordered(const struct rocketmq_call *c, const struct names *names);
/* The topic was seen, or is missing (NULL). Clients ask for its route when they start and every 30 s. */
void rocketmq_hold_note(const struct rocketmq_call *c, const struct names *names,
                        const struct op_topic_info *topic);

/* Only create the queue that holds. `shared`: other queues depend on the topic. */
void rocketmq_hold_create_queue(struct rocketmq_call *c, const struct names *names,
                                bool shared, call_done_fn done);

/* Find or create the topic, and begin to hold if it has no group. `names` is borrowed until `done`.
 * Refuses the call if that fails. */
void rocketmq_hold(struct rocketmq_call *c, const struct names *names,
                   void (*done)(struct rocketmq_call *c));

#endif
