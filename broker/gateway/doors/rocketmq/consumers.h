/* consumers.h: the consumers that use this gateway, with their filters and timeouts.
 *
 * A consumer is known from its settings or its first receive until it terminates, or for
 * half a minute after its last call. It has one entry for each topic and login.
 *
 * It is known before the cluster has checked its permission, because a receive may wait long
 * for its response. Once a receive is denied, nobody leaves messages for that consumer any
 * more, until a later receive is answered or has waited for a second without a denial.
 *
 * A gateway does not know the consumers of other gateways. RocketMQ requires all
 * consumers of a group to have the same filter, and GROUP_LABEL_UNMATCHED serves groups
 * that do not. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CONSUMERS_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CONSUMERS_H

#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/filter.h"
#include "broker/gateway/doors/rocketmq/names.h"

/* The client of this call reads the group's queue with this filter, and may wait for
 * `wait_ms` before its next call. A `timeout_ms` of 0 leaves the known one. */
void rocketmq_consumers_note(const struct rocketmq_call *c, const struct names *names,
                             const struct rocketmq_filter *filter, int64_t wait_ms,
                             int64_t timeout_ms);
enum consumer_access { CONSUMER_ASKS, CONSUMER_DENIED, CONSUMER_ALLOWED };
/* How far a receive of this call's client has come. */
void rocketmq_consumers_note_access(const struct rocketmq_call *c,
                                    const struct names *names,
                                    enum consumer_access access);
/* Finds a consumer's entry after its call has ended. */
struct consumer_key {
    uint32_t client, group, queue;
};
struct consumer_key rocketmq_consumers_key(const struct rocketmq_call *c,
                                           const struct names *names);
bool rocketmq_consumers_is_denied(const struct consumers *known,
                                  struct consumer_key key);
/* The client of this call is alive. */
void rocketmq_consumers_heard(const struct rocketmq_call *c, struct slice group);
/* Forget what the client of this call reads in this group. */
void rocketmq_consumers_forget(const struct rocketmq_call *c, struct slice group);

/* The gateway starts to serve, and stops. */
void rocketmq_consumers_start(struct consumers *known);
void rocketmq_consumers_done(struct consumers *known);
/* May a group that was created then have consumers that have not reconnected since? */
bool rocketmq_consumers_awaited(const struct rocketmq_call *c, int64_t created_ms);

/* May another consumer of this queue have a different filter? */
bool rocketmq_consumers_disagree(const struct rocketmq_call *c,
                                 const struct names *names,
                                 const struct rocketmq_filter *filter);
/* May a consumer of this queue want a message with this tag? */
bool rocketmq_consumers_want(const struct rocketmq_call *c, const struct names *names,
                             struct slice tag);
/* The request timeout in the settings of this call's client; 0 if it is not known. */
int64_t rocketmq_consumers_timeout(const struct rocketmq_call *c,
                                   const struct names *names);

#endif
