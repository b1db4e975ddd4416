/* names.h: topics and groups of RocketMQ as topics and queues.
 *
 *     topic T                    topic `T`; in the namespace N `N/T`
 *     group G of it              queue `T:G`, which subscribes to it
 *     dead letters of G          queue `dlq:G`; clients call it the topic %DLQ%G
 *     what was sent to T before  queue `T:.held`, for the first group that comes
 *     its first group
 *     first messages of a new T  queue `T:.new`, for the groups that come a little later
 *     a broadcasting consumer    queue `T:.b-HASH`
 *
 * `T:.held` and `T:.new` exist only where releases before 0.7.0 have created them. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_NAMES_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_NAMES_H

#include "broker/gateway/doors/rocketmq/call.h"

#define NAMES_DEAD_TOPIC "%DLQ%"

struct names {
    struct slice topic; /* no data: it is the dead letters of a group */
    struct slice queue; /* of the group; no data: none was asked for */
    struct slice dead;  /* its dead letters */
    struct slice held;
    struct slice group; /* as the client names it; no data: none was asked for */
    bool broadcasts;    /* `queue` is that of one consumer */
    /* a group that has consumed nothing wants all of the history, however old the topic is */
    bool from_first;
    int64_t since_ms; /* it skips the earlier messages of a topic older than this */
};

/* `group` may be NULL. The names live until the answer. False: the call was refused, since
 * a name has signs that ours cannot have, or is too long. */
bool rocketmq_names_read(struct rocketmq_call *c, const Rmq__Resource *topic,
                         const Rmq__Resource *group, struct names *out);

/* The name of the topic, until the answer; empty if it is not valid or is one of dead letters. */
struct slice rocketmq_names_topic(struct rocketmq_call *c, const Rmq__Resource *topic);

/* `T:.new`, until the answer. */
struct slice rocketmq_names_new(struct rocketmq_call *c, const struct names *names);
/* Make them the names of a broadcasting consumer. False: the call was refused. */
bool rocketmq_names_broadcast(struct rocketmq_call *c, struct names *names,
                              uint64_t instance);

/* Is this queue `T:.new`? */
bool rocketmq_names_is_new(const struct names *names, struct slice queue);
/* For tables of names. */
uint32_t rocketmq_names_hash(struct slice name);

#endif
