/* notice.c: see notice.h. */
#include "broker/gateway/doors/mns/notice.h"

#include "broker/gateway/codec/pairs.h"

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
        if (pairs_find(s->labels, NOTICE_FORMAT, &value) && value.type == PACK_TEXT) {
            out->format = mns_notice_format(value.bytes);
        }
        return;
    }
}

bool mns_notice_write(struct mns_call *c, const struct notice *notice,
                      const struct op_message *m, struct message_view *view)
{
    struct op_buffer b = {0};
    bool kept;

    if (notice->format == NOTICE_SIMPLIFIED) {
        return true;
    }
    mns_notice_append(notice, m, view, c->call.arena, &b);
    view->body = slice_of(b.data, b.len);
    if (b.failed) {
        call_refuse_memory(&c->call);
    }
    kept = !b.failed && call_keep(&c->call, &view->body);
    op_buffer_done(&b);
    return kept;
}
