/* request.c: see request.h. */
#include "broker/gateway/push/request.h"

#include "broker/gateway/call/http_sign.h"
#include "broker/gateway/push/headers.h"
#include "broker/gateway/push/mns_request.h"
#include "broker/message/text.h"
#include "proto/check.h"
#include "proto/client/embed.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#define HEX_DIGITS       "0123456789abcdef"
#define TRACEPARENT      "00-00000000000000000000000000000000-0000000000000000-00"
#define TRACESTATE_BYTES 512u
/* The HTTP binding of CloudEvents carries this attribute only as Content-Type. */
#define EVENT_TYPE "ce-datacontenttype"

/* ---- attributes ---- */

/* Absent for nil. A number is written into `digits`. */
static struct slice text_of(const struct hf_attribute *a,
                            char digits[TEXT_NUMBER_BYTES])
{
    switch (a->type) {
    case HF_NIL:
        return (struct slice){0};
    case HF_BOOL:
        return slice_text(a->integer != 0 ? "true" : "false");
    case HF_INT:
        (void)snprintf(digits, TEXT_NUMBER_BYTES, "%" PRId64, a->integer);
        return slice_text(digits);
    case HF_UINT:
        (void)snprintf(digits, TEXT_NUMBER_BYTES, "%" PRIu64, a->unsigned_integer);
        return slice_text(digits);
    case HF_REAL:
        text_of_real(a->real, digits);
        return slice_text(digits);
    default:
        return a->bytes.len > 0 ? client_slice(a->bytes) : slice_text("");
    }
}

/* The string attribute with this name in any case, as header names have none; or absent. */
static struct slice find_text(const struct hf_message *m, const char *name)
{
    for (size_t i = 0; i < m->attribute_count; i++) {
        const struct hf_attribute *a = &m->attributes[i];

        if (a->name.len == strlen(name) &&
            strncasecmp(a->name.data, name, a->name.len) == 0 &&
            (a->type == HF_TEXT || a->type == HF_DATA)) {
            return client_slice(a->bytes);
        }
    }
    return (struct slice){0};
}

static void add_attributes(const struct hf_message *m, struct op_buffer *headers)
{
    static const char name[] = "Holdfast-Attributes: ";

    if (m->attribute_count == 0) {
        return;
    }
    op_buffer_append(headers, name, strlen(name));
    for (size_t i = 0; i < m->attribute_count; i++) {
        const struct hf_attribute *a = &m->attributes[i];
        char digits[TEXT_NUMBER_BYTES];
        struct slice value = text_of(a, digits);

        op_buffer_append(headers, "&", i > 0);
        http_sign_encode(headers, a->name.data, a->name.len, false);
        if (value.data != NULL) {
            op_buffer_append(headers, "=", 1);
            http_sign_encode(headers, (const char *)value.data, value.len, false);
        }
    }
    op_buffer_append(headers, "", 1);
}

/* W3C Trace Context: version, trace id, parent id and flags. Neither id may be zero. */
static bool is_traceparent(struct slice s)
{
    if (s.len != strlen(TRACEPARENT)) {
        return false;
    }
    for (uint32_t i = 0; i < s.len; i++) {
        if (TRACEPARENT[i] == '-'
                ? s.data[i] != '-'
                : memchr(HEX_DIGITS, s.data[i], strlen(HEX_DIGITS)) == NULL) {
            return false;
        }
    }
    return memcmp(s.data, "ff", 2) != 0 &&
           memcmp(s.data + 3, &TRACEPARENT[3], 32) != 0 &&
           memcmp(s.data + 36, &TRACEPARENT[36], 16) != 0;
}

static void add_trace(const struct hf_message *m, struct op_buffer *headers)
{
    struct slice parent = find_text(m, "traceparent");
    struct slice state = find_text(m, "tracestate");

    if (!is_traceparent(parent)) {
        return;
    }
    push_header_add_plain(headers, "traceparent", parent);
    if (state.len > 0 && state.len <= TRACESTATE_BYTES &&
        push_header_is_printable(state) && memchr(state.data, '=', state.len) != NULL) {
        push_header_add_plain(headers, "tracestate", state);
    }
}

/* ---- formats ---- */

/* The body as it is. The first valid one of `type` and the usual sources is its media type. */
static void write_body(const struct push_source *from, struct slice type,
                       struct push_request *out)
{
    const struct hf_message *m = from->message;
    const struct slice encoding = find_text(m, "content-encoding");

    if (!push_is_media_type(type)) {
        type = find_text(m, "content-type");
    }
    if (!push_is_media_type(type)) {
        type = slice_text(from->settings->content_type);
    }
    if (type.len == 0) {
        type = slice_text("application/json");
    }
    push_header_add_plain(&out->headers, "Content-Type", type);
    if (encoding.len > 0 && push_header_is_printable(encoding) &&
        !push_headers_have(from->more_headers, "Content-Encoding:")) {
        push_header_add_plain(&out->headers, "Content-Encoding", encoding);
    }
    op_buffer_append(&out->body, m->body.data, m->body.len);
}

static void write_raw(const struct push_source *from, struct push_request *out)
{
    write_body(from, (struct slice){0}, out);
}

