/* send.c: send messages to a queue, one or several, and publish one to a topic. */
#include "broker/gateway/doors/mns/delayed.h"
#include "broker/gateway/doors/mns/operations.h"
#include "broker/gateway/doors/mns/properties.h"
#include "proto/limits.h"

#include <string.h>

#define BATCH_MAX  16u
#define DELAY_MAX  315360000 /* s; the queue's max_delay decides */
#define PRIORITIES 16

struct sending {
    struct slice bodies[BATCH_MAX];
    struct op_send_entry entries[BATCH_MAX];
    uint32_t count;
    bool several;
};

static bool read_message(struct mns_call *c, const struct xml *message,
                         struct slice topic, struct op_send_entry *out,
                         struct mns_refusal *refusal)
{
    int64_t delay = -1;
    int64_t priority = 0;

    if (xml_find(message, "MessageBody") == NULL) {
        return mns_fault_set(refusal, MNS_FAULT_ARGUMENT, "MessageBody is required");
    }
    if (!mns_number(xml_find_text(message, "DelaySeconds"), "DelaySeconds", 0,
                    DELAY_MAX, &delay, refusal) ||
        !mns_number(xml_find_text(message, "Priority"), "Priority", 1, PRIORITIES,
                    &priority, refusal) ||
        !mns_properties_read(c, message, topic, &out->attributes, refusal)) {
        return false;
    }
    out->body = xml_find_text(message, "MessageBody");
    if (out->body.data == NULL) {
        out->body = slice_text("");
    }
    out->delay = (struct optional_ms){delay >= 0, delay * 1000};
    out->priority = (uint32_t)priority;
    out->group = xml_find_text(message, "MessageGroupId");
    out->tag = xml_find_text(message, "MessageTag");
    return true;
}

static void write_sent(struct message_id id, struct slice text, struct op_buffer *body)
{
    char digits[MNS_ID_BYTES];

    mns_id(id, digits);
    xml_text(body, "MessageId", slice_text(digits));
    mns_md5(text, digits);
    xml_text(body, "MessageBodyMD5", slice_text(digits));
}

/* ---- to a queue ---- */

static void write_result(const struct op_send_result *r, struct slice text,
                         struct op_buffer *body)
{
    write_sent(r->id, text, body);
    if (r->state == MESSAGE_SCHEDULED) {
        mns_delayed_write(r->id, body);
    }
}

static void one_sent(struct mns_call *c, const struct op_send_result *r)
{
    const struct sending *s = c->state;
    struct op_buffer body = {0};

    if (r->error.status != HF_OK) {
        call_refuse(&c->call, &r->error);
        return;
    }
    mns_open(&body, "Message");
    write_result(r, s->bodies[0], &body);
    xml_close(&body, "Message");
    mns_answer(c, 201, &body);
}

/* Some SDKs raise no error for the failed messages of a batch. So, as with SQS, a batch fails as a
 * whole if nothing was stored and a retry could help. Returns that error, or NULL. */
static const struct op_error *error_of_all(const struct op_send_reply *sent)
{
    const struct op_error *transient = NULL;

    for (uint32_t i = 0; i < sent->count; i++) {
        const struct op_error *error = &sent->results[i].error;

        if (error->status == HF_OK) {
            return NULL;
        }
        transient = error_is_client(error_kind_of(error->status)) ? transient : error;
    }
    return transient;
}

static void on_sent(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct sending *s = c->state;
    struct op_buffer body = {0};
    struct mns_refusal refusal;
    const struct op_error *error = error_of_all(&reply->send);
    bool failed = false;

    if (!s->several) {
        one_sent(c, &reply->send.results[0]);
        return;
    }
    if (error != NULL) {
        call_refuse(&c->call, error);
        return;
    }
    mns_open(&body, "Messages");
    for (uint32_t i = 0; i < reply->send.count; i++) {
        const struct op_send_result *r = &reply->send.results[i];

        xml_open(&body, "Message");
        if (r->error.status == HF_OK) {
            write_result(r, s->bodies[i], &body);
        } else {
            failed = true;
            (void)mns_fault_from(&refusal, &r->error);
            xml_text(&body, "ErrorCode", slice_text(mns_fault_code(refusal.fault)));
            xml_text(&body, "ErrorMessage", slice_text(refusal.message));
        }
        xml_close(&body, "Message");
    }
    xml_close(&body, "Messages");
    mns_answer(c, failed ? 500 : 201, &body);
}

static bool read_messages(struct mns_call *c, struct sending *s,
                          struct mns_refusal *refusal)
{
    const struct xml *message = c->input;

    s->several = message != NULL && strcmp(message->name, "Messages") == 0;
    if (s->several) {
        message = message->first;
    }
    for (; message != NULL; message = s->several ? message->next : NULL) {
        if (s->count == BATCH_MAX) {
            return mns_fault_set(refusal, MNS_FAULT_ARGUMENT,
                                 "up to %u messages can be sent at once", BATCH_MAX);
        }
        if (!read_message(c, message, (struct slice){0}, &s->entries[s->count],
                          refusal)) {
            return false;
        }
        s->bodies[s->count] = s->entries[s->count].body;
        s->count++;
    }
    return s->count > 0 ||
           mns_fault_set(refusal, MNS_FAULT_XML, "the body has no Message");
}

void mns_send(struct mns_call *c)
{
    struct sending *s = call_alloc(&c->call, sizeof *s);
    struct op_request request = {.op = OP_SEND};
    struct mns_refusal refusal;

    if (s == NULL) {
        return;
    }
    if (!read_messages(c, s, &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    c->state = s;
    request.send =
        (struct op_send){.queue = c->name, .entries = s->entries, .count = s->count};
    call_send(&c->call, &request, on_sent);
}

/* ---- to a topic ---- */

static void on_published(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_publish_result *r = &reply->publish.results[0];
    const struct op_send_entry *entry = c->state;
    struct op_buffer body = {0};

    if (r->error.status != HF_OK) {
        call_refuse(&c->call, &r->error);
        return;
    }
    mns_open(&body, "Message");
    write_sent(r->topic_message_id, entry->body, &body);
    xml_close(&body, "Message");
    mns_answer(c, 201, &body);
}

void mns_publish(struct mns_call *c)
{
    struct op_send_entry *entry = call_alloc(&c->call, sizeof *entry);
    struct op_request request = {.op = OP_PUBLISH};
    struct mns_refusal refusal;

    if (entry == NULL) {
        return;
    }
    if (!read_message(c, c->input, c->name, entry, &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    c->state = entry;
    /* MNS accepts and drops a message for a topic without subscriptions. */
    request.publish = (struct op_publish){
        .topic = c->name, .entries = entry, .count = 1, .force = true};
    call_send(&c->call, &request, on_published);
}
