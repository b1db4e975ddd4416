/* http_sign.h: what the request signatures of SQS, MNS and RocketMQ have in common. */
#ifndef HF_BROKER_GATEWAY_CALL_HTTP_SIGN_H
#define HF_BROKER_GATEWAY_CALL_HTTP_SIGN_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/net/http.h"
#include "proto/secret.h"

#include <time.h>

/* How far the time of a signature may be from the gateway's. */
#define HTTP_SIGN_SKEW_S 900

#define HTTP_SIGN_MISMATCH                                                             \
    "the signature does not match this key: check its secret, and that the "           \
    "gateways and 'holdfast user key' use the same key secret"

/* Call this for a request that is signed. Without a key secret it returns false: the key is
 * ignored, and an error about the call's login or permissions says so. */
bool http_sign_is_checked(struct call *call, const char *key_secret);
/* Write the audit line for a rejected signature. `id` is the key that it claims, if any. */
void http_sign_log_failure(const struct call *call, struct slice id);

/* Read 20261224T120000Z, or a date as in HTTP or mail headers. */
bool http_sign_time(const char *text, time_t *out);
/* The value after `name` in an Authorization header, up to a comma or a space. Absent if
 * the header lacks it. */
struct slice http_sign_part(const char *header, const char *name);
/* Find the scope in "ID/DAY/REGION/SERVICE/END", where the id may contain slashes. NULL:
 * the credential has too few parts. */
const char *http_sign_scope(const char *credential);
/* Compare in constant time. */
bool http_sign_matches(struct slice given, const char *expected);

/* Percent-encode everything but letters, digits and -_.~, and / with `slashes`. */
void http_sign_encode(struct op_buffer *out, const char *text, size_t len,
                      bool slashes);
void http_sign_path(const struct http_request *http, struct op_buffer *out);
/* Write the sorted, encoded query without the parameter `except`, which may be NULL. With
 * `lower`, names are in lower case and an empty value has no equals sign. */
void http_sign_query(struct http_request *http, const char *except, bool lower,
                     struct op_buffer *out);

/* Sign `text` with a key derived from `secret` by one HMAC for each part of the scope, such
 * as 20261224/eu-west-1/sqs/aws4_request. */
#define HTTP_SIGN_BYTES HEX_BYTES(SECRET_HASH_BYTES)
void http_sign(const char *secret, const char *scope, struct slice text,
               char out[HTTP_SIGN_BYTES]);

#endif
