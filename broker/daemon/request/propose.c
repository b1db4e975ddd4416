/* propose.c: a logged request: check it, propose its command, and respond with the outcome. */
#include "broker/daemon/request/dispatch_inside.h"
#include "broker/daemon/request/access.h"
#include "proto/planted.h"
#include "raftlog/machine/admission/room.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* Up to this weight, a published message counts like a sent one. */
#define PUBLISH_CHEAP_RECORDS 8U
/* The weight of a send of one message of about 1 KiB. */
#define SMALL_WEIGHT 8U

/* Count a transaction's items in the metrics. A result without an id is a settle. One with an id
 * is a send if its count is 0, and otherwise a cancel. */
static void count_tx(struct metrics *m, const struct op_tx_reply *tx)
{
    for (uint32_t i = 0; i < tx->count; i++) {
        const struct op_tx_result *r = &tx->results[i];

        if (r->id.low == 0) {
            m->messages_settled++;
        } else if (r->count == 0) {
            m->messages_sent++;
            m->messages_duplicate += r->duplicate;
        }
    }
}

static void count_outcome(struct metrics *m, const struct op_reply *reply)
{
    uint64_t good = 0;

    if (reply->error.status != HF_OK) {
        return;
    }
    if (reply->op == OP_SEND) {
        for (uint32_t i = 0; i < reply->send.count; i++) {
            good += reply->send.results[i].error.status == HF_OK;
            m->messages_duplicate += reply->send.results[i].duplicate;
        }
        m->messages_sent += good;
    } else if (reply->op == OP_SETTLE) {
        for (uint32_t i = 0; i < reply->settle.count; i++) {
            good += reply->settle.results[i].error.status == HF_OK;
        }
        m->messages_settled += good;
    } else if (reply->op == OP_TX) {
        count_tx(m, &reply->tx);
    } else if (reply->op == OP_PUBLISH) {
        for (uint32_t i = 0; i < reply->publish.count; i++) {
            const struct op_publish_result *r = &reply->publish.results[i];

            m->unrouted += r->error.status == HF_OK && r->queues == 0 &&
                           !r->duplicate && r->due_ms == 0;
        }
    }
}

static void request_on_done(void *ctx, int status, const struct op_reply *outcome)
{
    struct request *r = ctx;
    struct metrics *m = r->dispatch->metrics;
    struct op_reply reply;
    uint32_t credit;

    if (r->ticket.weight > 0) {
        request_settle(r, status);
    }
    credit = subscription_confirm_credit(r, status == HF_OK &&
                                                outcome->error.status == HF_OK);
    if (status != HF_OK) {
        request_refuse(r, status);
        return;
    }
    outcome_reply(r, outcome, &reply);
    if (credit > 0) {
        reply.settle.credit = credit;
    }
    count_outcome(m, &reply);
    if (reply.error.status == HF_OK && r->session != NULL) {
        for (uint32_t i = 0; i < r->settled_count; i++) {
            held_remove(&r->session->held, slice_of(r->settled[i], RECEIPT_BYTES));
        }
    }
    histogram_add(&m->commit, request_answer(r, &reply));
}

struct command command_of(struct dispatch *d, const struct dispatch_session *s,
                          enum op_code op, struct slice fields)
{
    struct command command = {
        .type = (uint8_t)op, .random = random_next(&d->random), .body = fields};

    command.connection = s == NULL ? 0 : s->number;
    command.actor = slice_of(s == NULL ? "" : s->actor, s == NULL ? 0 : s->actor_len);
    /* A delete or purge is logged with the user as its actor, so that `archive events` can show
     * who did it. The actor has no effect on these commands. */
    if (s != NULL && s->auth.known &&
        (op == OP_QUEUE_DELETE || op == OP_QUEUE_PURGE || op == OP_QUEUE_PURGE_GROUP)) {
        command.actor = slice_of(s->auth.user, strnlen(s->auth.user, LIMIT_ACTOR));
    }
    return command;
}

