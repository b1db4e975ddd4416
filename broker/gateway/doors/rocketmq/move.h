/* move.h: what was held for the first group goes to its queue before it receives.
 *
 * The order of a message group holds within one queue only. A redrive keeps each message's
 * place, so the older ones stand first again. A label of the group's queue tells all gateways
 * how far it is:
 *
 *     MOVE_WANTED --start--> the number of the redrive --it has ended--> no label
 *
 * A move that the cluster refuses counts as ended. The group receives from both queues in any
 * case, so what could not move is delivered too. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_MOVE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_MOVE_H

#include "broker/gateway/doors/rocketmq/names.h"

#define MOVE_LABEL  "rocketmq.moving"
#define MOVE_WANTED "0"

typedef void (*move_fn)(struct rocketmq_call *c, bool moving);

/* Go on from this value of the label, and wait for the end until `until_ms` of the monotonic
 * clock. `names` is borrowed until `done`. Refuses the call if the cluster does not answer. */
void rocketmq_move_go_on(struct rocketmq_call *c, const struct names *names,
                         struct slice label, int64_t until_ms, move_fn done);

#endif
