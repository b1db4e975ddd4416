/* notice.c: see notice.h. */
#include "broker/gateway/doors/mns/notice.h"

#include "broker/gateway/codec/pairs.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

/* Whose the topic is: there are no accounts here. */
#define OWNER "holdfast"

void mns_notice_find(const struct op_topic_info *topic, struct slice queue,
                     struct notice *out)
{
    struct pack_scalar value;

    *out = (struct notice){.topic = topic->name, .subscription = queue};
    for (uint32_t i = 0; i < topic->subscription_count; i++) {
        const struct op_subscription *s = &topic->subscriptions[i];

        if (!slice_equal(s->queue, queue)) {
            continue;
        }
        if (pairs_find(s->labels, NOTICE_NAME, &value)) {
            out->subscription = value.bytes;
        }
        if (pairs_find(s->labels, NOTICE_FORMAT, &value)) {
            out->format = slice_equal(value.bytes, slice_text("XML")) ? NOTICE_XML
                          : slice_equal(value.bytes, slice_text("JSON"))
                              ? NOTICE_JSON
                              : NOTICE_SIMPLIFIED;
        }
        return;
    }
}

static bool write_xml(struct mns_call *c, const struct notice *n,
                      const struct op_message *m, struct slice *text, const char *id,
                      const char *md5)
{
    struct op_buffer b = {0};
    bool kept;

    mns_open(&b, "Notification");
    xml_text(&b, "TopicOwner", slice_text(OWNER));
    xml_text(&b, "TopicName", n->topic);
    xml_text(&b, "Subscriber", slice_text(OWNER));
    xml_text(&b, "SubscriptionName", n->subscription);
    xml_text(&b, "MessageId", slice_text(id));
    xml_text(&b, "MessageMD5", slice_text(md5));
    xml_text(&b, "Message", *text);
    if (m->tag.len > 0) {
        xml_text(&b, "MessageTag", m->tag);
    }
    xml_number(&b, "PublishTime", m->sent_at);
    xml_close(&b, "Notification");
    *text = slice_of(b.data, b.len);
    if (b.failed) {
        call_refuse_memory(&c->call);
    }
    kept = !b.failed && call_keep(&c->call, text);
    op_buffer_done(&b);
    return kept;
}

static bool write_json(struct mns_call *c, const struct notice *n,
                       const struct op_message *m, struct slice *text, const char *id,
                       const char *md5)
{
    json_t *json =
        json_pack("{s:s, s:s%, s:s, s:s%, s:s, s:s, s:s%, s:I}", "TopicOwner", OWNER,
                  "TopicName", n->topic.data, (size_t)n->topic.len, "Subscriber", OWNER,
                  "SubscriptionName", n->subscription.data, (size_t)n->subscription.len,
                  "MessageId", id, "MessageMD5", md5, "Message", text->data,
                  (size_t)text->len, "PublishTime", (json_int_t)m->sent_at);
    bool kept = true;
    char *written;

    if (m->tag.len > 0) {
        (void)json_object_set_new(json, "MessageTag",
                                  json_stringn((const char *)m->tag.data, m->tag.len));
    }
    written = json != NULL ? json_dumps(json, JSON_COMPACT) : NULL;
    if (written != NULL) {
        *text = slice_text(written);
        kept = call_keep(&c->call, text);
    }
    free(written);
    json_decref(json);
    return kept;
}

bool mns_notice_write(struct mns_call *c, const struct notice *n,
                      const struct op_message *m, struct slice *text)
{
    char id[MNS_ID_BYTES], md5[MNS_ID_BYTES];

    if (n->format == NOTICE_SIMPLIFIED) {
        return true;
    }
    mns_id(m->topic_message_id, id);
    mns_md5(*text, md5);
    return n->format == NOTICE_XML ? write_xml(c, n, m, text, id, md5)
                                   : write_json(c, n, m, text, id, md5);
}
