/* transaction.c: the send of a transactional message, and EndTransaction.
 *
 * The transaction id is the cluster's id of the prepared message, so any gateway can end the
 * transaction, and an operator can pass the id to the CLI. */
#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "proto/receipt.h"

#define FIRST_CHECK_MAX_MS 3600000 /* as in RocketMQ */

struct transaction {
    struct names names;
    struct op_request request;
};

/* ---- prepare ---- */

static void on_prepared(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct transaction *t = c->state;
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;
    Rmq__SendAnswer out = RMQ__SEND_ANSWER__INIT;
    Rmq__Sent sent = RMQ__SENT__INIT, *entries[] = {&sent};

    if (reply == NULL) {
        call_refuse(&c->call, error);
        return;
    }
    rocketmq_producers_sent(c, t->names.topic, true);
    sent.status = rocketmq_status_of(c, &reply->error);
    sent.message_id = in->messages[0]->properties->message_id;
    if (sent.message_id[0] == '\0') {
        sent.message_id = rocketmq_message_id_text(c, reply->topic_prepare.id);
    }
    sent.transaction = rocketmq_transaction_id(c, reply->topic_prepare.id);
    sent.offset = (int64_t)(reply->topic_prepare.id.low & INT64_MAX);
    out.status = sent.status;
    out.entries = entries;
    out.n_entries = 1;
    rocketmq_answer(c, &out.base);
}

static void prepare(struct rocketmq_call *c)
{
    const struct transaction *t = c->state;

    call_try(&c->call, &t->request, on_prepared, c);
}

void rocketmq_prepare(struct rocketmq_call *c, const struct names *names,
                      struct op_send_entry *entry)
{
    const Rmq__Message *m = ((const Rmq__SendRequest *)c->input)->messages[0];
    const Rmq__Properties *p = m->properties;
    int64_t check_ms = rocketmq_ms(p->check_after);
    struct transaction *t;

    if (p->deliver_at != NULL || p->group[0] != '\0') {
        rocketmq_refuse(c, CODE_PROPERTY_CONFLICTS_WITH_TYPE,
                        "a transactional message cannot have a delivery timestamp or a "
                        "message group");
        return;
    }
    if (check_ms < 0 || check_ms > FIRST_CHECK_MAX_MS) {
        rocketmq_refuse(
            c, CODE_BAD_REQUEST,
            "the time until a transaction's first check must be from 0 to 1 "
            "hour");
        return;
    }
    t = call_alloc(&c->call, sizeof *t);
    if (t == NULL) {
        return;
    }
    entry->dedup_id = rocketmq_message_dedup_id(c, m);
    t->names = *names;
    /* As in RocketMQ, a duration of 0 is the same as none. */
    t->request = (struct op_request){
        .op = OP_TOPIC_PREPARE,
        .topic_prepare = {.topic = names->topic,
                          .send = entry,
                          .history = true,
                          .checker = rocketmq_checker_of(c, p->producer_group),
                          .check_after = {check_ms > 0, check_ms}}};
    c->state = t;
    if (rocketmq_topic_is_known(c, names)) {
        prepare(c);
    } else {
        rocketmq_topic_ensure(c, &t->names, prepare);
    }
}

/* ---- commit or roll back ---- */

static void on_decided(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    Rmq__Answer answer = RMQ__ANSWER__INIT;

    if (reply != NULL) {
        answer.status = rocketmq_status_of(c, &reply->error);
        rocketmq_answer(c, &answer.base);
    } else if (error->status == HF_E_ALREADY_DECIDED ||
               error->status == HF_E_MESSAGE_NOT_FOUND) {
        /* The text has the outcome, or says that the cluster does not know it. */
        rocketmq_refuse(c, CODE_INVALID_TRANSACTION_ID, "%s",
                        rocketmq_text(c, error_message(error)));
    } else {
        call_refuse(&c->call, error);
    }
}

void rocketmq_end_transaction(struct rocketmq_call *c)
{
    const Rmq__EndRequest *in = (const Rmq__EndRequest *)c->input;
    struct transaction *t;
    struct message_id id;

    if (message_id_parse(in->transaction, &id) != HF_OK) {
        rocketmq_refuse(c, CODE_INVALID_TRANSACTION_ID,
                        "the transaction id is not from the send of a transactional "
                        "message");
        return;
    }
    if (in->resolution != RESOLUTION_COMMIT && in->resolution != RESOLUTION_ROLLBACK) {
        rocketmq_refuse(c, CODE_BAD_REQUEST,
                        "the resolution must be COMMIT or ROLLBACK");
        return;
    }
    t = call_alloc(&c->call, sizeof *t);
    if (t == NULL || !rocketmq_names_read(c, in->topic, NULL, &t->names)) {
        return;
    }
    if (t->names.topic.data == NULL) {
        rocketmq_refuse(c, CODE_ILLEGAL_TOPIC,
                        "a dead-letter topic has no transactions");
        return;
    }
    t->request =
        (struct op_request){.op = OP_TOPIC_DECIDE,
                            .topic_decide = {.topic = t->names.topic,
                                             .has_id = true,
                                             .id = id,
                                             .kind = in->resolution == RESOLUTION_COMMIT
                                                         ? DECISION_COMMIT
                                                         : DECISION_ROLLBACK}};
    call_try(&c->call, &t->request, on_decided, c);
}
