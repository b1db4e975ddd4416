/* mns_document.c: see mns_document.h. */
#include "broker/gateway/codec/mns_document.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/json_write.h"
#include "broker/gateway/codec/pairs.h"
#include "broker/gateway/codec/xml.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

/* No trailing slash: clients cannot parse an error that has one. */
#define NAMESPACE "http://mns.aliyuncs.com/doc/v1"

void mns_open(struct op_buffer *body, const char *name)
{
    xml_raw(body, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<");
    xml_raw(body, name);
    xml_raw(body, " xmlns=\"" NAMESPACE "\">");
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

void mns_request_id(char out[MNS_ID_BYTES])
{
    uint64_t number[2];

    unique_number(number);
    mns_id((struct message_id){.high = number[0], .low = number[1]}, out);
}

/* ---- notices ---- */

enum notice_format mns_notice_format(struct slice name)
{
    return slice_equal(name, slice_text("XML"))    ? NOTICE_XML
           : slice_equal(name, slice_text("JSON")) ? NOTICE_JSON
                                                   : NOTICE_SIMPLIFIED;
}

static struct slice text_in(struct slice map, const char *name)
{
    struct pack_scalar value;

    return pairs_find(map, name, &value) && value.type == PACK_TEXT ? value.bytes
                                                                    : slice_text("");
}

void mns_notice_read(struct slice reported, struct notice *out)
{
    *out = (struct notice){.format = mns_notice_format(text_in(reported, "format")),
                           .topic = text_in(reported, "topic"),
                           .subscription = text_in(reported, "name")};
}

/* What a notice says beside the body and the names. */
struct facts {
    char id[MNS_ID_BYTES], md5[MNS_ID_BYTES];
    struct slice tag;
    int64_t published_ms;
};

static void write_xml(const struct notice *n, const struct facts *f, struct slice text,
                      struct op_buffer *b)
{
    mns_open(b, "Notification");
    xml_text(b, "TopicOwner", slice_text(MNS_OWNER));
    xml_text(b, "TopicName", n->topic);
    xml_text(b, "Subscriber", slice_text(MNS_OWNER));
    xml_text(b, "SubscriptionName", n->subscription);
    xml_text(b, "MessageId", slice_text(f->id));
    xml_text(b, "MessageMD5", slice_text(f->md5));
    xml_text(b, "Message", text);
    if (f->tag.len > 0) {
        xml_text(b, "MessageTag", f->tag);
    }
    xml_number(b, "PublishTime", f->published_ms);
    xml_close(b, "Notification");
}

static void write_json(const struct notice *n, const struct facts *f, struct slice text,
                       struct op_buffer *b)
{
    json_t *json = json_pack(
        "{s:s, s:s%, s:s, s:s%, s:s, s:s, s:s%, s:I}", "TopicOwner", MNS_OWNER,
        "TopicName", n->topic.data, (size_t)n->topic.len, "Subscriber", MNS_OWNER,
        "SubscriptionName", n->subscription.data, (size_t)n->subscription.len,
        "MessageId", f->id, "MessageMD5", f->md5, "Message", text.data,
        (size_t)text.len, "PublishTime", (json_int_t)f->published_ms);

    if (f->tag.len > 0 &&
        json_object_set_new(json, "MessageTag",
                            json_stringn((const char *)f->tag.data, f->tag.len)) != 0) {
        b->failed = true;
    }
    json_write(b, json);
    json_decref(json);
}

/* The bytes themselves, or their base64 if XML cannot carry them. */
static struct slice as_text(struct arena *arena, struct slice bytes)
{
    char *text;

    if (xml_holds(bytes)) {
        return bytes;
    }
    text = arena_get(arena, BASE64_BYTES(bytes.len));
    return text != NULL ? slice_of(text, encoding_to_base64(bytes, text))
                        : slice_text("");
}

struct message_id mns_notice_id(const struct op_message *m)
{
    return m->topic_message_id.low != 0 ? m->topic_message_id : m->id;
}

void mns_notice_append(const struct notice *notice, const struct op_message *m,
                       const struct message_view *view, struct arena *arena,
                       struct op_buffer *out)
{
    const struct slice text = view->body.len > 0 ? view->body : slice_text("");
    struct facts f = {.tag = view->tag, .published_ms = m->sent_at};
    struct notice n = *notice;

    mns_id(mns_notice_id(m), f.id);
    mns_md5(text, f.md5);
    n.subscription = as_text(arena, n.subscription);
    (n.format == NOTICE_XML ? write_xml : write_json)(&n, &f, text, out);
}
