/* settle.c: delete messages by their receipts, and change how long they stay invisible.
 *
 * A receipt works once: deleting again is refused. */
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/mns/delayed.h"
#include "broker/gateway/doors/mns/operations.h"
#include "proto/limits.h"

#include <string.h>

#define BATCH_MAX 16u
#define LEASE_MAX 43200

/* A receipt that holds no lease. */
struct other {
    struct slice text;
    struct message_id id;        /* of a delayed message */
    struct mns_refusal *refusal; /* NULL: it has not failed */
};

struct settling {
    struct slice texts[BATCH_MAX]; /* receipts as they came */
    struct op_settle_entry entries[BATCH_MAX];
    uint32_t count;
    struct other others[BATCH_MAX]; /* each is done, or fails, alone */
    uint32_t other_count;
    uint32_t others_done;
};

static bool read_receipt(struct mns_call *c, struct slice text, struct settling *s,
                         struct mns_refusal *refusal)
{
    struct slice *out = &s->entries[s->count].receipt;

    if (mns_delayed_read(c, text, &s->others[s->other_count].id)) {
        s->others[s->other_count++].text = text;
        return true;
    }
    s->texts[s->count] = text;
    if (text.len == 0) {
        return mns_fault_set(refusal, MNS_FAULT_NO_RECEIPT,
                             "ReceiptHandle is required");
    }
    if (!hex_read(text, c->call.arena, out) || out->len == 0 ||
        out->len > LIMIT_RECEIPT) {
        return mns_fault_set(
            refusal, MNS_FAULT_RECEIPT, "%.*s is not a valid receipt handle",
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
                                        "the message was already deleted");
}

/* ---- delete ---- */

static void one_deleted(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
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

static void several_deleted(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct settling *s = c->state;
    struct op_buffer body = {0};
    struct mns_refusal refusal;
    bool failed = false;

    mns_open(&body, "Errors");
    for (uint32_t i = 0; i < s->other_count; i++) {
        if (s->others[i].refusal != NULL) {
            failed = true;
            write_error(&body, s->others[i].refusal, s->others[i].text);
        }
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
    static struct mns_refusal unreadable = {MNS_FAULT_RECEIPT,
                                            "the receipt handle is not valid"};
    const struct xml *one = c->input != NULL ? c->input->first : NULL;

    if (c->input == NULL) {
        return read_receipt(c, mns_parameter(c, "ReceiptHandle"), s, refusal);
    }
    for (; one != NULL; one = one->next) {
        if (s->count + s->other_count == BATCH_MAX) {
            return mns_fault_set(refusal, MNS_FAULT_ARGUMENT,
                                 "up to %u messages can be deleted at once", BATCH_MAX);
        }
        if (!read_receipt(c, one->text, s, refusal)) {
            s->others[s->other_count++] =
                (struct other){.text = one->text, .refusal = &unreadable};
        }
    }
    return c->input->first != NULL || mns_fault_set(refusal, MNS_FAULT_NO_RECEIPT,
                                                    "the body has no ReceiptHandle");
}

static void delete_next(struct mns_call *c);

static void on_cancelled(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct settling *s = c->state;
    struct other *one = &s->others[s->others_done++];

    if (reply == NULL) {
        one->refusal = arena_get(c->call.arena, sizeof *one->refusal);
        if (one->refusal == NULL) {
            call_refuse_memory(&c->call);
            return;
        }
        mns_delayed_refusal(error, one->refusal);
    }
    if (reply == NULL && c->input == NULL) {
        mns_refuse(c, one->refusal);
    } else {
        delete_next(c);
    }
}

/* The delayed messages one by one, then all that are leased. */
static void delete_next(struct mns_call *c)
{
    struct settling *s = c->state;
    struct op_request request = {.op = OP_SETTLE};

    while (s->others_done < s->other_count &&
           s->others[s->others_done].refusal != NULL) {
        s->others_done++;
    }
    if (s->others_done < s->other_count) {
        request.op = OP_MODIFY;
        request.modify = (struct op_modify){.queue = c->name,
                                            .kind = MODIFY_CANCEL,
                                            .has_id = true,
                                            .id = s->others[s->others_done].id};
        call_try(&c->call, &request, on_cancelled, c);
    } else if (s->count == 0) {
        several_deleted(c, &(struct op_reply){.settle.count = 0});
    } else {
        request.settle = (struct op_settle){.queue = c->name,
                                            .kind = SETTLE_ACK,
                                            .entries = s->entries,
                                            .count = s->count};
        call_send(&c->call, &request, c->input == NULL ? one_deleted : several_deleted);
    }
}

void mns_delete(struct mns_call *c)
{
    struct settling *s = call_alloc(&c->call, sizeof *s);
    struct mns_refusal refusal;

    if (s == NULL) {
        return;
    }
    if (!read_receipts(c, s, &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    c->state = s;
    delete_next(c);
}

/* ---- visibility ---- */

static void answer_visibility(struct mns_call *c, struct slice receipt, int64_t at_ms)
{
    struct op_buffer body = {0};

    mns_open(&body, "ChangeVisibility");
    xml_text(&body, "ReceiptHandle", receipt);
    xml_number(&body, "NextVisibleTime", at_ms);
    xml_close(&body, "ChangeVisibility");
    mns_answer(c, 200, &body);
}

static void on_rescheduled(void *ctx, const struct op_error *error,
                           const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct settling *s = c->state;
    struct mns_refusal refusal;

    if (reply != NULL) {
        answer_visibility(c, s->others[0].text, reply->modify.due_ms);
    } else {
        mns_delayed_refusal(error, &refusal);
        mns_refuse(c, &refusal);
    }
}

static void extended(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_settle_result *r = &reply->settle.results[0];
    const struct settling *s = c->state;

    if (r->error.status != HF_OK) {
        call_refuse(&c->call, &r->error);
        return;
    }
    answer_visibility(c, s->texts[0], r->next_visible_at);
}

void mns_change_visibility(struct mns_call *c)
{
    struct settling *s = call_alloc(&c->call, sizeof *s);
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
        mns_refuse_with(c, MNS_FAULT_NO_VISIBILITY, "VisibilityTimeout is required");
        return;
    }
    c->state = s;
    if (s->other_count > 0) {
        request.op = OP_MODIFY;
        request.modify = (struct op_modify){.queue = c->name,
                                            .kind = MODIFY_RESCHEDULE,
                                            .has_id = true,
                                            .id = s->others[0].id,
                                            .delay = {true, seconds * 1000}};
        call_try(&c->call, &request, on_rescheduled, c);
        return;
    }
    s->entries[0].delay = (struct optional_ms){true, seconds * 1000};
    request.settle = (struct op_settle){
        .queue = c->name, .kind = SETTLE_EXTEND, .entries = s->entries, .count = 1};
    call_send(&c->call, &request, extended);
}
