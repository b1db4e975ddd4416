/* client_forward.c: requests of the protocol as they are, for programs that speak for
 * others: a gateway reads them from its own clients, and writes the answers to these.
 *
 * The way is that of every call: to the leader, and to the next one when it is gone. What
 * a request needs for being sent twice without harm is added where it has none: a number,
 * or an attempt id. A full or paused queue and a full disk are reported immediately, because
 * the gateway's clients have their own retries. */
#include "proto/client/client.h"

#include "proto/check.h"

int client_forward(struct hf_client *c, const struct op_request *request,
                   client_done_fn done, void *ctx, struct client_ticket *ticket)
{
    struct client_call *call = client_call_new(request->op);

    if (call == NULL) {
        return HF_E_MEMORY_LOW;
    }
    if (op_wait_ms(request) != 0) {
        c = client_lane(c);
    }
    call->request = *request;
    call->whole = call->forwarded = true;
    call->done = done;
    call->ctx = ctx;
    /* A send of a producer that numbers by itself keeps its number. */
    switch (request->op) {
    case OP_SEND:
        call->numbered = request->send.session.data == NULL && !c->unnumbered;
        break;
    case OP_PUBLISH:
        call->numbered = request->publish.session.data == NULL && !c->unnumbered;
        break;
    case OP_TOPIC_PREPARE:
        call->numbered = request->topic_prepare.session.data == NULL && !c->unnumbered;
        break;
    case OP_TX:
        call->numbered = request->tx.session.data == NULL && !c->unnumbered;
        break;
    case OP_RECEIVE:
        if (request->receive.attempt.data == NULL) {
            client_attempt(c, call->session);
            call->request.receive.attempt =
                slice_of(call->session, sizeof call->session);
        }
        break;
    default:
        call->read = op_is_read(request->op) || request->op == OP_PING ||
                     request->op == OP_QUEUE_HISTORY ||
                     request->op == OP_QUEUE_SEARCH || request->op == OP_NODE_STATUS ||
                     request->op == OP_CONNECTION_LIST;
        break;
    }
    client_begin(c, call);
    if (ticket != NULL) {
        *ticket = (struct client_ticket){c, call->request.id};
    }
    return HF_OK;
}

/* The request is not a call: it matters only on this link, must not wait behind other calls,
 * and needs no answer. If it cannot be written, the wait runs out by itself. */
void client_withdraw(struct client_ticket ticket)
{
    struct hf_client *c = ticket.client;
    struct client_call *call = client_find(c, ticket.id);
    struct op_request request = {.op = OP_RECEIVE_WITHDRAW,
                                 .receive_withdraw.request_id = ticket.id};
    struct link *link;

    CHECK(call != NULL);
    /* If the call is written again, it does not wait. */
    if (call->wait_until_ms != 0) {
        call->wait_until_ms = client_now_ms();
    } else if (call->request.op == OP_RECEIVE) {
        call->request.receive.wait_ms = 0;
    }
    link = call->link >= 0 ? finder_link(&c->finder, (unsigned)call->link) : NULL;
    /* A wait for a job takes no message, so it is left to run out. */
    if (link == NULL || !op_polls(call->request.op)) {
        return;
    }
    if (c->on_begin != NULL) {
        c->on_begin(c->begin_ctx);
    }
    request.id = c->next_id++;
    (void)link_request(link, &request);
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

void client_skip_login(struct hf_client *c)
{
    c->login.is_skipped = true;
}

void client_demand_login(struct hf_client *c)
{
    c->login.demanded = true;
}