/* "ce-" and lower-case letters or digits, as CloudEvents requires. */
static bool is_event_attribute(const struct hf_attribute *a)
{
    const char *name = a->name.data;

    if (a->name.len <= 3 || a->name.len > LIMIT_ATTRIBUTE_NAME ||
        memcmp(name, "ce-", 3) != 0 || a->type == HF_NIL) {
        return false;
    }
    for (size_t i = 3; i < a->name.len; i++) {
        if ((name[i] < 'a' || name[i] > 'z') && (name[i] < '0' || name[i] > '9')) {
            return false;
        }
    }
    return true;
}

static void add_event_default(const struct hf_message *m, const char *name,
                              struct slice value, struct op_buffer *headers)
{
    for (size_t i = 0; i < m->attribute_count; i++) {
        if (is_event_attribute(&m->attributes[i]) &&
            slice_equal(client_slice(m->attributes[i].name), slice_text(name))) {
            return;
        }
    }
    push_header_add(headers, name, value);
}

/* Binary mode: the body stays as it is. */
static void write_cloudevent(const struct push_source *from, struct push_request *out)
{
    const struct hf_message *m = from->message;
    const time_t sent_s = m->sent_at / 1000;
    char text[LIMIT_QUEUE_NAME + LIMIT_ATTRIBUTE_NAME + 1];
    struct tm parts;
    size_t len;

    write_body(from, find_text(m, EVENT_TYPE), out);
    for (size_t i = 0; i < m->attribute_count; i++) {
        const struct hf_attribute *a = &m->attributes[i];
        char digits[TEXT_NUMBER_BYTES];

        if (is_event_attribute(a) &&
            !slice_equal(client_slice(a->name), slice_text(EVENT_TYPE))) {
            (void)snprintf(text, sizeof text, "%.*s", (int)a->name.len,
                           (const char *)a->name.data);
            push_header_add(&out->headers, text, text_of(a, digits));
        }
    }
    add_event_default(m, "ce-specversion", slice_text("1.0"), &out->headers);
    hf_id_format(m->id, text);
    add_event_default(m, "ce-id", slice_text(text), &out->headers);
    (void)snprintf(text, sizeof text, "/queues/%.*s", (int)m->queue.len,
                   (const char *)m->queue.data);
    add_event_default(m, "ce-source", slice_text(text), &out->headers);
    add_event_default(m, "ce-type",
                      m->tag.len > 0 ? client_slice(m->tag)
                                     : slice_text("holdfast.message"),
                      &out->headers);
    len = strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", gmtime_r(&sent_s, &parts));
    (void)snprintf(text + len, sizeof text - len, ".%03dZ", (int)(m->sent_at % 1000));
    add_event_default(m, "ce-time", slice_text(text), &out->headers);
}

static const push_format_fn formats[] = {
    [PUSH_FORMAT_RAW] = write_raw,
    [PUSH_FORMAT_CLOUDEVENTS] = write_cloudevent,
    [PUSH_FORMAT_MNS_XML] = push_write_mns,
    [PUSH_FORMAT_MNS_JSON] = push_write_mns,
    [PUSH_FORMAT_MNS_SIMPLIFIED] = push_write_mns,
};

bool push_format_is_known(enum push_format format)
{
    return (size_t)format < sizeof formats / sizeof formats[0] &&
           formats[format] != NULL;
}

/* ---- the request ---- */

static void add_message_headers(const struct push_source *from,
                                struct op_buffer *headers)
{
    const struct hf_message *m = from->message;

    push_header_add(headers, "Holdfast-Queue", client_slice(m->queue));
    push_header_add_number(headers, "Holdfast-Delivery", m->deliveries);
    push_header_add_number(headers, "Holdfast-Failures", m->failures);
    if (m->tag.len > 0) {
        push_header_add(headers, "Holdfast-Tag", client_slice(m->tag));
    }
    if (m->group.len > 0) {
        push_header_add(headers, "Holdfast-Group", client_slice(m->group));
    }
    if (from->part_of.bundle.len > 0) {
        push_header_add(headers, "Holdfast-Bundle", client_slice(from->part_of.bundle));
        push_header_add(headers, "Holdfast-Bundle-Queue",
                        client_slice(from->part_of.bundle_queue));
    }
    if (from->last_try) {
        push_header_add_number(headers, "Holdfast-Last-Try", 1);
    }
    /* MNS takes messages whose properties would not fit into the headers. */
    if (!push_format_is_mns(from->settings->format)) {
        add_attributes(m, headers);
    }
    add_trace(m, headers);
}

int push_request_init(struct push_request *r, const struct push_source *from)
{
    char id[HF_ID_TEXT];

    CHECK(push_format_is_known(from->settings->format));
    *r = (struct push_request){0};
    formats[from->settings->format](from, r);
    hf_id_format(from->message->id, id);
    push_sign(from->keys, id, from->now_ms, slice_of(r->body.data, r->body.len),
              &r->headers);
    add_message_headers(from, &r->headers);
    if (r->headers.len > PUSH_HEADERS_BYTES_MAX) {
        return HF_E_TOO_LARGE;
    }
    op_buffer_append(&r->headers, from->more_headers.data, from->more_headers.len);
    return r->headers.failed || r->body.failed || r->to_sign.failed ? HF_E_MEMORY_LOW
                                                                    : HF_OK;
}

void push_request_done(struct push_request *r)
{
    op_buffer_done(&r->headers);
    op_buffer_done(&r->body);
    op_buffer_done(&r->to_sign);
}
