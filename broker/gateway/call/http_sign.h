/* http_sign.h: what the signatures of several protocols have in common: path and query
 * written anew, encoded and in order, and a key for each day, made of the secret. */
#ifndef HF_BROKER_GATEWAY_CALL_HTTP_SIGN_H
#define HF_BROKER_GATEWAY_CALL_HTTP_SIGN_H

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/net/http.h"
#include "proto/secret.h"

/* All but letters, digits and -_.~ becomes %XX. */
void http_sign_encode(struct op_buffer *out, const char *text, size_t len,
                      bool slashes);
void http_sign_path(const struct http_request *http, struct op_buffer *out);
/* Without the parameter `except`, which may be NULL. lower: names become lower case, and an
 * equals sign stands before a value only. */
void http_sign_query(struct http_request *http, const char *except, bool lower,
                     struct op_buffer *out);

/* The scope is like 20261224/eu-west-1/sqs/aws4_request: each part is signed with the key of
 * the part before, first with `secret`, at last the text. */
#define HTTP_SIGN_BYTES HEX_BYTES(SECRET_HASH_BYTES)
void http_sign(const char *secret, const char *scope, struct slice text,
               char out[HTTP_SIGN_BYTES]);

#endif
