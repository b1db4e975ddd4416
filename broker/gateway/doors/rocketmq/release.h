/* release.h: settle messages that were received and that the client does not get.
 *
 * None may stay leased: the heartbeats of a push consumer would keep it for hours, and its
 * message group would wait for it. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_RELEASE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_RELEASE_H

#include "broker/gateway/doors/rocketmq/call.h"

enum fate {
    FATE_SENT,
    FATE_RELEASED,   /* a later receive gets it */
    FATE_PASSED_OVER /* the filter does not take it: it is acked */
};

/* Settle each message as its fate says. `session` is that of the receive. Copies what it
 * needs, and nobody waits for it. */
void rocketmq_release_unsent(struct rocketmq_call *c,
                             const struct op_receive_reply *received,
                             const enum fate *fates, struct slice session);

#endif
