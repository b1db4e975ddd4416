/* signature.c: see signature.h. */
#include "broker/gateway/doors/rocketmq/signature.h"

#include "broker/gateway/call/http_sign.h"
#include "proto/secret.h"

#include <string.h>

#define ALGORITHM "MQv2-HMAC-SHA1 "

/* The client for Go writes "ID/REGION/Rocketmq". An id may have slashes itself. */
static struct slice id_of(struct slice credential)
{
    const struct slice end = slice_text("/Rocketmq");
    const uint8_t *slash = NULL;

    if (credential.len > end.len &&
        memcmp(credential.data + credential.len - end.len, end.data, end.len) == 0) {
        slash = memrchr(credential.data, '/', credential.len - end.len);
    }
    return slash != NULL ? slice_of(credential.data, (size_t)(slash - credential.data))
                         : credential;
}

bool rocketmq_signature_check(const struct grpc_call *call, const char *key_secret,
                              char token[ACCESS_KEY_SECRET_BYTES])
{
    const char *header = call->headers[GRPC_AUTHORIZATION];
    const char *time = call->headers[GRPC_DATE_TIME];
    uint8_t signature[SECRET_SHA1_BYTES];
    uint8_t given[SECRET_SHA1_BYTES];
    struct slice id, text;

    token[0] = '\0';
    if (header == NULL || strncmp(header, ALGORITHM, strlen(ALGORITHM)) != 0) {
        return true;
    }
    id = id_of(http_sign_part(header, "Credential="));
    text = http_sign_part(header, "Signature=");
    if (id.len == 0) { /* a client without a key may sign with an empty one */
        return true;
    }
    if (id.len >= ACCESS_KEY_ID_BYTES || text.len != 2 * sizeof given ||
        !encoding_from_hex(text, given)) {
        return false;
    }
    access_key_secret(key_secret, id, token);
    secret_hmac_sha1(slice_text(token), slice_text(time != NULL ? time : ""),
                     signature);
    if (secret_equal(given, signature, sizeof given)) {
        return true;
    }
    token[0] = '\0';
    return false;
}
