/* signature.h: who sent a call: `authorization: MQv2-HMAC-SHA1 Credential=ID,
 * SignedHeaders=x-mq-date-time, Signature=HEX`.
 *
 * Only the time is signed, and that is the client's local one, so its age is not judged:
 * who can read a call on its way can send others in its name. Use TLS. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_SIGNATURE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_SIGNATURE_H

#include "broker/gateway/net/grpc.h"
#include "proto/access_key.h"

#include <stdbool.h>

/* Write the token of the key that signed the call; "": it is not signed. False: the
 * signature is wrong. Whether the key still holds is for the cluster to say. */
bool rocketmq_signature_check(const struct grpc_call *call, const char *key_secret,
                              char token[ACCESS_KEY_SECRET_BYTES]);

#endif
