/* push_secret.c: see push_secret.h. */
#include "proto/push_secret.h"

#include "proto/encoding.h"
#include "proto/limits.h"
#include "proto/secret.h"

#include <string.h>

static size_t append(uint8_t *to, struct slice part, size_t longest)
{
    size_t len = part.len < longest ? part.len : longest;

    if (len > 0) {
        memcpy(to, part.data, len);
    }
    return len;
}

void push_secret_derive(const char *key_secret, struct slice queue, struct slice salt,
                        uint8_t out[PUSH_SECRET_BYTES])
{
    static const char prefix[] = "holdfast push";
    uint8_t input[sizeof prefix + LIMIT_QUEUE_NAME + 1 + LIMIT_SALT] = {0};
    size_t len = sizeof prefix;

    _Static_assert(PUSH_SECRET_BYTES == SECRET_HASH_BYTES, "the secret is one hash");
    memcpy(input, prefix, sizeof prefix);
    len += append(input + len, queue, LIMIT_QUEUE_NAME) + 1;
    len += append(input + len, salt, LIMIT_SALT);
    secret_hmac(slice_text(key_secret), slice_of(input, len), out);
}

void push_secret_text(const char *key_secret, struct slice queue, struct slice salt,
                      char out[PUSH_SECRET_TEXT_BYTES])
{
    uint8_t key[PUSH_SECRET_BYTES];

    push_secret_derive(key_secret, queue, salt, key);
    (void)encoding_to_base64(slice_of(key, sizeof key), stpcpy(out, "whsec_"));
    secret_wipe(key, sizeof key);
}
