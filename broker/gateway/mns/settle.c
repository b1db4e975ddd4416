/* settle.c: delete messages by their receipts, and change how long they stay invisible.
 *
 * A receipt works once: deleting again is refused. */
#include "broker/gateway/encode.h"
#include "broker/gateway/mns/operations.h"
#include "proto/limits.h"

#include <string.h>

#define BATCH_MAX 16u
#define LEASE_MAX 43200

struct settling {
    struct slice texts[BATCH_MAX]; /* receipts as they came */
    struct op_settle_entry entries[BATCH_MAX];
    uint32_t count;
    struct slice unreadable[BATCH_MAX]; /* of a batch: they fail alone */
    uint32_t unreadable_count;
};

static bool read_receipt(struct mns_call *c, struct slice text, struct settling *s,
                         struct mns_refusal *refusal)
{
    struct slice *out = &s->entries[s->count].receipt;

    s->texts[s->count] = text;
    if (text.len == 0) {
        return mns_fault_set(refusal, MNS_FAULT_NO_RECEIPT, "ReceiptHandle is needed");
    }
    if (!hex_read(text, &c->http->arena, out) || out->len == 0 ||
        out->len > LIMIT_RECEIPT) {
        return mns_fault_set(
            refusal, MNS_FAULT_RECEIPT, "%.*s is no receipt of a message",
            (int)(text.len < 64 ? text.len : 64), (const char *)text.data);
    }
    s->count++;
    return true;
}

/* False: that receipt had nothing to delete. */
static bool judge(const struct op_settle_result *r, struct mns_refusal *refusal)
{
    if (r->error.status != HF_OK) {
        return mns_fault_from(refusal, &r->error);
    }
    return !r->already || mns_fault_set(refusal, MNS_FAULT_MESSAGE_MISSING,
                                        "the message was deleted before");
}

/* ---- delete ---- */

static void one_deleted(struct mns_call *c, const struct op_reply *reply)
{
    struct mns_refusal refusal;

    if (judge(&reply->settle.results[0], &refusal)) {
        mns_done(c, 204);
    } else {
        mns_refuse(c, &refusal);
    }
}

static void write_error(struct op_buffer *body, const struct mns_refusal *refusal,
                        struct slice receipt)
{
    xml_open(body, "Error");
    xml_text(body, "ErrorCode", slice_text(mns_fault_code(refusal->fault)));
    xml_text(body, "ErrorMessage", slice_text(refusal->message));
    xml_text(body, "ReceiptHandle", receipt.len > 0 ? receipt : slice_text(""));
    xml_close(body, "Error");
}

static void several_deleted(struct mns_call *c, const struct op_reply *reply)
{
    const struct settling *s = c->state;
    struct op_buffer body = {0};
    struct mns_refusal refusal = {MNS_FAULT_RECEIPT, "this is no receipt of a message"};
    bool failed = s->unreadable_count > 0;

    mns_open(&body, "Errors");
    for (uint32_t i = 0; i < s->unreadable_count; i++) {
        write_error(&body, &refusal, s->unreadable[i]);
    }
    for (uint32_t i = 0; i < reply->settle.count; i++) {
        if (!judge(&reply->settle.results[i], &refusal)) {
            failed = true;
            write_error(&body, &refusal, s->texts[i]);
        }
    }
    xml_close(&body, "Errors");
    if (failed) {
        mns_answer(c, 404, &body);
    } else {
        op_buffer_done(&body);
        mns_done(c, 204);
    }
}

static bool read_receipts(struct mns_call *c, struct settling *s,
                          struct mns_refusal *refusal)
{
    const struct xml *one = c->input != NULL ? c->input->first : NULL;

    if (c->input == NULL) {
        return read_receipt(c, mns_parameter(c, "ReceiptHandle"), s, refusal);
    }
    for (; one != NULL; one = one->next) {
        if (s->count + s->unreadable_count == BATCH_MAX) {
            return mns_fault_set(refusal, MNS_FAULT_ARGUMENT,
                                 "up to %u messages can be deleted at once", BATCH_MAX);
        }
        if (!read_receipt(c, one->text, s, refusal)) {
            s->unreadable[s->unreadable_count++] = one->text;
        }
    }
    return c->input->first != NULL || mns_fault_set(refusal, MNS_FAULT_NO_RECEIPT,
                                                    "the body has no ReceiptHandle");
}

void mns_delete(struct mns_call *c)
{
    struct settling *s = mns_memory(c, sizeof *s);
    struct op_request request = {.op = OP_SETTLE};
    struct mns_refusal refusal;

    if (s == NULL) {
        return;
    }
    if (!read_receipts(c, s, &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    c->state = s;
    if (s->count == 0) {
        several_deleted(c, &(struct op_reply){.settle.count = 0});
        return;
    }
    request.settle = (struct op_settle){
        .queue = c->name, .kind = SETTLE_ACK, .entries = s->entries, .count = s->count};
    mns_forward(c, &request, c->input == NULL ? one_deleted : several_deleted);
}

/* ---- visibility ---- */

static void extended(struct mns_call *c, const struct op_reply *reply)
{
    const struct op_settle_result *r = &reply->settle.results[0];
    const struct settling *s = c->state;
    struct op_buffer body = {0};

    if (r->error.status != HF_OK) {
        mns_refuse_error(c, &r->error);
        return;
    }
    mns_open(&body, "ChangeVisibility");
    xml_text(&body, "ReceiptHandle", s->texts[0]);
    xml_number(&body, "NextVisibleTime", r->next_visible_at);
    xml_close(&body, "ChangeVisibility");
    mns_answer(c, 200, &body);
}

void mns_change_visibility(struct mns_call *c)
{
    struct settling *s = mns_memory(c, sizeof *s);
    struct op_request request = {.op = OP_SETTLE};
    struct mns_refusal refusal;
    int64_t seconds = -1;

    if (s == NULL) {
        return;
    }
    if (!read_receipt(c, mns_parameter(c, "ReceiptHandle"), s, &refusal) ||
        !mns_number(mns_parameter(c, "VisibilityTimeout"), "VisibilityTimeout", 0,
                    LEASE_MAX, &seconds, &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    if (seconds < 0) {
        (void)mns_fault_set(&refusal, MNS_FAULT_NO_VISIBILITY,
                            "VisibilityTimeout is needed");
        mns_refuse(c, &refusal);
        return;
    }
    c->state = s;
    s->entries[0].delay = (struct optional_ms){true, seconds * 1000};
    request.settle = (struct op_settle){
        .queue = c->name, .kind = SETTLE_EXTEND, .entries = s->entries, .count = 1};
    mns_forward(c, &request, extended);
}
