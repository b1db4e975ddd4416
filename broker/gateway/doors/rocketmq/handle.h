/* handle.h: receipts as clients carry them: two letters, and the receipt in hexadecimal. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_HANDLE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_HANDLE_H

#include "broker/gateway/doors/rocketmq/names.h"

struct handle {
    bool renewed; /* the lease is kept by heartbeats: "p", else "s" */
    bool held; /* it is of the queue that held it for the first group: "h", else "q" */
    struct slice receipt;
};

char *rocketmq_handle_write(struct rocketmq_call *c, const struct handle *handle);
/* False: it is none. */
bool rocketmq_handle_read(struct rocketmq_call *c, const char *text,
                          struct handle *out);

#endif
