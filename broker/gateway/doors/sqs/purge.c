/* purge.c: PurgeQueue.
 *
 * The cluster's purge leaves messages with their consumers. SQS takes those, too: they are
 * looked up and cancelled, one after the other. */
#include "broker/gateway/doors/sqs/operations.h"
#include "proto/limits.h"

struct purge {
    struct message_id ids[LIMIT_BATCH]; /* of leased messages, still to cancel */
    uint32_t count;
    struct slice cursor; /* where to look for more */
};

static void purge_leased(struct sqs_call *c);
static void look(struct sqs_call *c);

static void on_cancelled(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    (void)reply;
    /* The cluster rejects the cancel if the message was settled meanwhile. */
    if (error != NULL && error->status != HF_E_MESSAGE_NOT_FOUND &&
        error->status != HF_E_INVALID_ARGUMENT && error->status != HF_E_IN_FLIGHT) {
        call_refuse(ctx, error);
    } else {
        purge_leased(ctx);
    }
}

static void purge_leased(struct sqs_call *c)
{
    struct purge *p = c->state;
    struct op_request cancel = {.op = OP_MODIFY,
                                .modify = {.queue = c->queue,
                                           .kind = MODIFY_CANCEL,
                                           .has_id = true,
                                           .include_ready = true,
                                           .revoke = true}};

    if (p->count > 0) {
        cancel.modify.id = p->ids[--p->count];
        call_try(&c->call, &cancel, on_cancelled, c);
    } else if (p->cursor.len > 0) {
        look(c);
    } else {
        sqs_answer(c, json_object());
    }
}

static void on_looked(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct purge *p = c->state;

    for (p->count = 0; p->count < reply->receive.count; p->count++) {
        p->ids[p->count] = reply->receive.messages[p->count].id;
    }
    p->cursor = reply->receive.cursor;
    if (call_keep(&c->call, &p->cursor)) {
        purge_leased(c);
    }
}

static void look(struct sqs_call *c)
{
    const struct purge *p = c->state;
    struct op_request peek = {.op = OP_PEEK,
                              .peek = {.queue = c->queue,
                                       .state = MESSAGE_LEASED,
                                       .cursor = p->cursor,
                                       .limit = LIMIT_BATCH}};

    call_send(&c->call, &peek, on_looked);
}

static void purge_step(struct sqs_call *c, struct slice cursor);

static void on_purged(void *ctx, const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct slice cursor = reply->count.cursor;

    if (!reply->count.more) {
        look(c);
    } else if (call_keep(&c->call, &cursor)) {
        purge_step(c, cursor);
    }
}

static void purge_step(struct sqs_call *c, struct slice cursor)
{
    struct op_request purge = {.op = OP_QUEUE_PURGE,
                               .queue_purge = {.queue = c->queue, .cursor = cursor}};

    call_send(&c->call, &purge, on_purged);
}

void sqs_purge_queue(struct sqs_call *c)
{
    struct purge *state = call_alloc(&c->call, sizeof *state);

    if (state != NULL) {
        c->state = state;
        purge_step(c, (struct slice){0});
    }
}
