/* sign.h: the three headers of Standard Webhooks. The signature covers the message's id, the time
 * and the body, and no other header. */
#ifndef HF_BROKER_GATEWAY_PUSH_SIGN_H
#define HF_BROKER_GATEWAY_PUSH_SIGN_H

#include "proto/buffer.h"
#include "proto/secret.h"

struct push_keys {
    bool sign; /* false: the target is unsigned */
    uint8_t current[SECRET_HASH_BYTES];
    uint8_t previous[SECRET_HASH_BYTES];
    int64_t previous_until_ms; /* cluster time; 0: there is no previous key */
};

/* Append the headers to a list of headers.h. A failed allocation sets headers->failed. */
void push_sign(const struct push_keys *keys, const char *id, int64_t now_ms,
               struct slice body, struct op_buffer *headers);

#endif
