/* client_repeat.c: what the answer to a retry says about the first attempt.
 *
 * After a lost answer (`doubt`), a retry may be rejected just because the first attempt
 * succeeded. Such a rejection must not reach the caller. It becomes a success if it shows
 * the work of the first attempt, and UnknownOutcome otherwise. A rejection stands only if
 * it proves that the first attempt failed too, so a new operation is safe by default. */
#include "proto/client/client.h"

/* The node rejected the request without consulting the state. */
static bool is_before_log(int status)
{
    switch (status) {
    case HF_E_RATE_LIMITED:
    case HF_E_DISK_LOW:
    case HF_E_MEMORY_LOW:
    case HF_E_AUTH_FAILED:
    case HF_E_ACCESS_DENIED:
        return true;
    default:
        return false;
    }
}

bool client_rejection_is_certain(const struct client_call *call,
                                 const struct op_error *error)
{
    const struct op_request *request = &call->request;

    /* A cluster's level never falls, so Unsupported applied to every attempt. */
    if (!call->doubt || call->read || error->status == HF_E_UNSUPPORTED) {
        return true;
    }
    if (is_before_log(error->status) ||
        status_class(error->status) == STATUS_CLASS_FATAL) {
        return false;
    }
    switch (request->op) {
    case OP_SEND: /* the producer session remembers a success */
    case OP_PUBLISH:
    case OP_TOPIC_PREPARE:
    case OP_TX:
        return error->status != HF_E_SEQUENCE_TOO_OLD;
    case OP_RECEIVE: /* no lease outlives its queue */
    case OP_HEARTBEAT:
    case OP_TOPIC_CHECK:
        return true;
    case OP_TOPIC_DECIDE: /* the topic remembers decisions */
        return error->status != HF_E_NOT_FOUND;
    case OP_TOPIC_MODIFY:
        return request->topic_modify.kind == MODIFY_CANCEL &&
               request->topic_modify.has_id && error->status != HF_E_NOT_FOUND;
    case OP_MODIFY: /* the queue remembers which ids were cancelled */
        return request->modify.kind == MODIFY_CANCEL && request->modify.has_id &&
               error->status != HF_E_QUEUE_NOT_FOUND;
    default:
        return false;
    }
}

/* A removal finds that its object is gone. */
static bool is_removed(const struct op_request *request, const struct op_error *error)
{
    switch (request->op) {
    case OP_QUEUE_DELETE:
        return error->status == HF_E_QUEUE_NOT_FOUND;
    case OP_TOPIC_DELETE:
    case OP_TOPIC_UNSUBSCRIBE:
    case OP_RECUR_REMOVE:
    case OP_USER_REMOVE:
    case OP_TOKEN_REVOKE:
        return error->status == HF_E_NOT_FOUND;
    case OP_MODIFY:
        return request->modify.kind == MODIFY_CANCEL &&
               error->status == HF_E_MESSAGE_NOT_FOUND &&
               (error->gone == GONE_CANCELLED || !request->modify.has_id);
    case OP_TOPIC_MODIFY: /* by key, a timer may as well have been routed */
        return request->topic_modify.kind == MODIFY_CANCEL &&
               error->status == HF_E_MESSAGE_NOT_FOUND && error->gone == GONE_CANCELLED;
    default:
        return false;
    }
}

static bool is_settled(const struct client_call *call, const struct op_settle_result *r,
                       int64_t now_ms)
{
    bool parked = r->given_back && r->state == MESSAGE_PARKED;

    switch (call->request.settle.kind) {
    case SETTLE_ACK:
        return false; /* a repeated ack succeeds */
    case SETTLE_EXTEND:
        return r->given_back ||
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
        if (is_settled(call, r, reply->stamp.cluster_ms)) {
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

void client_judge_repeat(const struct client_call *call, struct op_reply *reply)
{
    const struct op_request *request = &call->request;

    if (!call->doubt) {
        return;
    }
    if (is_removed(request, &reply->error)) {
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
