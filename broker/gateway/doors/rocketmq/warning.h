/* warning.h: log lines about problems that clients hide from their users and then repeat
 * without end. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_WARNING_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_WARNING_H

#include "proto/slice.h"

struct rocketmq;

/* Log "WHAT: WHY topic=T group=G", at most once a minute for the same `what`, topic and
 * group. `group` may be absent. */
void rocketmq_warn(struct rocketmq *door, const char *what, const char *why,
                   struct slice topic, struct slice group);

#endif
