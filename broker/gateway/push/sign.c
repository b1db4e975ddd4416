/* sign.c: see sign.h. */
#include "broker/gateway/push/sign.h"

#include "broker/gateway/push/headers.h"

#include <inttypes.h>
#include <stdio.h>

#define VERSION         "v1,"
#define SIGNATURE_BYTES (sizeof VERSION + BASE64_BYTES(SECRET_HASH_BYTES))

/* Returns the end of what it wrote. */
static char *write_signature(const uint8_t key[SECRET_HASH_BYTES],
                             const struct op_buffer *content, char *out)
{
    uint8_t digest[SECRET_HASH_BYTES];

    secret_hmac(slice_of(key, SECRET_HASH_BYTES), slice_of(content->data, content->len),
                digest);
    out = stpcpy(out, VERSION);
    return out + encoding_to_base64(slice_of(digest, sizeof digest), out);
}

void push_sign(const struct push_keys *keys, const char *id, int64_t now_ms,
               struct slice body, struct op_buffer *headers)
{
    struct op_buffer content = {0};
    char signatures[2 * SIGNATURE_BYTES];
    char time[24];

    push_header_add(headers, "webhook-id", slice_text(id));
    push_header_add_number(headers, "webhook-timestamp", now_ms / 1000);
    if (!keys->sign) {
        return;
    }
    (void)snprintf(time, sizeof time, ".%" PRId64 ".", now_ms / 1000);
    op_buffer_append(&content, id, strlen(id));
    op_buffer_append(&content, time, strlen(time));
    op_buffer_append(&content, body.data, body.len);
    if (content.failed) {
        headers->failed = true;
    } else {
        char *end = write_signature(keys->current, &content, signatures);

        if (now_ms < keys->previous_until_ms) {
            *end++ = ' ';
            (void)write_signature(keys->previous, &content, end);
        }
        push_header_add_plain(headers, "webhook-signature", slice_text(signatures));
    }
    op_buffer_done(&content);
}
