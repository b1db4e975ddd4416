/* client_repeat.c: what the answer to a retry says about the first attempt.
 *
 * After a lost answer (`doubt`), a retry may be rejected just because the first attempt
 * succeeded. Such a rejection must not reach the caller. It becomes a success if it shows
 * the work of the first attempt, and UnknownOutcome otherwise. A rejection stands only if
 * it proves that the first attempt failed too, so a new operation is safe by default.
 * proto/spec has the rule of each operation; those for the entries of SETTLE are here. */
#include "proto/client/client.h"

void client_name_cancel(struct hf_client *c, struct client_call *call)
{
    struct op_request *r = &call->request;
    struct slice *attempt = op_modify_attempt(r);

    if (attempt != NULL && attempt->data == NULL &&
        (r->op == OP_MODIFY ? r->modify.kind : r->topic_modify.kind) == MODIFY_CANCEL) {
        client_attempt(c, call->session);
        *attempt = slice_of(call->session, sizeof call->session);
    }
}

bool client_rejection_is_certain(const struct client_call *call,
                                 const struct op_error *error)
{
    return !call->doubt || call->read ||
           (status_class(error->status) != STATUS_CLASS_FATAL &&
            client_repeat_is_certain(&call->request, error->status));
}

static bool is_settled(const struct client_call *call, const struct op_settle_entry *e,
                       const struct op_settle_result *r, int64_t now_ms)
{
    bool parked = r->given_back && r->state == MESSAGE_PARKED;

    switch (call->request.settle.kind) {
    case SETTLE_ACK:
        return false; /* a repeated ack succeeds */
    case SETTLE_EXTEND:
        /* Only an extension by 0 returns the message. */
        return (r->given_back && e->delay.value == 0) ||
               (r->error.status == HF_E_LEASE_CAP_REACHED &&
                r->state == MESSAGE_LEASED && r->next_visible_at > now_ms);
    case SETTLE_PARK:
        return parked;
    case SETTLE_REJECT:
        /* A consumer of this library must not continue a run on this evidence: the
         * lease may have expired, and the rest of the run with it. */
        return parked || (call->forwarded && r->error.gone == GONE_DEAD_LETTERED);
    default:
        return r->given_back;
    }
}

static bool is_unknown(const struct client_call *call, const struct op_settle_entry *e,
                       const struct op_error *error)
{
    if (error->status != HF_E_STALE_RECEIPT &&
        error->status != HF_E_MESSAGE_NOT_FOUND) {
        return false;
    }
    switch (call->request.settle.kind) {
    case SETTLE_ACK: /* the queue remembers acks */
        return error->gone == GONE_QUEUE_DELETED;
    case SETTLE_EXTEND: /* C programs rely on learning that the lease is lost */
        return call->forwarded || e->delay.value == 0;
    default:
        return true;
    }
}

static void judge_settled(const struct client_call *call, struct op_reply *reply)
{
    const struct op_settle *settle = &call->request.settle;

    for (uint32_t i = 0; i < reply->settle.count && i < settle->count; i++) {
        struct op_settle_result *r = &reply->settle.results[i];

        if (r->error.status == HF_OK) {
            continue;
        }
        if (is_settled(call, &settle->entries[i], r, reply->stamp.cluster_ms)) {
            r->capped = r->error.status == HF_E_LEASE_CAP_REACHED;
            r->given_back = false;
            r->error = (struct op_error){0};
        } else if (is_unknown(call, &settle->entries[i], &r->error)) {
            r->error.status = HF_E_UNKNOWN_OUTCOME;
            r->error.message = slice_text(
                "the first response was lost, and the receipt is no longer "
                "valid: either the request succeeded or the lease had ended");
        }
    }
}

void client_judge_repeat(struct client_call *call, struct op_reply *reply)
{
    const struct op_request *request = &call->request;

    if (reply->error.attempt_window_ms > 0 &&
        reply->error.attempt_window_ms > call->deadline_ms - call->began_ms) {
        call->doubt = false;
    }
    if (!call->doubt) {
        return;
    }
    if (client_repeat_succeeded(request, reply->error.status, (int)reply->error.gone)) {
        *reply = (struct op_reply){
            .id = reply->id, .op = request->op, .stamp = reply->stamp};
        if (request->op == OP_MODIFY && request->modify.has_id) {
            reply->modify.id = request->modify.id;
            reply->modify.count = 1;
        } else if (request->op == OP_TOPIC_MODIFY) {
            reply->modify.id = request->topic_modify.id;
            reply->modify.count = 1;
        }
    } else if (request->op == OP_SETTLE && reply->error.status == HF_OK) {
        judge_settled(call, reply);
    }
}
