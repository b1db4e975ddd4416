/* receive.c: receive messages, and peek at them. */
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
    const struct op_message *messages; /* of the reply */
    struct message_view *views;        /* as they are answered */
    uint32_t count;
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

/* ---- the call ---- */

static void on_received(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct receiving *r = c->state;

    if (reply->receive.count == 0) {
        mns_refuse_with(c, MNS_FAULT_MESSAGE_MISSING, "there is no message to receive");
        return;
    }
    r->messages = reply->receive.messages;
    r->count = reply->receive.count;
    r->views = call_alloc(&c->call, r->count * sizeof *r->views);
    if (r->views == NULL) {
        return;
    }
    for (uint32_t i = 0; i < r->count; i++) {
        if (!mns_properties_view(c, &r->messages[i], &r->views[i]) ||
            !mns_notice_write(c, &r->messages[i], &r->views[i])) {
            return;
        }
    }
    answer(c);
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