struct command command_for_consumer(struct dispatch *d,
                                    const struct dispatch_session *s, enum op_code op,
                                    struct slice fields, struct slice consumer)
{
    struct command command = command_of(d, s, op, fields);

    if (consumer.len > 0) {
        command.actor = consumer;
    }
    return command;
}

/* For the planted fault ack_before_commit: report success for an ack that is not committed yet. */
static void answer_early(struct dispatch *d, struct request *r,
                         const struct op_settle *op)
{
    struct op_reply reply = reply_begin(d, r->id, r->op);

    reply.settle.count = op->count;
    reply.settle.results =
        arena_get(&d->arena, op->count * sizeof *reply.settle.results);
    if (reply.settle.results != NULL) {
        reply.stamp.index = machine_applied(raftlog_machine(d->log));
        reply.stamp.cluster_ms = raftlog_now_ms(d->log);
        (void)request_answer(r, &reply);
    }
}

static void session_unhold(struct dispatch_session *s, const struct op_settle *op)
{
    if (op->kind == SETTLE_EXTEND || s->held.count == 0) {
        return;
    }
    for (uint32_t i = 0; i < op->count; i++) {
        held_remove(&s->held, op->entries[i].receipt);
    }
}

/* Remember the receipts that a transaction settles. The session keeps them until the transaction
 * has succeeded, because it may still be rejected. */
static void request_note_settled(struct request *r, const struct op_tx *op)
{
    if (r->session->held.count == 0) {
        return;
    }
    r->settled = malloc(op->count * sizeof *r->settled);
    for (uint32_t i = 0; i < op->count && r->settled != NULL; i++) {
        const struct op_tx_item *item = &op->items[i];

        if (item->settle != NULL && item->kind != TX_EXTEND &&
            item->settle->receipt.len == RECEIPT_BYTES) {
            memcpy(r->settled[r->settled_count++], item->settle->receipt.data,
                   RECEIPT_BYTES);
        }
    }
}

/* The same for a settle that is held back to be merged, which the log may still reject. */
static void request_note_single_settle(struct request *r, const struct op_settle *op)
{
    const struct slice receipt = op->entries[0].receipt;

    if (op->kind == SETTLE_EXTEND || r->session->held.count == 0 ||
        receipt.len != RECEIPT_BYTES) {
        return;
    }
    r->settled = malloc(sizeof *r->settled);
    if (r->settled != NULL) {
        memcpy(r->settled[r->settled_count++], receipt.data, RECEIPT_BYTES);
    }
}

static enum space_use space_use_of_settle(enum settle_kind kind,
                                          const struct op_settle_entry *entries,
                                          uint32_t count)
{
    for (uint32_t i = 0; kind == SETTLE_RELEASE && i < count; i++) {
        if (entries[i].reason.len > 0) {
            return SPACE_FOR_LEASE;
        }
    }
    return kind >= SETTLE_FAIL ? SPACE_FOR_FAILURE : SPACE_FOR_NOTHING;
}

/* Whether it may give a topic's held messages to the subscribers. */
static bool routes(const struct op_request *request)
{
    return (request->op == OP_TOPIC_DECIDE &&
            request->topic_decide.kind == DECISION_COMMIT) ||
           (request->op == OP_TOPIC_MODIFY &&
            request->topic_modify.kind != MODIFY_CANCEL);
}

