/* signature.c: see signature.h.
 *
 * The signer and we write the same text. In the first form (HMAC-SHA1):
 *
 *     GET
 *                                        Content-MD5, Content-Type
 *     Thu, 24 Dec 2026 14:27:21 GMT      Date
 *     x-mns-version:2015-06-06           every header that begins with x-mns-, sorted
 *     /queues/mail/messages?waitseconds=30    as it was sent
 *
 * In the second (HMAC-SHA-256, with a key for each day) path, query and headers are written
 * anew, in order and encoded. */
#include "broker/gateway/doors/mns/signature.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/call/http_sign.h"
#include "broker/gateway/codec/http_date.h"
#include "proto/secret.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define FORM_1      "MNS "
#define FORM_2      "MNS4-HMAC-SHA256 "
#define HEADERS_MAX 32u
#define OWN_HEADERS "x-mns-"

static void write_line(struct op_buffer *out, const char *text)
{
    op_buffer_append(out, text, strlen(text));
    op_buffer_append(out, "\n", 1);
}

/* ---- headers ---- */

struct header {
    const char *name, *value;
};

struct headers {
    struct mns_call *call;
    bool content; /* also those of the content */
    struct header list[HEADERS_MAX];
    unsigned count;
};

static void take_header(void *ctx, const char *name, const char *value)
{
    struct headers *h = ctx;
    bool content =
        strcasecmp(name, "Content-MD5") == 0 || strcasecmp(name, "Content-Type") == 0;
    char *lower;

    if (h->count == HEADERS_MAX ||
        (strncasecmp(name, OWN_HEADERS, strlen(OWN_HEADERS)) != 0 &&
         !(h->content && content))) {
        return;
    }
    lower = arena_copy(h->call->call.arena, name, strlen(name) + 1);
    if (lower == NULL) {
        return;
    }
    for (char *at = lower; *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    h->list[h->count++] = (struct header){lower, value};
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct header *)a)->name, ((const struct header *)b)->name);
}

static void write_headers(struct mns_call *c, bool content, struct op_buffer *out)
{
    struct headers h = {.call = c, .content = content};

    http_headers(c->call.http, take_header, &h);
    qsort(h.list, h.count, sizeof *h.list, by_name);
    for (unsigned i = 0; i < h.count; i++) {
        op_buffer_append(out, h.list[i].name, strlen(h.list[i].name));
        op_buffer_append(out, ":", 1);
        write_line(out, h.list[i].value);
    }
}

static void write_header(const struct mns_call *c, const char *name,
                         struct op_buffer *out)
{
    const char *value = http_header(c->call.http, name);

    write_line(out, value != NULL ? value : "");
}

/* ---- the date ---- */

/* A client that cannot set Date, such as a browser, sends x-mns-date in its place. */
static const char *date_header(const struct mns_call *c)
{
    return http_header(c->call.http, "Date") != NULL ? "Date" : "x-mns-date";
}

static bool read_date(const struct mns_call *c, struct tm *out,
                      struct mns_refusal *refusal)
{
    const char *text = http_header(c->call.http, date_header(c));
    time_t now = time(NULL);
    time_t then;

    if (text == NULL) {
        return mns_fault_set(refusal, MNS_FAULT_NO_DATE,
                             "a signed request needs a Date");
    }
    if (!http_date_read(text, HTTP_DATE_STANDARD, &then)) {
        return mns_fault_set(refusal, MNS_FAULT_DATE,
                             "the Date must have the form Thu, 24 Dec 2026 14:27:21 "
                             "GMT");
    }
    (void)gmtime_r(&then, out); /* The year has at most four digits. */
    return (then <= now + HTTP_SIGN_SKEW_S && then >= now - HTTP_SIGN_SKEW_S) ||
           mns_fault_set(refusal, MNS_FAULT_TIME,
                         "the request was signed at %.40s: the client's clock is "
                         "wrong, or the request has expired",
                         text);
}

/* ---- the first form: MNS ID:SIGNATURE ---- */

static bool is_signed_1(struct mns_call *c, const char *secret, const char *prefix,
                        struct slice given)
{
    struct op_buffer text = {0};
    uint8_t hash[SECRET_SHA1_BYTES];
    char expected[BASE64_BYTES(sizeof hash)] = "";

    write_line(&text, c->call.http->method);
    write_header(c, "Content-MD5", &text);
    write_header(c, "Content-Type", &text);
    write_header(c, date_header(c), &text);
    write_headers(c, false, &text);
    op_buffer_append(&text, prefix, strlen(prefix));
    op_buffer_append(&text, c->call.http->target, strlen(c->call.http->target));
    if (!text.failed) {
        secret_hmac_sha1(slice_text(secret), slice_of(text.data, text.len), hash);
        (void)encoding_to_base64(slice_of(hash, sizeof hash), expected);
    }
    c->call.arena->failed |= text.failed; /* so that the error names the cause */
    op_buffer_done(&text);
    return http_sign_matches(given, expected);
}

