/* call.h: one RocketMQ request: its responses, and the strings and times in them. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CALL_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_CALL_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/doors/rocketmq/code.h"
#include "broker/gateway/net/grpc.h"

#include <rocketmq.pb-c.h>

struct rocketmq;

struct rocketmq_call {
    struct call call;
    struct grpc_call *grpc; /* NULL: it is not a gRPC call */
    /* The remoting protocol takes responses and rejections here, and ends the call itself. */
    void (*respond)(struct rocketmq_call *c, const ProtobufCMessage *answer);
    const char *client; /* identifies the client; may be NULL */
    uint32_t login;     /* a checksum of its access key's secret; 0 without a key */
    const char *space;  /* the namespace of names that have none; may be NULL */
    struct rocketmq *door;
    struct visitor visitor;
    bool stream;    /* the client may send further messages */
    bool waits;     /* a receive that may wait */
    enum code code; /* of the response, for the metrics */
    int64_t begun_us;
    ProtobufCMessage *input;
    void *state; /* owned by the operation */
    void *group; /* owned by group.c and topic.c */
    /* If set, a rejection is logged: consumers do not show it to their users. */
    const Rmq__Resource *log_topic, *log_group;
};

/* Respond and end the call. Every response has its status in the first field. */
void rocketmq_answer(struct rocketmq_call *c, const ProtobufCMessage *answer);
void rocketmq_refuse(struct rocketmq_call *c, enum code code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The callback for call/call.h that responds with a cluster error. */
void rocketmq_refuse_error(void *ctx, const struct op_error *error);
/* Send a response of several messages: add each, then end the call. */
void rocketmq_add(struct rocketmq_call *c, const ProtobufCMessage *message);
void rocketmq_end(struct rocketmq_call *c);

/* Record the response in the metrics; called by rocketmq_end. */
void rocketmq_answered(const struct rocketmq_call *c);

/* Build a status in the arena. */
Rmq__Status *rocketmq_status(struct rocketmq_call *c, enum code code,
                             struct slice message);
Rmq__Status *rocketmq_status_of(struct rocketmq_call *c, const struct op_error *error);

/* Change labels of a queue. Takes `labels`. When memory is short: refuses the call. */
void rocketmq_set_labels(struct rocketmq_call *c, struct slice queue,
                         struct pairs *labels, call_done_fn done, void *ctx);

/* A zero-terminated copy in the arena, with ? for each byte that a string cannot hold; a
 * read-only "" when memory is short, and the call will end with that error. */
char *rocketmq_text(struct rocketmq_call *c, struct slice s);

/* ---- times ---- */

/* Convert to milliseconds, rounding up so that nothing is delivered early. */
int64_t rocketmq_ms(const Rmq__Time *time);
Rmq__Time *rocketmq_time(struct rocketmq_call *c, int64_t ms);

#endif
