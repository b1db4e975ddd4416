/* client_forward.c: requests of the protocol as they are, for programs that speak for
 * others: a gateway reads them from its own clients, and writes the answers to these.
 *
 * The way is that of every call: to the leader, and to the next one when it is gone. What
 * a request needs for being sent twice without harm is added where it has none: a number,
 * or an attempt id. */
#include "proto/client/client.h"

/* May it be written again when the answer to the first writing is lost? */
static bool may_repeat(const struct op_request *r)
{
    switch (r->op) {
    case OP_SETTLE: /* a receipt ends one delivery once */
    case OP_HEARTBEAT:
    case OP_SESSION_OPEN:
    case OP_QUEUE_CREATE: /* these find what the first time left */
    case OP_QUEUE_SET:
    case OP_QUEUE_DELETE:
    case OP_PAUSE:
    case OP_TOPIC_CREATE:
    case OP_TOPIC_DELETE:
    case OP_TOPIC_SUBSCRIBE:
    case OP_TOPIC_UNSUBSCRIBE:
    case OP_TOPIC_LABEL:
    case OP_REDRIVE_CONTROL:
    case OP_RECUR_SET:
    case OP_RECUR_REMOVE:
    case OP_USER_SET:
    case OP_USER_REMOVE:
    case OP_TOKEN_CREATE:
    case OP_TOKEN_REVOKE:
    case OP_GRANT_SET:
    case OP_USER_LIMIT:
    case OP_POLICY_SET:
    case OP_NOOP:
        return true;
    case OP_TRANSFER: /* a node that leads already says yes */
        return r->transfer.node != 0;
    case OP_RECLAIM: /* by its id it may be somebody else's by now */
        return !r->reclaim.has_id;
    case OP_MODIFY: /* not when a version was asked for, or "now" has passed */
        return r->modify.kind == MODIFY_CANCEL ||
               (r->modify.if_version == 0 && r->modify.kind != MODIFY_FIRE_NOW);
    default:
        return false;
    }
}

/* A send of a producer that numbers by itself keeps its number. */
static void make_numbered(const struct hf_client *c, struct client_call *call,
                          struct slice session)
{
    call->numbered = session.data == NULL && !c->unnumbered;
    call->safe = call->numbered || session.data != NULL;
}

int client_forward(struct hf_client *c, const struct op_request *request,
                   client_done_fn done, void *ctx)
{
    struct client_call *call = client_call_new(request->op);

    if (call == NULL) {
        return HF_E_MEMORY_LOW;
    }
    if (request->op == OP_RECEIVE && request->receive.wait_ms != 0) {
        c = client_lane(c);
    }
    call->request = *request;
    call->whole = true;
    call->done = done;
    call->ctx = ctx;
    switch (request->op) {
    case OP_SEND:
        make_numbered(c, call, request->send.session);
        break;
    case OP_PUBLISH:
        make_numbered(c, call, request->publish.session);
        break;
    case OP_TX:
        make_numbered(c, call, request->tx.session);
        break;
    case OP_RECEIVE:
        if (request->receive.attempt.data == NULL) {
            client_attempt(c, call->session);
            call->request.receive.attempt =
                slice_of(call->session, sizeof call->session);
        }
        call->safe = true;
        break;
    default:
        call->read = op_is_read(request->op) || request->op == OP_PING ||
                     request->op == OP_QUEUE_HISTORY ||
                     request->op == OP_QUEUE_SEARCH || request->op == OP_NODE_STATUS ||
                     request->op == OP_CONNECTION_LIST;
        call->safe = call->read || may_repeat(request);
        break;
    }
    client_begin(c, call);
    return HF_OK;
}

void client_set_lanes(struct hf_client *c, client_lane_fn lane, void *ctx)
{
    c->lane = lane;
    c->lane_ctx = ctx;
}

struct hf_client *client_lane(struct hf_client *c)
{
    return c->lane != NULL ? c->lane(c->lane_ctx, c) : c;
}

size_t client_waits(const struct hf_client *c)
{
    size_t count = c->pending;

    for (const struct client_subscription *s = c->subscriptions; s != NULL;
         s = s->next) {
        count++;
    }
    return count;
}

void client_demand_login(struct hf_client *c)
{
    c->login.demanded = true;
}
