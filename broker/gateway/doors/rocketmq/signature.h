/* signature.h: who sent a call: `authorization: MQv2-HMAC-SHA1 Credential=ID,
 * SignedHeaders=x-mq-date-time, Signature=HEX`.
 *
 * RocketMQ's clients sign only the time, in a zone that they do not name. So a signature is valid
 * for any call while that is the local time somewhere, up to a day, and only TLS protects it. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_SIGNATURE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_SIGNATURE_H

#include "broker/gateway/doors/rocketmq/call.h"
#include "proto/access_key.h"

/* Write the token of the key that signed the call; "": it is not signed, or `key_secret` is
 * "". Returns NULL, or why the signature is rejected. The cluster decides whether the key is
 * still valid. */
const char *rocketmq_signature_check(struct rocketmq_call *c, const char *key_secret,
                                     char token[ACCESS_KEY_SECRET_BYTES]);

#endif
