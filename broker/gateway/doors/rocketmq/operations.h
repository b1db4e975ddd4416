/* operations.h: the calls of RocketMQ. Each reads c->input, and answers once. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_OPERATIONS_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_OPERATIONS_H

#include "broker/gateway/doors/rocketmq/names.h"

/* ---- route.c ---- */

void rocketmq_query_route(struct rocketmq_call *c);
void rocketmq_query_assignment(struct rocketmq_call *c);

/* ---- settings.c ---- */

void rocketmq_telemetry(struct rocketmq_call *c);

/* ---- send.c ---- */

void rocketmq_send_message(struct rocketmq_call *c);
/* At the end of each turn: sends wait until then, to go together. */
void rocketmq_send_gathered(struct rocketmq *door);

/* ---- transaction.c ---- */

/* Go on with a SendMessage whose one message is transactional. Borrows `entry`. */
void rocketmq_prepare(struct rocketmq_call *c, const struct names *names,
                      struct op_send_entry *entry);
void rocketmq_end_transaction(struct rocketmq_call *c);

/* ---- recall.c ---- */

void rocketmq_recall_message(struct rocketmq_call *c);

/* ---- receive.c ---- */

void rocketmq_receive_message(struct rocketmq_call *c);

/* ---- settle.c ---- */

void rocketmq_ack_message(struct rocketmq_call *c);
void rocketmq_change_invisible_duration(struct rocketmq_call *c);
void rocketmq_forward_to_dead_letters(struct rocketmq_call *c);

/* ---- session.c ---- */

void rocketmq_heartbeat(struct rocketmq_call *c);
void rocketmq_client_termination(struct rocketmq_call *c);

#endif
