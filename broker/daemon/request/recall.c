/* recall.c: TOPIC_RECALL. The leader finds the copies and logs a transaction that cancels
 * them, so the operation needs no command and no level of its own. For timers that the topic
 * holds it logs a TOPIC_MODIFY.
 *
 * Messages in the topic's history are marked by a TOPIC_HISTORY. If there are copies to cancel, it
 * follows their transaction and says `force`: the recall has then succeeded, even if the messages
 * have become due since. The response says `more`, because a group may copy one of them before it
 * is marked. */
#include "broker/daemon/request/dispatch_inside.h"
#include "raftlog/rules/keeping.h"

#include <stdlib.h>
#include <string.h>

/* A recall that marks messages in the history when its transaction has succeeded. */
struct recall {
    struct request request;
    uint32_t cancelled;
    uint32_t topic_len;
    uint32_t ids_len;
    uint8_t bytes[]; /* The name of the topic, and then the ids. */
};

static void answer(struct request *r, int status, const struct op_reply *outcome,
                   bool more)
{
    struct op_reply reply;

    request_settle(r, status);
    if (status != HF_OK) {
        request_refuse(r, status);
        return;
    }
    outcome_reply(r, outcome, &reply);
    reply.count = (struct op_count_reply){.more = more};
    if (outcome->op == OP_TOPIC_MODIFY) {
        reply.count.count = outcome->modify.count;
        reply.count.more |= outcome->modify.more;
    } else if (reply.error.status == HF_OK) {
        reply.count.count = outcome->op == OP_TX ? outcome->tx.count : 1;
        reply.count.more |= reply.count.count == LIMIT_BATCH;
    }
    /* The topic's messages became due in the meantime, which is not an error. */
    if (outcome->op != OP_TX && reply.error.status == HF_E_MESSAGE_NOT_FOUND) {
        reply.error = (struct op_error){0};
    }
    (void)request_answer(r, &reply);
}

static void on_cancelled(void *ctx, int status, const struct op_reply *outcome)
{
    answer(ctx, status, outcome, false);
}

/* The response says `more`, so the client's next request cancels the rest. */
static void on_partly_cancelled(void *ctx, int status, const struct op_reply *outcome)
{
    answer(ctx, status, outcome, true);
}

/* If this has failed, the client's next request finds the messages again, unless they are due. */
static void on_marked(void *ctx, int status, const struct op_reply *outcome)
{
    (void)ctx;
    (void)status;
    (void)outcome;
}

static int propose_cancels(struct dispatch *d, struct request *r,
                           const struct op_request *tx, raftlog_done_fn done)
{
    const bool is_awaited = done != on_marked;
    struct command command;
    struct slice fields;
    int rc;

    if (dispatch_encode(d, tx, &fields) != HF_OK) {
        return HF_E_MEMORY_LOW;
    }
    command = command_of(d, r->session, tx->op, fields);
    command.records = machine_records(raftlog_machine(d->log), tx);
    rc = merge_propose_alone(d, &command, done, is_awaited ? r : NULL);
    if (rc == HF_OK && is_awaited) {
        request_charge(r, share_weight(command.records, fields.len));
    }
    return rc;
}

/* The copies are cancelled, so a lost mark leaves the recall half done, and the client must repeat it. */
static void on_marked_after_cancels(void *ctx, int status,
                                    const struct op_reply *outcome)
{
    const struct recall *recall = ctx;

    if (status != HF_OK) {
        answer(ctx, HF_E_UNKNOWN_OUTCOME, NULL, true);
        return;
    }
    const struct op_reply cancels = {
        .op = OP_TX, .stamp = outcome->stamp, .tx = {.count = recall->cancelled}};

    answer(ctx, HF_OK, &cancels, true);
}

static void on_cancelled_before_marks(void *ctx, int status,
                                      const struct op_reply *outcome)
{
    struct recall *recall = ctx;
    struct request *r = &recall->request;
    const struct op_request marks = {
        .op = OP_TOPIC_HISTORY,
        .topic_history = {
            .topic = slice_of(recall->bytes, recall->topic_len),
            .recalled = slice_of(recall->bytes + recall->topic_len, recall->ids_len),
            .force = true}};

    if (status != HF_OK || outcome->error.status != HF_OK) {
        answer(r, status, outcome, true);
        return;
    }
    request_settle(r, status);
    recall->cancelled = outcome->tx.count;
    if (propose_cancels(r->dispatch, r, &marks, on_marked_after_cancels) != HF_OK) {
        request_refuse(r, HF_E_UNKNOWN_OUTCOME);
    }
}

/* Returns NULL if there is no memory. */
static struct recall *recall_new(const struct op_topic_history *marks)
{
    struct recall *recall =
        malloc(sizeof *recall + marks->topic.len + marks->recalled.len);

    if (recall != NULL) {
        recall->topic_len = marks->topic.len;
        recall->ids_len = marks->recalled.len;
        memcpy(recall->bytes, marks->topic.data, recall->topic_len);
        memcpy(recall->bytes + recall->topic_len, marks->recalled.data,
               recall->ids_len);
    }
    return recall;
}

void recall_begin(struct dispatch *d, struct dispatch_session *s,
                  const struct op_request *request, uint64_t start_ns)
{
    const struct op_topic_recall *op = &request->topic_recall;
    struct machine *m = raftlog_machine(d->log);
    struct op_reply nothing = reply_begin(d, request->id, request->op);
    struct op_request tx = {.op = OP_TX};
    struct op_request marks = {.op = OP_TOPIC_HISTORY,
                               .topic_history = {.topic = op->topic}};
    struct op_error error = {0};
    const struct slice user = gate_producer(d, s, op->topic);
    int rc = machine_recall_cancels(m, op, user, &d->arena, &tx.tx, &error);

    if (rc == HF_OK) {
        rc = machine_recall_kept(m, op, user, &d->arena, &marks.topic_history.recalled,
                                 &error);
    }
    if (rc != HF_OK) {
        session_refuse(d, s, request, rc, &error, start_ns);
        return;
    }
    const bool is_kept = marks.topic_history.recalled.len > 0;
    raftlog_done_fn done = is_kept ? on_partly_cancelled : on_cancelled;

    if (machine_holds_timer(m, op->topic, op->key, user)) {
        done = tx.tx.count > 0 ? on_partly_cancelled : done;
        tx = (struct op_request){.op = OP_TOPIC_MODIFY,
                                 .topic_modify = {.topic = op->topic,
                                                  .kind = MODIFY_CANCEL,
                                                  .key = op->key,
                                                  .user = user}};
    } else if (tx.tx.count == 0 && is_kept) {
        tx = marks;
    } else if (tx.tx.count == 0) {
        (void)session_send(d, s, &nothing, start_ns);
        return;
    }
    const bool has_marks = is_kept && tx.op == OP_TX;
    /* Without `force`, the marks must not wait, because the messages could become due. */
    const bool marks_wait = has_marks && machine_level(m) >= LEVEL_FORCE;
    struct recall *recall = recall_new(&marks.topic_history);

    if (recall == NULL) {
        session_refuse(d, s, request, HF_E_MEMORY_LOW, NULL, start_ns);
        return;
    }
    struct request *r = &recall->request;

    request_begin(d, s, r, request->id, request->op, start_ns);
    rc = propose_cancels(d, r, &tx, marks_wait ? on_cancelled_before_marks : done);
    if (rc != HF_OK) {
        request_refuse(r, rc);
    } else if (has_marks && !marks_wait) {
        (void)propose_cancels(d, r, &marks, on_marked);
    }
}