/* If a request has several uses, this is the one that a filling node rejects first. */
static enum space_use space_use_of(const struct dispatch *d,
                                   const struct op_request *request)
{
    enum space_use use = SPACE_FOR_NOTHING;

    if (request->op == OP_SETTLE) {
        return space_use_of_settle(request->settle.kind, request->settle.entries,
                                   request->settle.count);
    }
    if (request->op == OP_MODIFY && request->modify.kind != MODIFY_CANCEL) {
        return SPACE_FOR_LEASE;
    }
    /* The reserve must not admit a prepare whose commit would be rejected. */
    if (routes(request) || (request->op == OP_TOPIC_PREPARE &&
                            raftlog_lacks_space(d->log, SPACE_FOR_ROUTING))) {
        return SPACE_FOR_ROUTING;
    }
    if (command_needs_room(request)) {
        if (room_serves_drain(raftlog_machine(d->log), request)) {
            return SPACE_FOR_DRAIN;
        }
        return command_uses_reserve(request) ? SPACE_FOR_WORKER : SPACE_FOR_SEND;
    }
    for (uint32_t i = 0; request->op == OP_TX && i < request->tx.count; i++) {
        const struct op_tx_item *item = &request->tx.items[i];

        if (item->settle != NULL) {
            use = MIN(use, space_use_of_settle((enum settle_kind)item->kind,
                                               item->settle, 1));
        }
    }
    return use;
}

/* Sends are the first to be rejected, so until then no request needs to be examined. */
static bool lacks_space(const struct dispatch *d, const struct op_request *request)
{
    return raftlog_lacks_space(d->log, SPACE_FOR_SEND) &&
           raftlog_lacks_space(d->log, space_use_of(d, request));
}

/* Settles and purges are what makes room, so they are never turned away for their weight. */
enum share_growth propose_growth(const struct op_request *request, uint32_t records)
{
    const uint32_t cheap_records = request->op == OP_PUBLISH
                                       ? PUBLISH_CHEAP_RECORDS * request->publish.count
                                       : LIMIT_BATCH;

    if (!command_needs_room(request) && !routes(request)) {
        return SHARE_ADDS_NOTHING;
    }
    return records > cheap_records ? SHARE_MULTIPLIES_DATA : SHARE_ADDS_DATA;
}

/* A small request that waits for the disk is not charged, because it would fill the log's window for all
 * others. A cancel is small too: its weight assumes a key with many messages, and reading them paces it. */
static bool is_small(const struct op_request *request, uint32_t records,
                     struct slice fields)
{
    const bool may_name_keys = request->op == OP_MODIFY || request->op == OP_TX ||
                               (request->op == OP_TOPIC_MODIFY && !routes(request));

    return share_weight(may_name_keys ? 1 : records, fields.len) <= SMALL_WEIGHT;
}

static bool may_merge(const struct dispatch *d, const struct op_request *request,
                      uint32_t records, struct slice fields)
{
    const bool is_single = (request->op == OP_SEND && request->send.count == 1) ||
                           (request->op == OP_SETTLE && request->settle.count == 1);

    return is_single && is_small(request, records, fields) && merge_is_possible(d);
}

static void refuse_for_space(struct dispatch *d, struct dispatch_session *s,
                             const struct op_request *request, uint64_t start_ns)
{
    struct machine *m = raftlog_machine(d->log);
    struct raftlog_status status;
    struct op_error error = {0};
    char blame[ROOM_BLAME_BYTES];
    char text[2 * ROOM_BLAME_BYTES];

    raftlog_status(d->log, &status);
    error.message = slice_text(status.disk_why);
    if (room_blame_group(m, request, machine_store_bytes(m), blame)) {
        (void)snprintf(text, sizeof text, "%s; %s", status.disk_why, blame);
        error.message = slice_text(text);
    }
    session_refuse(d, s, request, HF_E_DISK_LOW, &error, start_ns);
}

bool propose_only_checks(const struct op_request *request)
{
    switch (request->op) {
    case OP_QUEUE_SET:
        return request->queue_set.dry_run;
    case OP_POLICY_SET:
        return request->policy_set.dry_run;
    case OP_TOPIC_SET:
        return request->topic_set.dry_run;
    case OP_TOPIC_HISTORY:
        return request->topic_history.dry_run;
    default:
        return false;
    }
}

