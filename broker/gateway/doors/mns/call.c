/* call.c: see call.h. */
#include "broker/gateway/doors/mns/call.h"

#include "broker/gateway/codec/encode.h"
#include "proto/limits.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Without a slash at its end: with one, clients cannot read an error. */
#define NAMESPACE "http://mns.aliyuncs.com/doc/v1"
#define VERSION   "2015-06-06"

/* ---- answers ---- */

static void add_headers(const struct mns_call *c, char id[MNS_ID_BYTES])
{
    uint64_t number[2];

    unique_number(number);
    mns_id((struct message_id){.high = number[0], .low = number[1]}, id);
    http_add_header(c->http, "x-mns-request-id", id);
    http_add_header(c->http, "x-mns-version", VERSION);
}

void mns_done(struct mns_call *c, unsigned code)
{
    struct op_buffer nothing = {0};
    char id[MNS_ID_BYTES];

    add_headers(c, id);
    http_answer(c->http, code, "text/xml", &nothing);
}

void mns_answer(struct mns_call *c, unsigned code, struct op_buffer *body)
{
    char id[MNS_ID_BYTES];

    add_headers(c, id);
    http_answer(c->http, code, "text/xml", body);
}

void mns_open(struct op_buffer *body, const char *name)
{
    xml_raw(body, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<");
    xml_raw(body, name);
    xml_raw(body, " xmlns=\"" NAMESPACE "\">");
}

void mns_refuse(struct mns_call *c, const struct mns_refusal *r)
{
    struct op_buffer body = {0};
    char id[MNS_ID_BYTES];

    add_headers(c, id);
    mns_open(&body, "Error");
    xml_text(&body, "Code", slice_text(mns_fault_code(r->fault)));
    xml_text(&body, "Message", slice_text(r->message));
    xml_text(&body, "RequestId", slice_text(id));
    xml_text(&body, "HostId", slice_text(http_base(c->http)));
    xml_close(&body, "Error");
    http_answer(c->http, mns_fault_http(r->fault), "text/xml", &body);
}

void mns_refuse_error(struct mns_call *c, const struct op_error *error)
{
    struct mns_refusal refusal;

    (void)mns_fault_from(&refusal, error);
    mns_refuse(c, &refusal);
}

void mns_refuse_memory(struct mns_call *c)
{
    const struct op_error error = {.status = HF_E_MEMORY_LOW};

    mns_refuse_error(c, &error);
}

/* ---- calls to the cluster ---- */

struct mns_step {
    struct mns_call *call;
    void (*done)(struct mns_call *c, const struct op_reply *reply);
};

static void on_done(void *ctx, const struct op_error *error,
                    const struct op_reply *reply)
{
    const struct mns_step *step = ctx;

    if (reply == NULL) {
        mns_refuse_error(step->call, error);
    } else {
        step->done(step->call, reply);
    }
}

void mns_forward(struct mns_call *c, const struct op_request *request,
                 void (*done)(struct mns_call *c, const struct op_reply *reply))
{
    struct mns_step *step = mns_memory(c, sizeof *step);

    if (step != NULL) {
        *step = (struct mns_step){c, done};
        forward(c->http, c->cluster, request, on_done, step);
    }
}

void *mns_memory(struct mns_call *c, size_t bytes)
{
    void *memory = arena_get(&c->http->arena, bytes);

    if (memory == NULL) {
        mns_refuse_memory(c);
    }
    return memory;
}

struct slice mns_keep(struct mns_call *c, struct slice s)
{
    return slice_of(arena_copy(&c->http->arena, s.data, s.len), s.len);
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
        w->found = mns_keep(w->call, slice_of(text, len));
    }
}

struct slice mns_parameter(struct mns_call *c, const char *name)
{
    struct wanted w = {.call = c, .name = name};

    http_query(c->http, look, &w);
    return w.found;
}

bool mns_number(struct slice text, const char *name, int64_t low, int64_t high,
                int64_t *out, struct mns_refusal *refusal)
{
    char digits[24];
    char *end = digits;
    int64_t number = 0;

    while (text.len > 0 && isspace(text.data[0]) != 0) {
        text = slice_of(text.data + 1, text.len - 1);
    }
    while (text.len > 0 && isspace(text.data[text.len - 1]) != 0) {
        text.len--;
    }
    if (text.len == 0) {
        return true;
    }
    if (text.len < sizeof digits) {
        memcpy(digits, text.data, text.len);
        digits[text.len] = '\0';
        errno = 0;
        number = strtoll(digits, &end, 10);
    }
    if (end == digits || *end != '\0' || errno != 0 || number < low || number > high) {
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

    /* A name of a native program may have slashes, and clients cut the URL at its last one. */
    for (uint32_t i = 0; i < name.len && i < LIMIT_QUEUE_NAME; i++) {
        if (name.data[i] == '/') {
            end = stpcpy(end, "%2F");
        } else {
            *end++ = (char)name.data[i];
        }
    }
    return arena_print(&c->http->arena, "%s/%s/%s", http_base(c->http), kind, part);
}

const char *mns_subscription_url(struct mns_call *c, struct slice name)
{
    return arena_print(&c->http->arena, "%s/subscriptions/%.*s",
                       mns_url(c, "topics", c->name), (int)name.len,
                       (const char *)name.data);
}

static void raise_case(char *text)
{
    for (; *text != '\0'; text++) {
        *text = (char)toupper((unsigned char)*text);
    }
}

void mns_id(struct message_id id, char out[MNS_ID_BYTES])
{
    (void)snprintf(out, MNS_ID_BYTES, "%016" PRIX64 "%016" PRIX64, id.high, id.low);
}

void mns_md5(struct slice text, char out[MNS_ID_BYTES])
{
    md5_write(text, out);
    raise_case(out);
}
