/* dispatch.h: which calls there are, and who may make them. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_DISPATCH_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_DISPATCH_H

#include "broker/gateway/net/grpc.h"

/* Answer a message of a client. `ctx` is the struct rocketmq. */
void rocketmq_dispatch(void *ctx, struct grpc_call *grpc);

#endif
