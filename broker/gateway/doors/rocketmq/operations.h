/* operations.h: the calls of RocketMQ. Each reads c->input, and answers once. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_OPERATIONS_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_OPERATIONS_H

#include "broker/gateway/doors/rocketmq/filter.h"
#include "broker/gateway/doors/rocketmq/names.h"

/* ---- route.c ---- */

/* Refuses the call unless the topic exists. `found` gets a reply to TOPIC_SHOW, or to
 * QUEUE_SHOW for a dead-letter topic. It gets NULL for a topic that its first use will create. */
void rocketmq_find_topic(struct rocketmq_call *c, const Rmq__Resource *topic,
                         call_reply_fn found);
void rocketmq_query_route(struct rocketmq_call *c);
void rocketmq_query_assignment(struct rocketmq_call *c);

/* ---- settings.c ---- */

void rocketmq_telemetry(struct rocketmq_call *c);

/* ---- send.c ---- */

void rocketmq_send_message(struct rocketmq_call *c);
/* At the end of each turn: sends wait until then, to go together. */
void rocketmq_send_gathered(struct rocketmq *door);

/* ---- transaction.c ---- */

enum { RESOLUTION_COMMIT = 1, RESOLUTION_ROLLBACK = 2 };

/* Go on with a SendMessage whose one message is transactional. Borrows `entry`. */
void rocketmq_prepare(struct rocketmq_call *c, const struct names *names,
                      struct op_send_entry *entry);
void rocketmq_end_transaction(struct rocketmq_call *c);

/* ---- recall.c ---- */

void rocketmq_recall_message(struct rocketmq_call *c);

/* ---- receive.c ---- */

#define RECEIVE_MAX 32 /* messages in one gRPC response, as in RocketMQ */

/* Responds. The messages are leased, and borrowed for the call. */
typedef void (*deliver_fn)(struct rocketmq_call *c,
                           const struct op_message *const *messages, uint32_t count);

struct receive_plan {
    struct rocketmq_filter filter;
    uint32_t max; /* up to LIMIT_BATCH */
    int64_t wait_ms, lease_ms;
    bool in_order; /* the client works on the messages one after another */
    struct slice
        after; /* with `in_order`: the receipt whose run is continued, if any */
    deliver_fn deliver;
};

/* A receive without a gRPC request. */
void rocketmq_receive(struct rocketmq_call *c, const struct names *names,
                      const struct receive_plan *plan);
void rocketmq_receive_message(struct rocketmq_call *c);

/* ---- settle.c ---- */

void rocketmq_ack_message(struct rocketmq_call *c);
void rocketmq_change_invisible_duration(struct rocketmq_call *c);
void rocketmq_forward_to_dead_letters(struct rocketmq_call *c);

/* ---- session.c ---- */

void rocketmq_heartbeat(struct rocketmq_call *c);
void rocketmq_client_termination(struct rocketmq_call *c);

#endif
