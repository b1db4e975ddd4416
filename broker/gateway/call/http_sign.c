/* http_sign.c: see http_sign.h. */
#include "broker/gateway/call/http_sign.h"

#include "broker/base/audit_line.h"
#include "broker/gateway/codec/http_date.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool http_sign_is_checked(struct call *call, const char *key_secret)
{
    call->key_ignored = key_secret[0] == '\0';
    return !call->key_ignored;
}

void http_sign_log_failure(const struct call *call, struct slice id)
{
    const struct visitor *v = call->visitor;
    const uint8_t *at = id.len > 0 ? memchr(id.data, '@', id.len) : NULL;
    char room[VISITOR_ADDRESS];
    struct audit_event event = {.from = visitor_address(v, room),
                                .op = slice_text("SIGNATURE"),
                                .target = slice_text(v->door != NULL ? v->door : "")};

    /* Text that is no key id may be a secret that was pasted into the wrong setting. */
    if (at != NULL) {
        event.user = slice_of(id.data, (size_t)(at - id.data));
        event.credential = slice_text(
            arena_print(call->arena, "key:%.*s", (int)id.len, (const char *)id.data));
    }
    audit_line(&event, status_name(HF_E_AUTH_FAILED));
}

bool http_sign_time(const char *text, time_t *out)
{
    return http_date_read(text, HTTP_DATE_COMPACT | HTTP_DATE_STANDARD | HTTP_DATE_MAIL,
                          out);
}

void http_sign_encode(struct op_buffer *out, const char *text, size_t len, bool slashes)
{
    char code[4];

    for (size_t i = 0; i < len; i++) {
        unsigned char at = (unsigned char)text[i];

        if (isalnum(at) || (at != '\0' && strchr("-_.~", at) != NULL) ||
            (slashes && at == '/')) {
            op_buffer_append(out, &text[i], 1);
        } else {
            (void)snprintf(code, sizeof code, "%%%02X", at);
            op_buffer_append(out, code, 3);
        }
    }
}

void http_sign_path(const struct http_request *http, struct op_buffer *out)
{
    http_sign_encode(out, http->path, strlen(http->path), true);
}

struct pair {
    const char *name, *value;
};

struct query {
    struct http_request *http;
    const char *except;
    bool lower;
    struct pair *pairs; /* NULL: they are only counted */
    size_t count;
    bool failed;
};

static const char *encoded(struct query *q, const char *text, size_t len, bool lower)
{
    struct op_buffer b = {0};
    char *kept;

    http_sign_encode(&b, text, len, false);
    op_buffer_append(&b, "", 1);
    kept = b.failed ? NULL : arena_copy(&q->http->arena, b.data, b.len);
    op_buffer_done(&b);
    q->failed = q->failed || kept == NULL;
    for (char *at = kept; lower && at != NULL && *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    return kept;
}

static void take_pair(void *ctx, const char *name, const char *text, size_t len)
{
    struct query *q = ctx;

    if (q->except != NULL && strcmp(name, q->except) == 0) {
        return;
    }
    if (q->pairs != NULL) {
        q->pairs[q->count].name = encoded(q, name, strlen(name), q->lower);
        q->pairs[q->count].value = encoded(q, text, len, false);
    }
    q->count++;
}

static int by_name(const void *a, const void *b)
{
    const struct pair *x = a;
    const struct pair *y = b;
    int order = strcmp(x->name, y->name);

    return order != 0 ? order : strcmp(x->value, y->value);
}

void http_sign_query(struct http_request *http, const char *except, bool lower,
                     struct op_buffer *out)
{
    struct query q = {.http = http, .except = except, .lower = lower};

    http_query(http, take_pair, &q);
    if (q.count == 0) {
        return;
    }
    q.pairs = arena_get(&http->arena, q.count * sizeof *q.pairs);
    q.count = 0;
    q.failed = q.pairs == NULL;
    if (!q.failed) {
        http_query(http, take_pair, &q);
    }
    if (q.failed) {
        out->failed = true;
        return;
    }
    qsort(q.pairs, q.count, sizeof *q.pairs, by_name);
    for (size_t i = 0; i < q.count; i++) {
        op_buffer_append(out, "&", i > 0);
        op_buffer_append(out, q.pairs[i].name, strlen(q.pairs[i].name));
        op_buffer_append(out, "=", !lower || *q.pairs[i].value != '\0');
        op_buffer_append(out, q.pairs[i].value, strlen(q.pairs[i].value));
    }
}

struct slice http_sign_part(const char *header, const char *name)
{
    const char *at = strstr(header, name);

    return at != NULL ? slice_of(at + strlen(name), strcspn(at + strlen(name), ", "))
                      : (struct slice){0};
}

const char *http_sign_scope(const char *credential)
{
    const char *at = credential + strlen(credential);

    for (int parts = 0; parts < 4 && at > credential; parts++) {
        do {
            at--;
        } while (at > credential && *at != '/');
    }
    return at > credential ? at + 1 : NULL;
}

bool http_sign_matches(struct slice given, const char *expected)
{
    return given.len > 0 && given.len == strlen(expected) &&
           secret_equal(given.data, (const uint8_t *)expected, given.len);
}

void http_sign(const char *secret, const char *scope, struct slice text,
               char out[HTTP_SIGN_BYTES])
{
    uint8_t key[SECRET_HASH_BYTES];
    uint8_t signature[SECRET_HASH_BYTES];
    struct slice with = slice_text(secret);

    while (*scope != '\0') {
        size_t len = strcspn(scope, "/");
        uint8_t next[SECRET_HASH_BYTES];

        secret_hmac(with, slice_of(scope, len), next);
        memcpy(key, next, sizeof key);
        with = slice_of(key, sizeof key);
        scope += len + (scope[len] == '/');
    }
    secret_hmac(with, text, signature);
    (void)encoding_to_hex(slice_of(signature, sizeof signature), out);
    secret_wipe(key, sizeof key);
}
