/* client_push.h: what a gateway adds to a consumer that delivers to a push target. */
#ifndef HF_PROTO_CLIENT_CLIENT_PUSH_H
#define HF_PROTO_CLIENT_CLIENT_PUSH_H

#include <stdbool.h>
#include <stdint.h>

struct hf_consumer;

/* Receive for this version of the queue's target. Call it before the next poll after
 * hf_consumer_open. Once the version is stale, on_error gets HF_E_PUSH_TARGET_CHANGED. */
void client_consumer_push(struct hf_consumer *consumer, uint64_t version);

/* Inside on_message: is the message a probe of the circuit breaker? */
bool client_consumer_is_probe(const struct hf_consumer *consumer);

#endif
