/* recall.c: TOPIC_RECALL. The leader finds the copies and logs a transaction that cancels
 * them, so the operation needs no command and no level of its own. For timers that the topic
 * holds it logs a TOPIC_MODIFY. */
#include "broker/daemon/request/dispatch_inside.h"

static void on_cancelled(void *ctx, int status, const struct op_reply *outcome)
{
    struct request *r = ctx;
    struct op_reply reply;

    request_settle(r, status);
    if (status != HF_OK) {
        request_refuse(r, status);
        return;
    }
    reply = outcome_reply(r, outcome);
    if (reply.error.status == HF_OK) {
        reply.count = (struct op_count_reply){.count = outcome->tx.count,
                                              .more = outcome->tx.count == LIMIT_BATCH};
    }
    (void)request_answer(r, &reply);
}

static void answer_timers(struct request *r, int status, const struct op_reply *outcome,
                          bool more)
{
    struct op_reply reply;

    request_settle(r, status);
    if (status != HF_OK) {
        request_refuse(r, status);
        return;
    }
    reply = outcome_reply(r, outcome);
    /* The timers were routed in the meantime, which is not an error. */
    if (reply.error.status == HF_E_MESSAGE_NOT_FOUND) {
        reply.error = (struct op_error){0};
    }
    reply.count = (struct op_count_reply){.count = outcome->modify.count,
                                          .more = more || outcome->modify.more};
    (void)request_answer(r, &reply);
}

static void on_timers_cancelled(void *ctx, int status, const struct op_reply *outcome)
{
    answer_timers(ctx, status, outcome, false);
}

/* Used when scheduled copies have the key too. The response says `more`, so the client's next
 * request cancels those. */
static void on_timers_cancelled_first(void *ctx, int status,
                                      const struct op_reply *outcome)
{
    answer_timers(ctx, status, outcome, true);
}

static int propose_cancels(struct dispatch *d, struct request *r,
                           const struct op_request *tx, raftlog_done_fn done)
{
    struct command command;
    struct slice fields;
    int rc;

    if (dispatch_encode(d, tx, &fields) != HF_OK) {
        return HF_E_MEMORY_LOW;
    }
    command = command_of(d, r->session, tx->op, fields);
    command.records = machine_records(raftlog_machine(d->log), tx);
    rc = raftlog_propose(d->log, &command, done, r);
    if (rc == HF_OK) {
        request_charge(r, share_weight(command.records, fields.len));
    }
    return rc;
}

void recall_begin(struct dispatch *d, struct dispatch_session *s,
                  const struct op_request *request, uint64_t start_ns)
{
    const struct op_topic_recall *op = &request->topic_recall;
    raftlog_done_fn done = on_cancelled;
    struct op_reply nothing = reply_begin(d, request->id, request->op);
    struct op_request tx = {.op = OP_TX};
    struct op_error error = {0};
    struct request *r;
    const struct slice user = gate_producer(d, s, op->topic);
    int rc = machine_recall_cancels(raftlog_machine(d->log), op, user, &d->arena,
                                    &tx.tx, &error);

    if (rc != HF_OK) {
        session_refuse(d, s, request, rc, &error, start_ns);
        return;
    }
    if (machine_holds_timer(raftlog_machine(d->log), op->topic, op->key, user)) {
        done = tx.tx.count > 0 ? on_timers_cancelled_first : on_timers_cancelled;
        tx = (struct op_request){.op = OP_TOPIC_MODIFY,
                                 .topic_modify = {.topic = op->topic,
                                                  .kind = MODIFY_CANCEL,
                                                  .key = op->key,
                                                  .user = user}};
    } else if (tx.tx.count == 0) {
        (void)session_send(d, s, &nothing, start_ns);
        return;
    }
    r = request_new(d, s, request, start_ns);
    rc = r != NULL ? propose_cancels(d, r, &tx, done) : HF_OK;
    if (rc != HF_OK) {
        request_refuse(r, rc);
    }
}
