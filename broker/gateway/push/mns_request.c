/* mns_request.c: see mns_request.h.
 *
 * The receivers of Alibaba's samples look headers up by their exact spelling. The signed text is
 *
 *     POST \n Content-md5 \n Content-Type \n Date \n
 *     x-mns-NAME:VALUE \n          each such header, sorted by name
 *     PATH?QUERY                   as in the request line */
#include "broker/gateway/push/mns_request.h"

#include "broker/base/mns_queue.h"
#include "broker/gateway/codec/mns_document.h"
#include "broker/gateway/push/headers.h"
#include "broker/gateway/push/mns_key.h"
#include "proto/encoding.h"

#include <ctype.h>
#include <time.h>

#define PREFIX      "x-mns-"
#define ARENA_BYTES (4u * LIMIT_MESSAGE_BYTES) /* for a view in base64 */

bool push_format_is_mns(enum push_format format)
{
    return format == PUSH_FORMAT_MNS_XML || format == PUSH_FORMAT_MNS_JSON ||
           format == PUSH_FORMAT_MNS_SIMPLIFIED;
}

bool push_mns_clashes(struct slice headers)
{
    return push_headers_have(headers, "Authorization:") ||
           push_headers_have(headers, "Content-md5:") ||
           push_headers_have(headers, "Date:") || push_headers_have(headers, PREFIX);
}

/* ---- the body ---- */

/* A subscription's message keeps the format that it had at the publish. For other messages the
 * target decides, and the queue's name stands in for the names that they lack. */
static struct notice notice_of(const struct push_source *from)
{
    const enum push_format format = from->settings->format;
    const struct op_message *m = from->received;
    struct notice n;

    mns_notice_read(m->notice, &n);
    if (n.topic.len == 0 || mns_queue_prefix_len(m->queue) == 0) {
        n.format = format == PUSH_FORMAT_MNS_XML    ? NOTICE_XML
                   : format == PUSH_FORMAT_MNS_JSON ? NOTICE_JSON
                                                    : NOTICE_SIMPLIFIED;
    }
    n.topic = n.topic.len > 0 ? n.topic : m->queue;
    n.subscription = n.subscription.len > 0 ? n.subscription : m->queue;
    return n;
}

static bool no_attribute(const void *ctx, struct slice name)
{
    (void)ctx;
    (void)name;
    return false;
}

static void write_notice(const struct notice *n, const struct op_message *m,
                         struct push_request *out)
{
    const struct view_request request = {.protocol = PROTOCOL_MNS,
                                         .wanted = no_attribute};
    struct message_view view;
    struct arena arena;

    arena_init(&arena, ARENA_BYTES);
    if (message_view(m, &request, &arena, &view)) {
        mns_notice_append(n, m, &view, &arena, &out->body);
        if (view.marker.len > 0) {
            push_header_add(&out->headers, "Holdfast-Encoded", view.marker);
        }
    } else {
        out->body.failed = true;
    }
    out->body.failed |= arena.failed;
    arena_done(&arena);
}

/* ---- the headers ---- */

/* They must be added in the order of their names. */
static void add_mns_headers(const struct push_source *from, const struct notice *n,
                            struct op_buffer *list)
{
    const struct op_message *m = from->received;
    const bool simplified = n->format == NOTICE_SIMPLIFIED;
    char id[MNS_ID_BYTES];

    if (simplified) {
        mns_id(mns_notice_id(m), id);
        push_header_add(list, PREFIX "message-id", slice_text(id));
        if (m->tag.len > 0) {
            push_header_add(list, PREFIX "message-tag", m->tag);
        }
        push_header_add_number(list, PREFIX "publish-time", m->sent_at);
    }
    mns_request_id(id);
    push_header_add(list, PREFIX "request-id", slice_text(id));
    if (from->mns_key != NULL) {
        push_header_add(list, PREFIX "signing-cert-url",
                        slice_text(mns_key_url(from->mns_key)));
    }
    if (simplified) {
        push_header_add(list, PREFIX "subscriber", slice_text(MNS_OWNER));
        push_header_add(list, PREFIX "subscription-name", n->subscription);
        push_header_add(list, PREFIX "topic-name", n->topic);
        push_header_add(list, PREFIX "topic-owner", slice_text(MNS_OWNER));
    }
    push_header_add(list, PREFIX "version", slice_text(MNS_VERSION));
}

/* The receivers of XML want the base64 of the digest in lower-case hex. */
static void add_digest(const struct notice *n, struct push_request *out)
{
    char hex[MNS_ID_BYTES];
    char base64[2 * MNS_ID_BYTES];
    struct slice value;

    mns_md5(slice_of(out->body.data, out->body.len), hex);
    value = slice_text(hex);
    if (n->format == NOTICE_XML) {
        for (uint32_t i = 0; i < value.len; i++) {
            hex[i] = (char)tolower((unsigned char)hex[i]);
        }
        value = slice_of(base64, encoding_to_base64(value, base64));
    }
    /* Without MD5 in OpenSSL the digest is empty. */
    push_header_add(&out->headers, "Content-md5",
                    value.len > 0 ? value : slice_text("-"));
}

static void append(struct op_buffer *out, const char *text)
{
    op_buffer_append(out, text, strlen(text));
}

/* `first` is where Content-md5 begins. The other signed headers follow it, and none is empty. */
static void write_signed_text(const struct push_source *from, size_t first,
                              const struct op_buffer *list, struct op_buffer *text)
{
    append(text, "POST\n");
    for (size_t at = first; at < list->len;) {
        const char *line = (const char *)list->data + at;
        const size_t name_len = strcspn(line, ":") + 1;

        if (strncmp(line, PREFIX, strlen(PREFIX)) == 0) {
            op_buffer_append(text, line, name_len);
        }
        append(text, line + name_len + 1);
        append(text, "\n");
        at += strlen(line) + 1;
    }
    append(text, from->url->path);
    if (from->url->has_query) {
        append(text, "?");
        append(text, from->url->query);
    }
}

void push_write_mns(const struct push_source *from, struct push_request *out)
{
    const struct notice n = notice_of(from);
    const struct op_message *m = from->received;
    const time_t now_s = from->now_ms / 1000;
    char date[64];
    struct tm parts;
    size_t first;

    if (n.format == NOTICE_SIMPLIFIED) {
        op_buffer_append(&out->body, m->body.data, m->body.len);
    } else {
        write_notice(&n, m, out);
    }
    (void)strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT",
                   gmtime_r(&now_s, &parts));
    first = out->headers.len;
    add_digest(&n, out);
    push_header_add_plain(&out->headers, "Content-Type",
                          slice_text(n.format == NOTICE_XML
                                         ? "text/xml;charset=utf-8"
                                         : "text/plain;charset=utf-8"));
    push_header_add_plain(&out->headers, "Date", slice_text(date));
    add_mns_headers(from, &n, &out->headers);
    if (from->mns_key != NULL && !out->headers.failed) {
        write_signed_text(from, first, &out->headers, &out->to_sign);
    }
}
