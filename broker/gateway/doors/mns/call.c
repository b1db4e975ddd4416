/* call.c: see call.h. */
#include "broker/gateway/doors/mns/call.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/mns/changes.h"
#include "proto/limits.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* ---- answers ---- */

static void end(struct mns_call *c, unsigned code, const char *id,
                struct op_buffer *body)
{
    struct mns_call *next = mns_changes_leave(c);

    call_close(&c->call);
    http_add_header(c->call.http, "x-mns-request-id", id);
    http_add_header(c->call.http, "x-mns-version", MNS_VERSION);
    http_answer(c->call.http, code, "text/xml", body);
    if (next != NULL) {
        next->start(next);
    }
}

void mns_done(struct mns_call *c, unsigned code)
{
    mns_answer(c, code, &(struct op_buffer){0});
}

void mns_answer_empty(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    mns_done(ctx, 204);
}

void mns_answer(struct mns_call *c, unsigned code, struct op_buffer *body)
{
    char id[MNS_ID_BYTES];

    if (c->call.arena->failed) { /* a text in it may be missing */
        op_buffer_done(body);
        call_refuse_memory(&c->call);
        return;
    }
    mns_request_id(id);
    end(c, code, id, body);
}

void mns_refuse(struct mns_call *c, const struct mns_refusal *r)
{
    static const struct mns_refusal no_memory = {MNS_FAULT_UNAVAILABLE,
                                                 "the gateway is out of memory"};
    struct op_buffer body = {0};
    char id[MNS_ID_BYTES];

    if (c->call.arena->failed) { /* the request may only seem to be wrong */
        r = &no_memory;
    }
    mns_request_id(id);
    mns_open(&body, "Error");
    xml_text(&body, "Code", slice_text(mns_fault_code(r->fault)));
    xml_text(&body, "Message", slice_text(r->message));
    xml_text(&body, "RequestId", slice_text(id));
    xml_text(&body, "HostId", slice_text(http_base(c->call.http)));
    xml_close(&body, "Error");
    end(c, mns_fault_http(r->fault), id, &body);
}

void mns_refuse_with(struct mns_call *c, enum mns_fault fault, const char *format, ...)
{
    struct mns_refusal refusal = {.fault = fault};
    va_list args;

    va_start(args, format);
    (void)vsnprintf(refusal.message, sizeof refusal.message, format, args);
    va_end(args);
    xml_mend(refusal.message);
    mns_refuse(c, &refusal);
}

void mns_refuse_error(void *ctx, const struct op_error *error)
{
    struct mns_call *c = ctx;
    struct mns_refusal refusal;

    if (slice_equal(error->element, slice_text(CALL_NO_CREDENTIALS)) &&
        c->call.cluster == NULL && !c->call.key_ignored) {
        (void)mns_fault_set(
            &refusal,
            http_header(c->call.http, "Authorization") == NULL
                ? MNS_FAULT_NO_AUTHORIZATION
                : MNS_FAULT_AUTHORIZATION,
            "this gateway requires requests to be signed with an access key");
    } else {
        (void)mns_fault_from(&refusal, error);
    }
    mns_refuse(c, &refusal);
}

/* ---- parameters and numbers ---- */

struct wanted {
    struct mns_call *call;
    const char *name;
    struct slice found;
};

static void look(void *ctx, const char *name, const char *text, size_t len)
{
    struct wanted *w = ctx;

    if (w->found.data == NULL && strcasecmp(name, w->name) == 0) {
        const void *copy = arena_copy(w->call->call.arena, text, len);

        w->found = slice_of(copy, copy != NULL ? len : 0);
    }
}

struct slice mns_parameter(struct mns_call *c, const char *name)
{
    struct wanted w = {.call = c, .name = name};

    http_query(c->call.http, look, &w);
    return w.found;
}

bool mns_number(struct slice text, const char *name, int64_t low, int64_t high,
                int64_t *out, struct mns_refusal *refusal)
{
    int64_t number;

    while (text.len > 0 && isspace(text.data[0]) != 0) {
        text = slice_of(text.data + 1, text.len - 1);
    }
    while (text.len > 0 && isspace(text.data[text.len - 1]) != 0) {
        text.len--;
    }
    if (text.len == 0) {
        return true;
    }
    if (text.len > 1 && text.data[0] == '+' && text.data[1] != '-') {
        text = slice_of(text.data + 1, text.len - 1);
    }
    if (!signed_read(text, &number) || number < low || number > high) {
        return mns_fault_set(refusal, MNS_FAULT_ARGUMENT,
                             "%s must be a whole number from %" PRId64 " to %" PRId64,
                             name, low, high);
    }
    *out = number;
    return true;
}

/* ---- names ---- */

const char *mns_url(struct mns_call *c, const char *kind, struct slice name)
{
    char part[3 * LIMIT_QUEUE_NAME + 1] = "";
    char *end = part;

    /* Native names may contain slashes, and clients take the name after the last one. */
    for (uint32_t i = 0; i < name.len && i < LIMIT_QUEUE_NAME; i++) {
        if (name.data[i] == '/') {
            end = stpcpy(end, "%2F");
        } else {
            *end++ = (char)name.data[i];
        }
    }
    return arena_print(c->call.arena, "%s/%s/%s", http_base(c->call.http), kind, part);
}

const char *mns_subscription_url(struct mns_call *c, struct slice name)
{
    return arena_print(c->call.arena, "%s/subscriptions/%.*s",
                       mns_url(c, "topics", c->name), (int)name.len,
                       (const char *)name.data);
}
