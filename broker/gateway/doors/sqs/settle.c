/* settle.c: DeleteMessage and ChangeMessageVisibility, one by one and in batches.
 *
 * In a standard queue any handle of a message counts (`any_delivery`), and deleting a
 * message that is gone succeeds. In a FIFO queue a handle expires with its visibility. */
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/sqs/batch.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "proto/limits.h"

#define LEASE_MAX     43200
#define RECEIPT_SHOWN 80u

struct settling {
    struct batch *batch;
    struct op_settle_entry entries[BATCH_MAX];
    uint32_t count;
    struct op_request request;
};

static bool refuse_receipt(struct slice receipt, struct sqs_refusal *refusal)
{
    return sqs_fault_set(
        refusal, FAULT_RECEIPT,
        "The input receipt handle \"%.*s\" is not a valid receipt handle.",
        receipt.len > RECEIPT_SHOWN ? (int)RECEIPT_SHOWN : (int)receipt.len,
        (const char *)receipt.data);
}

static bool read_entry(struct sqs_call *c, const json_t *input, enum settle_kind kind,
                       struct op_settle_entry *out, struct sqs_refusal *refusal)
{
    struct slice receipt = sqs_text(input, "ReceiptHandle");
    int64_t seconds = -1;

    if (kind == SETTLE_EXTEND) {
        if (!sqs_number(input, "VisibilityTimeout", 0, LEASE_MAX, &seconds, refusal)) {
            return false;
        }
        if (seconds < 0) {
            return sqs_fault_missing(refusal, "VisibilityTimeout");
        }
        out->delay = (struct optional_ms){true, seconds * 1000};
    }
    return (hex_read(receipt, c->call.arena, &out->receipt) && out->receipt.len > 0 &&
            out->receipt.len <= LIMIT_RECEIPT) ||
           refuse_receipt(receipt, refusal);
}

static void judge(const struct sqs_call *c, enum settle_kind kind,
                  const struct op_settle_result *r, struct batch_entry *e)
{
    struct slice receipt = sqs_text(e->input, "ReceiptHandle");
    struct sqs_refusal *refusal = &e->refusal;
    bool spent = r->error.status == HF_E_MESSAGE_NOT_FOUND ||
                 r->error.status == HF_E_STALE_RECEIPT;
    bool lives = r->error.status == HF_E_STALE_RECEIPT
                     ? r->error.state != MESSAGE_DELETED
                     : r->error.gone == GONE_DEAD_LETTERED;

    if (r->error.status == HF_OK ||
        (kind == SETTLE_ACK && spent && !(lives && c->fifo))) {
        return;
    }
    if (spent && kind == SETTLE_EXTEND) {
        (void)sqs_fault_value(
            refusal, receipt, "ReceiptHandle",
            "Message does not exist or is not available for visibility "
            "timeout change.");
        refusal->fault = e->id != NULL ? FAULT_RECEIPT : FAULT_VALUE;
    } else if (spent && e->id != NULL) {
        (void)sqs_fault_set(refusal, FAULT_RECEIPT, "The receipt handle has expired");
    } else if (spent) {
        (void)sqs_fault_value(refusal, receipt, "ReceiptHandle",
                              "The receipt handle has expired.");
    } else if (r->error.status == HF_E_RECEIPT_MALFORMED) {
        (void)refuse_receipt(receipt, refusal);
    } else if (r->error.status == HF_E_LEASE_CAP_REACHED) {
        (void)sqs_fault_set(
            refusal, FAULT_VALUE,
            "Total VisibilityTimeout for the message is beyond the limit [%d "
            "seconds]",
            LEASE_MAX);
    } else {
        (void)sqs_fault_from(refusal, &r->error);
    }
}

static void on_settled(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct settling *s = c->state;

    for (uint32_t i = 0; i < s->batch->count; i++) {
        struct batch_entry *e = &s->batch->entries[i];

        if (e->sent) {
            judge(c, s->request.settle.kind, &reply->settle.results[e->place], e);
        }
    }
    sqs_batch_answer(c, s->batch);
}

static void settle(struct sqs_call *c, enum settle_kind kind, bool single)
{
    struct batch *b = sqs_batch_open(c, single, "ReceiptHandle");
    struct settling *s;

    if (b == NULL || (s = call_alloc(&c->call, sizeof *s)) == NULL) {
        return;
    }
    c->state = s;
    s->batch = b;
    for (uint32_t i = 0; i < b->count; i++) {
        struct batch_entry *e = &b->entries[i];

        e->sent = read_entry(c, e->input, kind, &s->entries[s->count], &e->refusal);
        e->place = s->count;
        s->count += e->sent;
    }
    s->request = (struct op_request){.op = OP_SETTLE,
                                     .settle = {.queue = c->queue,
                                                .kind = kind,
                                                .entries = s->entries,
                                                .count = s->count,
                                                .any_delivery = !c->fifo}};
    if (s->count == 0) {
        sqs_batch_fail(c, b);
    } else {
        call_send(&c->call, &s->request, on_settled);
    }
}

void sqs_delete_message(struct sqs_call *c)
{
    settle(c, SETTLE_ACK, true);
}

void sqs_delete_message_batch(struct sqs_call *c)
{
    settle(c, SETTLE_ACK, false);
}

void sqs_change_message_visibility(struct sqs_call *c)
{
    settle(c, SETTLE_EXTEND, true);
}

void sqs_change_message_visibility_batch(struct sqs_call *c)
{
    settle(c, SETTLE_EXTEND, false);
}
