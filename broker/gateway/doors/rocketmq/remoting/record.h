/* record.h: a message of the remoting protocol as a Rmq__Message, and back. Both protocols thus
 * store and read messages through message.h.
 *
 * Properties are one text: NAME \x01 VALUE \x02, repeated. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_RECORD_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_RECORD_H

#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/net/stream.h"

/* RocketMQ's name for the property with a receipt. Sends do not store it. */
#define RECORD_RECEIPT "POP_CK"
/* With the value "true", a send to a retry topic is parked. Sends do not store it. */
#define RECORD_PARK "Holdfast.Park"

/* The delay of a level from 1 on. Higher levels than the last count as the last. */
int64_t record_level_ms(const struct rocketmq_call *c, int64_t level);

/* In the arena, without a topic; it borrows the body. NULL: the call was refused. */
Rmq__Message *record_read(struct rocketmq_call *c, struct slice properties,
                          struct slice body);

/* What a delivery adds to its message. */
struct record_delivery {
    const char *topic; /* as the client writes it */
    int64_t offset, physical_offset;
    uint32_t failures;
    const char *receipt; /* For RECORD_RECEIPT; NULL = none. */
    const struct net_address *gateway;
};

/* Append the message as clients read it. Out of memory: `out` or the arena has failed. */
void record_write(struct rocketmq_call *c, const Rmq__Message *m,
                  const struct record_delivery *delivery, struct op_buffer *out);

#endif
