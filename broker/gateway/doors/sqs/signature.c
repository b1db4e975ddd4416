/* signature.c: see signature.h.
 *
 * The signer and we write the same text, the canonical request, and hash it:
 *
 *     POST
 *     /                                  path
 *                                        query, sorted
 *     host:127.0.0.1:7480                the headers that are signed
 *     x-amz-date:20261224T120000Z
 *
 *     host;x-amz-date                    their names
 *     9f86d081884c7d659a2feaa0c55ad015   SHA-256 of the body */
#include "broker/gateway/doors/sqs/signature.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/call/http_sign.h"
#include "proto/secret.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define ALGORITHM "AWS4-HMAC-SHA256"
#define SKEW_S    900 /* as long a signature holds, and as far as clocks may differ */
#define HASH_TEXT HTTP_SIGN_BYTES

struct signature {
    char credential[ACCESS_KEY_ID_BYTES + 96]; /* ID/20261224/REGION/sqs/aws4_request */
    char names[1024];                          /* of the signed headers: a;b;c */
    char text[HASH_TEXT];
    char time[20]; /* 20261224T120000Z */
    long holds_s;
};

/* ---- what the request says of its signature ---- */

/* Copy a part of the header. False: it is missing or too long. */
static bool read_part(const char *header, const char *name, char *out, size_t size)
{
    struct slice part = http_sign_part(header, name);

    return part.len > 0 && (size_t)snprintf(out, size, "%.*s", (int)part.len,
                                            (const char *)part.data) < size;
}

static bool copy(const char *text, char *out, size_t size)
{
    if (text == NULL || strlen(text) >= size) {
        return false;
    }
    memcpy(out, text, strlen(text) + 1);
    return true;
}

static bool read_signature(const struct http_request *http, const char *header,
                           struct signature *s)
{
    const char *holds;

    s->holds_s = SKEW_S;
    if (header != NULL) {
        return read_part(header, "Credential=", s->credential, sizeof s->credential) &&
               read_part(header, "SignedHeaders=", s->names, sizeof s->names) &&
               read_part(header, "Signature=", s->text, sizeof s->text) &&
               copy(http_header(http, "X-Amz-Date"), s->time, sizeof s->time);
    }
    holds = http_parameter(http, "X-Amz-Expires");
    if (holds != NULL) {
        s->holds_s = strtol(holds, NULL, 10);
    }
    return copy(http_parameter(http, "X-Amz-Credential"), s->credential,
                sizeof s->credential) &&
           copy(http_parameter(http, "X-Amz-SignedHeaders"), s->names,
                sizeof s->names) &&
           copy(http_parameter(http, "X-Amz-Signature"), s->text, sizeof s->text) &&
           copy(http_parameter(http, "X-Amz-Date"), s->time, sizeof s->time);
}

static bool is_recent(const struct signature *s)
{
    struct tm t = {0};
    const char *end = strptime(s->time, "%Y%m%dT%H%M%SZ", &t);
    time_t now = time(NULL);

    return end != NULL && *end == '\0' && timegm(&t) <= now + SKEW_S &&
           timegm(&t) >= now - s->holds_s;
}

/* ---- the canonical request ---- */

static void write_raw(struct op_buffer *out, const char *text)
{
    op_buffer_append(out, text, strlen(text));
}

/* A value without spaces at its ends, and with single ones within. */
static void write_trimmed(struct op_buffer *out, const char *value)
{
    bool space = false;
    bool begun = false;

    for (; *value != '\0'; value++) {
        if (*value == ' ' || *value == '\t') {
            space = begun;
            continue;
        }
        if (space) {
            write_raw(out, " ");
        }
        op_buffer_append(out, value, 1);
        space = false;
        begun = true;
    }
}

static void write_headers(struct op_buffer *out, const struct http_request *http,
                          const char *names)
{
    char name[128];

    while (*names != '\0') {
        size_t len = strcspn(names, ";");
        const char *value;

        if (len < sizeof name) {
            memcpy(name, names, len);
            name[len] = '\0';
            value = http_header(http, name);
            write_raw(out, name);
            write_raw(out, ":");
            write_trimmed(out, value != NULL ? value : "");
            write_raw(out, "\n");
        }
        names += len + (names[len] == ';');
    }
}

static void hash_text(struct slice bytes, char out[HASH_TEXT])
{
    uint8_t hash[SECRET_HASH_BYTES];

    secret_hash(bytes, hash);
    (void)encoding_to_hex(slice_of(hash, sizeof hash), out);
}

/* Its hash; false: out of memory. */
static bool canonical(struct http_request *http, const struct signature *s,
                      char out[HASH_TEXT])
{
    struct op_buffer b = {0}, path = {0};
    char body[HASH_TEXT];
    bool whole;

    write_raw(&b, http->method);
    write_raw(&b, "\n");
    /* Signers encode the path as it was sent, which is encoded. */
    http_sign_path(http, &path);
    http_sign_encode(&b, (char *)path.data, path.len, true);
    write_raw(&b, "\n");
    http_sign_query(http, "X-Amz-Signature", false, &b);
    write_raw(&b, "\n");
    write_headers(&b, http, s->names);
    write_raw(&b, "\n");
    write_raw(&b, s->names);
    write_raw(&b, "\n");
    hash_text(http->body, body);
    write_raw(&b, body);
    whole = !b.failed && !path.failed;
    if (whole) {
        hash_text(slice_of(b.data, b.len), out);
    }
    op_buffer_done(&path);
    op_buffer_done(&b);
    return whole;
}

/* ---- the signature ---- */

bool sqs_signature_check(struct http_request *http, const char *key_secret,
                         char token[ACCESS_KEY_SECRET_BYTES],
                         struct sqs_refusal *refusal)
{
    const char *header = http_header(http, "Authorization");
    struct signature s = {0};
    char hash[HASH_TEXT], expected[HASH_TEXT], text[512];
    char first[ACCESS_KEY_SECRET_BYTES + 4];
    const char *scope;

    token[0] = '\0';
    header = header != NULL && strncmp(header, ALGORITHM, strlen(ALGORITHM)) == 0
                 ? header
                 : NULL;
    if (header == NULL && http_parameter(http, "X-Amz-Signature") == NULL) {
        return true;
    }
    if (!read_signature(http, header, &s) ||
        (scope = http_sign_scope(s.credential)) == NULL) {
        return sqs_fault_set(refusal, FAULT_SIGNATURE,
                             "the request lacks a part of its signature");
    }
    if (!is_recent(&s)) {
        return sqs_fault_set(
            refusal, FAULT_SIGNATURE,
            "the request was signed at %s: the clock of its sender is wrong, "
            "or it comes too late",
            s.time);
    }
    if (!canonical(http, &s, hash)) {
        return sqs_fault_set(refusal, FAULT_UNAVAILABLE, "out of memory");
    }
    access_key_secret(
        key_secret, slice_of(s.credential, (size_t)(scope - s.credential) - 1), token);
    (void)snprintf(text, sizeof text, ALGORITHM "\n%s\n%s\n%s", s.time, scope, hash);
    (void)snprintf(first, sizeof first, "AWS4%s", token);
    http_sign(first, scope, slice_text(text), expected);
    secret_wipe(first, sizeof first);
    if (http_sign_matches(slice_text(s.text), expected)) {
        return true;
    }
    token[0] = '\0';
    return sqs_fault_set(refusal, FAULT_SIGNATURE, HTTP_SIGN_MISMATCH);
}
