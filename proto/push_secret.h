/* push_secret.h: the secret that signs the requests of a push target (Standard Webhooks).
 *
 *     HMAC-SHA-256(key secret, "holdfast push", 0, queue, 0, salt)
 *
 * The cluster stores only the salt, so no log or backup holds the secret. The id of an access
 * key (access_key.h) has no zero byte, so the two kinds of secret never coincide. */
#ifndef HF_PROTO_PUSH_SECRET_H
#define HF_PROTO_PUSH_SECRET_H

#include "proto/slice.h"

#define PUSH_SALT_BYTES        16u
#define PUSH_SECRET_BYTES      32u
#define PUSH_SECRET_TEXT_BYTES 51u

/* The key of the signature's HMAC. */
void push_secret_derive(const char *key_secret, struct slice queue, struct slice salt,
                        uint8_t out[PUSH_SECRET_BYTES]);

/* The form that receivers are given: "whsec_" and the key in base64. */
void push_secret_text(const char *key_secret, struct slice queue, struct slice salt,
                      char out[PUSH_SECRET_TEXT_BYTES]);

#endif
