/* group.h: a group of consumers: the queue that subscribes to its topic, and what is known
 * of it.
 *
 * The cluster gives a new group the earlier messages from the topic's history. If the topic still
 * has a queue of held messages (names.h), the first group takes them over (move.h).
 * Dead letters stay in one queue, so only one group may read them. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_GROUP_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_GROUP_H

#include "broker/base/consumer_group.h"
#include "broker/gateway/doors/rocketmq/names.h"

/* Labels of a group's queue, beside those of consumer_group.h. */
#define GROUP_LABEL_HELD "rocketmq.held" /* the queue that it receives from, too */
/* Of a dead-letter queue: the group that reads it. */
#define GROUP_LABEL_READER "rocketmq.reader"

/* Of the subscription that has replaced that of the held messages. */
#define GROUP_LABEL_FIRST "rocketmq.first"

#define GROUP_SINGLE "single_active_consumer" /* the attribute */

struct group {
    struct names names;
    bool fifo;
    bool held;
    bool single;        /* its queue has GROUP_SINGLE */
    int64_t created_ms; /* of its queue */
    /* It keeps the messages that a filter does not take. They would block their partitions, so it
     * cannot receive by partition. */
    bool keeps;
    /* It has consumed nothing, and began after the oldest message of its topic's history. */
    bool lacks_earlier;
    bool
        moving; /* held messages are on their way to its queue: it must not receive yet */
    struct slice
        attributes; /* of its queue: a raw map; borrowed for the call of `done` */
};

typedef void (*group_fn)(struct rocketmq_call *c, const struct group *group);

/* Find the group, or make what is missing of it. Refuses the call if that cannot be, or if the gateway
 * rejects unknown groups. While it is `moving` this waits, up to `until_ms` of the monotonic clock. */
void rocketmq_group_find(struct rocketmq_call *c, const struct names *names,
                         int64_t until_ms, group_fn done);
/* The same, but what was found in the last minute will do; without attributes. */
void rocketmq_group_recall(struct rocketmq_call *c, const struct names *names,
                           int64_t until_ms, group_fn done);
/* It is not as it was found. */
void rocketmq_group_forget(const struct rocketmq_call *c, const struct names *names);

/* Create a dead-letter queue, unless it exists. If it does, the permission `send` is enough. */
void rocketmq_group_ensure_dead_letters(struct rocketmq_call *c, struct slice queue,
                                        call_done_fn done);

#endif
