/* receive.c: receive messages, and peek at them.
 *
 *     receive --published, and no notice reported (nodes of 0.2.0)--> show the topic --> answer
 *      `--> answer */
#include "broker/base/log.h"
#include "broker/gateway/call/release.h"
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/mns/notice.h"
#include "broker/gateway/doors/mns/operations.h"
#include "broker/gateway/doors/mns/properties.h"
#include "proto/limits.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define BATCH_MAX 16
#define WAIT_MAX  30

struct receiving {
    bool several;
    bool peek;
    struct op_message *messages;
    struct message_view *views; /* as they are answered */
    uint32_t count;
    uint32_t at; /* the first that may have to become a notice */
};

/* ---- the answer ---- */

static void write_message(const struct receiving *r, uint32_t i, struct op_buffer *body)
{
    const struct op_message *m = &r->messages[i];
    char digits[MNS_ID_BYTES];
    char receipt[HEX_BYTES(LIMIT_RECEIPT)];

    mns_id(m->id, digits);
    xml_text(body, "MessageId", slice_text(digits));
    if (!r->peek) {
        (void)encoding_to_hex(m->receipt, receipt);
        xml_text(body, "ReceiptHandle", slice_text(receipt));
    }
    mns_properties_value(body, "MessageBody", r->views[i].body);
    mns_md5(r->views[i].body, digits);
    xml_text(body, "MessageBodyMD5", slice_text(digits));
    xml_number(body, "EnqueueTime", m->sent_at);
    if (!r->peek) {
        xml_number(body, "NextVisibleTime", m->next_visible_at);
    }
    xml_number(body, "FirstDequeueTime", m->first_received_at);
    xml_number(body, "DequeueCount", m->deliveries);
    xml_number(body, "Priority", m->priority);
    mns_properties_write(&r->views[i], body);
}

static void answer(struct mns_call *c)
{
    const struct receiving *r = c->state;
    struct op_buffer body = {0};

    mns_open(&body, r->several ? "Messages" : "Message");
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->several) {
            xml_open(&body, "Message");
        }
        write_message(r, i, &body);
        if (r->several) {
            xml_close(&body, "Message");
        }
    }
    xml_close(&body, r->several ? "Messages" : "Message");
    mns_answer(c, 200, &body);
}

/* ---- notices ---- */

static void write_notices(struct mns_call *c);

/* The messages go back, and their delivery does not count. */
static void refuse_lookup(struct mns_call *c, const struct op_error *error)
{
    const struct receiving *r = c->state;
    struct release *release = release_open(c->call.cluster);

    for (uint32_t i = 0; !r->peek && i < r->count; i++) {
        release_add(release, c->name, r->messages[i].receipt, RELEASE_FORCED);
    }
    release_close(release, NULL, NULL);
    call_refuse(&c->call, error);
}

static void on_topic(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct receiving *r = c->state;
    struct slice topic = mns_properties_topic(&r->messages[r->at]);
    struct notice notice = {.format = NOTICE_SIMPLIFIED};

    if (reply != NULL) {
        mns_notice_find(&reply->topic_list.topics[0], c->name, &notice);
    } else if (error->status == HF_E_ACCESS_DENIED) {
        /* Only messages from before level 4 need this lookup. An error would stop the
         * workers of SIMPLIFIED subscriptions too, in the middle of an upgrade. */
        log_line(
            LOG_WARN, "mns",
            "delivering plain bodies to a user who may not read the topic: upgrade "
            "the nodes queue=%.*s",
            (int)c->name.len, (const char *)c->name.data);
    } else if (error_kind_of(error->status) != ERROR_NOT_FOUND &&
               error_kind_of(error->status) != ERROR_INVALID) {
        refuse_lookup(c, error);
        return;
    }
    for (uint32_t i = r->at; i < r->count; i++) {
        if (r->messages[i].topic_message_id.low != 0 &&
            slice_equal(mns_properties_topic(&r->messages[i]), topic)) {
            if (!mns_notice_write(c, &notice, &r->messages[i], &r->views[i])) {
                return;
            }
            r->messages[i].topic_message_id = (struct message_id){0}; /* done */
        }
    }
    write_notices(c);
}

static void write_notices(struct mns_call *c)
{
    struct receiving *r = c->state;
    struct op_request show = {.op = OP_TOPIC_SHOW};

    for (; r->at < r->count; r->at++) {
        const struct op_message *m = &r->messages[r->at];

        show.topic_show.topic = mns_properties_topic(m);
        if (m->topic_message_id.low != 0 && show.topic_show.topic.data != NULL) {
            call_try(&c->call, &show, on_topic, c);
            return;
        }
    }
    answer(c);
}

/* ---- the call ---- */

/* The reply lives for this call only, and notices may need another one. */
static bool keep_messages(struct mns_call *c, const struct op_receive_reply *reply)
{
    struct receiving *r = c->state;

    r->count = reply->count;
    r->messages = arena_get(c->call.arena, reply->count * sizeof *r->messages);
    r->views = arena_get(c->call.arena, reply->count * sizeof *r->views);
    if (r->messages == NULL || r->views == NULL) {
        call_refuse_memory(&c->call);
        return false;
    }
    for (uint32_t i = 0; i < reply->count; i++) {
        struct op_message *m = &r->messages[i];

        *m = reply->messages[i];
        if (!call_keep_message(&c->call, m) ||
            !mns_properties_view(c, m, &r->views[i])) {
            return false;
        }
        if (m->notice.len > 0) {
            struct notice notice;

            mns_notice_read(m->notice, &notice);
            if (!mns_notice_write(c, &notice, m, &r->views[i])) {
                return false;
            }
            m->topic_message_id = (struct message_id){0}; /* done */
        }
    }
    return true;
}

static void on_received(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;

    if (reply->receive.count == 0) {
        mns_refuse_with(c, MNS_FAULT_MESSAGE_MISSING, "there is no message to receive");
    } else if (keep_messages(c, &reply->receive)) {
        write_notices(c);
    }
}

void mns_receive(struct mns_call *c)
{
    struct slice peek = mns_parameter(c, "peekonly");
    struct slice several = mns_parameter(c, "numOfMessages");
    struct receiving *r = call_alloc(&c->call, sizeof *r);
    struct op_request request = {.op = OP_RECEIVE};
    struct mns_refusal refusal;
    int64_t max = 1, wait = -1;

    if (r == NULL) {
        return;
    }
    if (!mns_number(several, "numOfMessages", 1, BATCH_MAX, &max, &refusal) ||
        !mns_number(mns_parameter(c, "waitseconds"), "waitseconds", 0, WAIT_MAX, &wait,
                    &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    r->peek = peek.len == 4 && strncasecmp((const char *)peek.data, "true", 4) == 0;
    r->several = several.len > 0;
    c->state = r;
    if (r->peek) {
        request.op = OP_PEEK;
        request.peek = (struct op_peek){
            .queue = c->name, .state = MESSAGE_READY, .limit = (uint32_t)max};
    } else {
        request.receive =
            (struct op_receive){.queues = &c->name,
                                .queue_count = 1,
                                .max = (uint32_t)max,
                                .wait_ms = wait < 0 ? OP_WAIT_QUEUE : wait * 1000};
    }
    call_send(&c->call, &request, on_received);
}
