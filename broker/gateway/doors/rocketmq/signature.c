/* signature.c: see signature.h. */
#include "broker/gateway/doors/rocketmq/signature.h"

#include "broker/gateway/codec/encode.h"
#include "proto/secret.h"

#include <string.h>
#include <strings.h>

#define ALGORITHM "MQv2-HMAC-SHA1 "

/* The value behind `name`, up to a comma or a space. */
static struct slice part(const char *header, const char *name)
{
    const char *at = strstr(header, name);

    at = at != NULL ? at + strlen(name) : "";
    return slice_of(at, strcspn(at, ", "));
}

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
    char expected[HEX_BYTES(SECRET_SHA1_BYTES)];
    char given[sizeof expected] = "";
    struct slice id, text;

    token[0] = '\0';
    if (header == NULL || strncmp(header, ALGORITHM, strlen(ALGORITHM)) != 0) {
        return true;
    }
    id = id_of(part(header, "Credential="));
    text = part(header, "Signature=");
    if (id.len == 0) { /* a client without a key may sign with an empty one */
        return true;
    }
    if (id.len >= ACCESS_KEY_ID_BYTES || text.len != sizeof given - 1) {
        return false;
    }
    for (uint32_t i = 0; i < text.len; i++) {
        given[i] = (char)(text.data[i] >= 'A' && text.data[i] <= 'F' ? text.data[i] + 32
                                                                     : text.data[i]);
    }
    access_key_secret(key_secret, id, token);
    secret_hmac_sha1(slice_text(token), slice_text(time != NULL ? time : ""),
                     signature);
    (void)hex_write(slice_of(signature, sizeof signature), expected);
    if (secret_equal((const uint8_t *)given, (const uint8_t *)expected,
                     sizeof expected)) {
        return true;
    }
    token[0] = '\0';
    return false;
}
