/* call.h: one call of RocketMQ's protocol, from its message to its answer.
 *
 * An operation reads the message, makes one or more calls to the cluster, and answers. The
 * memory of all of it is the arena of the call. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CALL_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CALL_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/rocketmq/code.h"
#include "broker/gateway/net/grpc.h"

#include <rocketmq.pb-c.h>

struct rocketmq_config;

struct rocketmq_call {
    struct call call;
    struct grpc_call *grpc;
    const struct rocketmq_config *door;
    struct visitor visitor;
    bool stream;    /* the client may send further messages */
    bool waits;     /* for messages */
    enum code code; /* what was answered, for the metrics */
    int64_t begun_us;
    ProtobufCMessage *input;
    void *state; /* of the operation */
    void *group; /* of group.c */
};

/* Answer, and end the call. Each answer has its status in the first field. */
void rocketmq_answer(struct rocketmq_call *c, const ProtobufCMessage *answer);
void rocketmq_refuse(struct rocketmq_call *c, enum code code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The callback for call/call.h that responds with a cluster error. */
void rocketmq_refuse_error(void *ctx, const struct op_error *error);
/* One message of an answer that has several; then end the call. */
void rocketmq_add(struct rocketmq_call *c, const ProtobufCMessage *message);
void rocketmq_end(struct rocketmq_call *c);

/* Record the response in the metrics; called by rocketmq_end. */
void rocketmq_answered(const struct rocketmq_call *c);

/* A status, which lives until the answer. */
Rmq__Status *rocketmq_status(struct rocketmq_call *c, enum code code,
                             struct slice message);
Rmq__Status *rocketmq_status_of(struct rocketmq_call *c, const struct op_error *error);

/* Change labels of a queue; ends `labels`. Without memory the call is refused instead. */
void rocketmq_set_labels(struct rocketmq_call *c, struct slice queue,
                         struct pairs *labels, call_done_fn done, void *ctx);

/* A text that ends with a zero; "" when there is no memory. */
char *rocketmq_text(struct rocketmq_call *c, struct slice s);

/* ---- times ---- */

/* In ms; what is less than one counts as one, so that nothing comes early. */
int64_t rocketmq_ms(const Rmq__Time *time);
Rmq__Time *rocketmq_time(struct rocketmq_call *c, int64_t ms);

#endif