/* True: the request is answered, or lockout.c has taken it over. Otherwise `fields` can be logged. */
static bool begins_lockout(struct dispatch *d, struct dispatch_session *s,
                           const struct op_request *request, struct slice *fields,
                           uint64_t start_ns)
{
    struct op_request logged = *request;
    const enum on_dependents choice = lockout_take_choice(&logged);

    if (dispatch_encode(d, &logged, fields) != HF_OK) {
        session_refuse(d, s, request, HF_E_MEMORY_LOW, NULL, start_ns);
        return true;
    }
    return lockout_begin(d, s, &logged, *fields, choice, start_ns);
}

void propose_request(struct dispatch *d, struct dispatch_session *s,
                     const struct op_request *request, struct slice fields,
                     uint64_t start_ns)
{
    struct op_error error = {0};
    struct command command;
    struct request *r;
    uint32_t records;
    bool is_held_back;
    int rc;

    if (lacks_space(d, request)) {
        refuse_for_space(d, s, request, start_ns);
        return;
    }
    rc = lockout_check_caller(d, s, request, &error);
    if (rc == HF_OK) {
        rc = machine_check(raftlog_machine(d->log), request, &error);
    }
    /* A session may use a queue whose creation it has only just requested, because commands are
     * applied in the order of their arrival. */
    if (rc != HF_OK && !(rc == HF_E_QUEUE_NOT_FOUND && s->creating > 0 &&
                         !propose_only_checks(request))) {
        session_refuse(d, s, request, rc, &error, start_ns);
        return;
    }
    if (propose_only_checks(request)) {
        const struct op_reply reply = reply_begin(d, request->id, request->op);

        (void)session_send(d, s, &reply, start_ns);
        return;
    }
    if (lockout_has_choice(request->op) &&
        begins_lockout(d, s, request, &fields, start_ns)) {
        return;
    }
    records = machine_records(raftlog_machine(d->log), request);
    if (s->account.overdue && share_sheds(&d->share, &s->account, fields.len,
                                          propose_growth(request, records))) {
        error =
            (struct op_error){.message = slice_text(LOG_FULL_TEXT),
                              .retry_after_ms = share_retry_ms(&d->share, &s->account)};
        session_refuse(d, s, request, HF_E_RATE_LIMITED, &error, start_ns);
        return;
    }
    r = request_new(d, s, request, start_ns);
    if (r == NULL) {
        return;
    }
    r->destinations = rejected_destinations(request);
    command = request->op == OP_MODIFY ? command_for_consumer(d, s, OP_MODIFY, fields,
                                                              request->modify.consumer)
                                       : command_of(d, s, request->op, fields);
    command.records = records;
    command.target = request->op == OP_TX && request->tx.count > 0
                         ? request->tx.items[0].queue
                         : access_target(request);
    if (PLANTED(ack_before_commit) && request->op == OP_SETTLE &&
        request->settle.kind == SETTLE_ACK) {
        answer_early(d, r, &request->settle);
        (void)merge_propose_alone(d, &command, release_on_done, d);
        session_unhold(s, &request->settle);
        return;
    }
    if (request->op == OP_TX) {
        request_note_settled(r, &request->tx);
    }
    is_held_back = may_merge(d, request, records, fields);
    rc = is_held_back ? merge_propose(d, &command, request_on_done, r)
                      : merge_propose_alone(d, &command, request_on_done, r);
    if (rc != HF_OK) {
        request_refuse(r, rc);
        return;
    }
    if (raftlog_has_delayed(d->log, r) && is_small(request, records, fields)) {
        r->ticket = (struct share_ticket){.weight = 0};
    } else {
        request_charge(r, share_weight(records, fields.len));
    }
    if (request->op == OP_SETTLE) {
        if (is_held_back) {
            request_note_single_settle(r, &request->settle);
        } else {
            session_unhold(s, &request->settle);
        }
        subscription_credit_behind(r, &request->settle);
    } else if (request->op == OP_SEND) {
        receive_behind_send(d, &request->send);
    }
}
