/* request.c: responses, and the requests that wait for one. */
#include "broker/daemon/request/dispatch_inside.h"
#include "raftlog/machine/frozen/frozen.h"

#include <stdlib.h>

static struct share_account *account_of(const struct request *r)
{
    return r->session != NULL ? &r->session->account : NULL;
}

void request_charge(struct request *r, uint32_t weight)
{
    r->ticket = share_charge(&r->dispatch->share, account_of(r), weight);
}

void request_charge_claim(struct request *r, const struct waiter *w)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < w->want_count; i++) {
        count += w->wants[i].reserved;
    }
    request_charge(r, share_claim_weight(account_of(r), count > 0 ? count : w->max));
}

void request_refund(struct request *r)
{
    share_settle(&r->dispatch->share, account_of(r), r->ticket, false);
    r->ticket = (struct share_ticket){.weight = 0};
}

void request_settle(struct request *r, int status)
{
    share_settle(&r->dispatch->share, account_of(r), r->ticket, status == HF_OK);
}

/* What an answer reflects that did not go through the log: the state applied here. */
static struct op_stamp dispatch_stamp(struct dispatch *d)
{
    struct machine *m = raftlog_machine(d->log);
    struct op_stamp stamp = m != NULL ? machine_stamp(m) : (struct op_stamp){0};

    stamp.cluster_ms = raftlog_now_ms(d->log);
    return stamp;
}

int64_t dispatch_date_offset_ms(const struct dispatch *d)
{
    return raftlog_date_offset_ms(d->log);
}

/* An answer under construction: everything but its content. */
struct op_reply reply_begin(struct dispatch *d, uint64_t id, enum op_code op)
{
    struct op_reply reply;

    memset(&reply, 0, sizeof reply);
    reply.id = id;
    reply.op = op;
    reply.stamp = dispatch_stamp(d);
    return reply;
}

static int64_t retry_advice(const struct dispatch *d, int status)
{
    switch (status) {
    case HF_E_NO_LEADER:
        return d->config.retry_ms;
    case HF_E_RATE_LIMITED:
    case HF_E_UNAVAILABLE:
    case HF_E_MEMORY_LOW:
    case HF_E_CONFLICT:
        return RETRY_BUSY_MS;
    case HF_E_QUEUE_FULL:
    case HF_E_TOO_MANY_WAITERS:
    case HF_E_DISK_LOW:
        return RETRY_FULL_MS;
    default:
        return 0;
    }
}

/* Turn the answer into a refusal. "Not the leader" becomes what the client can use: the
 * leader's address, or that there is none. */
void reply_refuse(struct dispatch *d, struct op_reply *reply, int status)
{
    reply->error.status = status;
    if (status == HF_E_NOT_LEADER || status == HF_E_NO_LEADER) {
        uint64_t leader_id;
        const char *address = raftlog_leader_address(d->log, &leader_id);

        if (leader_id != 0 && leader_id != d->config.node && address[0] != '\0') {
            reply->error.status = HF_E_NOT_LEADER;
            reply->error.leader = slice_text(address);
            reply->error.leader_id = leader_id;
        } else {
            /* This node begins to lead, or hands over: no election has to be waited for. */
            bool soon = leader_id == d->config.node || raftlog_hands_over(d->log);

            reply->error.status = HF_E_NO_LEADER;
            if (soon && reply->error.retry_after_ms == 0) {
                reply->error.retry_after_ms = RETRY_BUSY_MS;
            }
            if (raftlog_serving(d->log) && reply->error.message.data == NULL) {
                reply->error.message =
                    slice_text("this node is the leader, but a majority has not "
                               "confirmed that recently: try again in a moment");
            }
            if (raftlog_is_halted(d->log) && reply->error.message.data == NULL) {
                reply->error.message = slice_text(
                    "this node is halted after a failure, and knows no leader: "
                    "'holdfast cluster status' says what to do");
            }
        }
    }
    if (reply->error.message.data == NULL) {
        reply->error.message = slice_text(status_text(reply->error.status));
    }
    if (reply->error.retry_after_ms == 0) {
        reply->error.retry_after_ms = retry_advice(d, reply->error.status);
    }
}

void reply_refuse_proposal(struct dispatch *d, struct op_reply *reply, int status)
{
    if (status == HF_E_RATE_LIMITED) {
        reply->error.message = slice_text(LOG_FULL_TEXT);
    }
    reply_refuse(d, reply, status);
}