/* ---- the second: Credential=ID/DAY/REGION/mns/aliyun_v4_request,Signature=HEX ---- */

static bool is_signed_2(struct mns_call *c, const char *secret, const char *scope,
                        const struct tm *date, const char *prefix, struct slice given)
{
    struct op_buffer text = {0};
    char first[ACCESS_KEY_SECRET_BYTES + 16], time_text[32], expected[HTTP_SIGN_BYTES];
    bool sound;

    (void)snprintf(first, sizeof first, "aliyun_v4%s", secret);
    (void)strftime(time_text, sizeof time_text, "%Y%m%dT%H%M%SZ", date);
    write_line(&text, "MNS4-HMAC-SHA256");
    write_line(&text, time_text);
    write_line(&text, scope);
    write_line(&text, c->call.http->method);
    op_buffer_append(&text, prefix, strlen(prefix));
    http_sign_path(c->call.http, &text);
    op_buffer_append(&text, "\n", 1);
    http_sign_query(c->call.http, NULL, true, &text);
    op_buffer_append(&text, "\n", 1);
    write_headers(c, true, &text);
    op_buffer_append(&text, "\n", 1);
    sound = !text.failed;
    if (sound) {
        http_sign(first, scope, slice_of(text.data, text.len), expected);
    }
    c->call.arena->failed |= text.failed;
    op_buffer_done(&text);
    secret_wipe(first, sizeof first);
    return sound && http_sign_matches(given, expected);
}

/* ---- both forms ---- */

struct signature {
    struct slice id;
    const char *scope; /* NULL in the first form */
    struct slice text;
};

static bool read_2(struct mns_call *c, const char *header, struct signature *s,
                   struct mns_refusal *refusal)
{
    struct slice part = http_sign_part(header, "Credential=");
    const char *credential =
        part.len > 0
            ? arena_print(c->call.arena, "%.*s", (int)part.len, (const char *)part.data)
            : "";

    s->text = http_sign_part(header, "Signature=");
    s->scope = http_sign_scope(credential);
    if (s->scope == NULL || s->text.data == NULL) {
        return mns_fault_set(refusal, MNS_FAULT_AUTHORIZATION,
                             "Authorization must have a Credential and a Signature");
    }
    s->id = slice_of(credential, (size_t)(s->scope - credential) - 1);
    return true;
}

static bool read_1(const char *header, struct signature *s, struct mns_refusal *refusal)
{
    const char *colon = strrchr(header, ':'); /* base64 has none */

    if (colon == NULL) {
        return mns_fault_set(refusal, MNS_FAULT_AUTHORIZATION,
                             "Authorization must be MNS KEY:SIGNATURE");
    }
    s->id = slice_of(header, (size_t)(colon - header));
    s->text = slice_text(colon + 1);
    return true;
}

/* Under a public path, clients sign with that prefix or without it. */
static bool is_signed(struct mns_call *c, const char *secret, const struct signature *s,
                      const struct tm *date)
{
    const char *const prefixes[] = {"", c->call.http->public_path};

    for (size_t i = 0; i < 2 && prefixes[i] != NULL; i++) {
        if (s->scope != NULL
                ? is_signed_2(c, secret, s->scope, date, prefixes[i], s->text)
                : is_signed_1(c, secret, prefixes[i], s->text)) {
            return true;
        }
    }
    return false;
}

bool mns_signature_check(struct mns_call *c, const char *key_secret,
                         char token[ACCESS_KEY_SECRET_BYTES],
                         struct mns_refusal *refusal)
{
    const char *header = http_header(c->call.http, "Authorization");
    bool second = header != NULL && strncmp(header, FORM_2, strlen(FORM_2)) == 0;
    struct signature s = {0};
    struct tm date;
    bool whole;

    token[0] = '\0';
    if (header == NULL || (!second && strncmp(header, FORM_1, strlen(FORM_1)) != 0) ||
        !http_sign_is_checked(&c->call, key_secret)) {
        return true;
    }
    whole = second ? read_2(c, header + strlen(FORM_2), &s, refusal)
                   : read_1(header + strlen(FORM_1), &s, refusal);
    if (read_date(c, &date, refusal) && whole) {
        access_key_secret(key_secret, s.id, token);
        if (is_signed(c, token, &s, &date)) {
            return true;
        }
        (void)mns_fault_set(refusal, MNS_FAULT_SIGNATURE, HTTP_SIGN_MISMATCH);
    }
    token[0] = '\0';
    http_sign_log_failure(&c->call, s.id);
    return false;
}
