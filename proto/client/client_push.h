/* client_push.h: what a gateway adds to a consumer that delivers to a push target. */
#ifndef HF_PROTO_CLIENT_CLIENT_PUSH_H
#define HF_PROTO_CLIENT_CLIENT_PUSH_H

#include "proto/status.h" /* before holdfast.h, which then leaves its copy out */
#include "proto/holdfast.h"

#include <stdbool.h>
#include <stdint.h>

/* Receive for this version of the queue's target. Call it before the next poll after
 * hf_consumer_open. Once the version is stale, on_error gets HF_E_PUSH_TARGET_CHANGED. */
void client_consumer_push(struct hf_consumer *consumer, uint64_t version);

/* Inside on_message: is the message a probe of the circuit breaker? */
bool client_consumer_is_probe(const struct hf_consumer *consumer);
/* Inside on_message: would a failure reach the queue's max_failures? */
bool client_consumer_is_last_try(const struct hf_consumer *consumer);

/* Inside on_message: the message as the cluster sent it, with the fields that hf_message lacks. */
struct op_message;
const struct op_message *client_consumer_received(const struct hf_consumer *consumer);

/* hf_consumer_settle_entry with two more fields of SETTLE. */
struct client_settlement {
    enum hf_outcome outcome;
    struct hf_settle_entry entry;
    bool untouched; /* only with HF_OUTCOME_RELEASE */
    bool backoff;
};
int client_consumer_settle(struct hf_consumer *consumer,
                           const struct client_settlement *how);

/* Raise the concurrency. */
void client_consumer_widen(struct hf_consumer *consumer, unsigned concurrency);
/* hf_consumer_stop for a program that does not call hf_poll. Not inside a callback. */
void client_consumer_retire(struct hf_consumer *consumer);
/* Once a stopped consumer is not busy, hf_consumer_close does not wait. */
bool client_consumer_is_busy(const struct hf_consumer *consumer);

#endif