void reply_explain_frozen(struct dispatch *d, const struct waiter *w,
                          struct op_reply *reply)
{
    for (uint32_t i = 0; i < w->want_count; i++) {
        if (frozen_check_number(raftlog_machine(d->log), w->wants[i].queue, &d->arena,
                                &reply->error) != HF_OK) {
            return;
        }
    }
}

/* Returns the microseconds since the request was read. */
uint64_t session_send(struct dispatch *d, struct dispatch_session *s,
                      const struct op_reply *reply, uint64_t start_ns)
{
    uint64_t us = (uv_hrtime() - start_ns) / 1000;

    audit_end(d->audit, reply->error.status); /* a request at hand that nobody kept */
    d->audit = NULL;
    metrics_request(d->metrics, reply->op, reply->error.status, us);
    share_answered(&s->account);
    s->reply(s->ctx, reply);
    return us;
}

/* Refuse a request at once. `error` (may be NULL) holds the details. */
void session_refuse(struct dispatch *d, struct dispatch_session *s,
                    const struct op_request *request, int status,
                    const struct op_error *error, uint64_t start_ns)
{
    struct op_reply reply = reply_begin(d, request->id, request->op);
    struct destinations *destinations = rejected_destinations(request);

    if (error != NULL) {
        reply.error = *error;
    }
    reply_refuse(d, &reply, status);
    rejected_count(&d->rejections, destinations, &reply);
    free(destinations);
    session_send(d, s, &reply, start_ns);
}

void request_begin(struct dispatch *d, struct dispatch_session *s, struct request *r,
                   uint64_t id, enum op_code op, uint64_t start_ns)
{
    r->dispatch = d;
    r->session = s;
    r->id = id;
    r->op = op;
    r->start_ns = start_ns;
    r->destinations = NULL;
    r->settled = NULL;
    r->settled_count = 0;
    r->credit = 0;
    r->audit = d->audit;
    d->audit = NULL;
    r->in_doubt = false;
    r->prev = NULL;
    r->next = s->requests;
    if (s->requests != NULL) {
        s->requests->prev = r;
    }
    s->requests = r;
    s->in_flight++;
    d->in_flight++;
    if (op == OP_QUEUE_CREATE) {
        s->creating++;
    }
}

/* Out of its session's list, without an answer. */
void request_unlink(struct request *r)
{
    struct dispatch_session *s = r->session;

    r->dispatch->in_flight--;
    if (s == NULL) {
        return;
    }
    if (r->prev != NULL) {
        r->prev->next = r->next;
    } else {
        s->requests = r->next;
    }
    if (r->next != NULL) {
        r->next->prev = r->prev;
    }
    s->in_flight--;
    if (r->op == OP_QUEUE_CREATE) {
        s->creating--;
    }
}

/* Answer, if anybody is still there, and free. Returns like session_send. */
uint64_t request_answer(struct request *r, const struct op_reply *reply)
{
    struct dispatch_session *s = r->session;
    uint64_t us = 0;

    request_unlink(r);
    audit_end(r->audit, reply->error.status);
    rejected_count(&r->dispatch->rejections, r->destinations, reply);
    if (s != NULL) {
        us = session_send(r->dispatch, s, reply, r->start_ns);
    }
    free(r->destinations);
    free(r->settled);
    free(r);
    return us;
}

void request_refuse(struct request *r, int status)
{
    struct op_reply reply;

    if (status == HF_E_NOT_LEADER && handover_hold(r)) {
        return;
    }
    reply = reply_begin(r->dispatch, r->id, r->op);
    reply_refuse_proposal(r->dispatch, &reply, status);
    request_answer(r, &reply);
}

/* The outcome of the machine as the answer to this request: a copy of the top, the rest
 * is borrowed. */
void outcome_reply(struct request *r, const struct op_reply *outcome,
                   struct op_reply *reply)
{
    *reply = *outcome;
    reply->id = r->id;
    reply->op = r->op;
    if (reply->error.status != HF_OK) {
        reply_refuse(r->dispatch, reply, reply->error.status);
    }
}

/* A request that waits. Answers MemoryLow and gives NULL when there is no memory. */
struct request *request_new(struct dispatch *d, struct dispatch_session *s,
                            const struct op_request *request, uint64_t start_ns)
{
    struct request *r = malloc(sizeof *r);

    if (r == NULL) {
        session_refuse(d, s, request, HF_E_MEMORY_LOW, NULL, start_ns);
        return NULL;
    }
    request_begin(d, s, r, request->id, request->op, start_ns);
    return r;
}
