/* subscription.c: receives that go on: messages are sent as they become ready, while
 * there is credit.
 *
 *     begin --credit--> in line --offer--> claiming --messages--> in line again, or,
 *       ^                  ^                  |                    without credit, aside
 *       |                  +----nothing-------+
 *     end: unsubscribed, refused, the leader steps down, the queue is deleted (both are
 *          told in line and aside alike), or the session is closed
 *
 * An UNSUBSCRIBE is answered when nothing is on its way any more: what a claim brings after
 * it is given back before, and so are the lost replies that were not repeated. If that fails, the
 * subscription's last reply has the error, and the client can subscribe again to end it properly.
 *
 * The request of the SUBSCRIBE lives as long as the subscription; each reply but the
 * last says `more`.
 *
 * Each claim is a receive with an attempt of its own, the one that SUBSCRIBE named and
 * its successors: a client that lost its connection subscribes with the attempt of the
 * first reply it has not seen, and what those replies carried is claimed again, as one
 * repeated receive after the other (`resuming`), before anything new. The client counts
 * only replies with messages, so no attempt can be skipped: if a repeat brings nothing or
 * the credit is used up, the remaining attempts are cancelled and their messages are ready.
 * If the old connection is still open, its subscription ends when the new one begins.
 *
 * Credit that arrives while a claim is in the log does not wait for it: a stream
 * with attempts can have several claims in flight. Each is numbered as if the earlier ones brought
 * messages, and has `after_attempt`, so that it takes nothing if its predecessor took nothing. After
 * an empty claim, the subscription waits for the rest (`discarding`) and then begins a new chain.
 *
 * With `watch`, further replies report the leases that have ended: see lease_watch.h. With
 * `report_cancels`, they report cancelled jobs: see job_watch.h. */
#include "broker/daemon/request/subscription.h"
#include "proto/check.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* It stands in line for so long, then it joins anew: a timer that no one waits for. */
#define SUBSCRIPTION_WAIT_MS 3600000
/* More claims than entries in flight would only share those entries. */
#define SUBSCRIPTION_CLAIMS_MAX LIMIT_ENTRIES_IN_FLIGHT

/* One receive of a subscription, from its proposal to its outcome. */
struct subscription_claim {
    struct subscription *sub;
    uint32_t max;
    /* An earlier claim was in flight, so this one has `after_attempt`. */
    bool chained;
    uint8_t attempt[SUBSCRIPTION_ATTEMPT_BYTES];
    struct share_ticket share;
    /* These are copied from the waiter, which may join the line again before the outcome. */
    struct waiter_want want;
    uint64_t term;
    uint64_t ticket;
};

#define SUBSCRIPTION_OF(w) ((struct subscription *)(void *)WAITING_OF(w))

static struct dispatch *dispatch_of(const struct subscription *sub)
{
    return sub->request.dispatch;
}

struct op_receive subscription_receive(const struct op_subscribe *op, struct slice *queue,
                                       uint32_t max)
{
    return (struct op_receive){.queues = queue,
                               .queue_count = 1,
                               .max = max,
                               .lease = op->lease,
                               .filter = op->filter,
                               .session = op->session,
                               .attempt = op->attempt,
                               .push_version = op->push_version,
                               .isolate = op->isolate,
                               .max_run = op->max_run};
}

static bool is_known(struct subscription *sub, struct slice attempt)
{
    struct op_receive receive = subscription_receive(&sub->wanted, &sub->wanted.queue, 1);

    receive.attempt = attempt;
    return machine_knows_attempt(raftlog_machine(dispatch_of(sub)->log), &receive);
}

static bool is_repeat(struct subscription *sub)
{
    sub->resuming = sub->resuming && is_known(sub, sub->wanted.attempt);
    return sub->resuming;
}

static int64_t wait_until_ms(const struct subscription *sub)
{
    return raftlog_now_ms(dispatch_of(sub)->log) + SUBSCRIPTION_WAIT_MS;
}

/* The last 8 bytes of an attempt are a number that counts. */
static void next_attempt(uint8_t *bytes, size_t len)
{
    while (len > 8 && ++bytes[len - 1] == 0) {
        len--;
    }
}

/* Its last reply; frees it. */
static void finish(struct subscription *sub, int status)
{
    struct dispatch *d = dispatch_of(sub);
    struct op_reply reply = reply_begin(d, sub->request.id, OP_SUBSCRIBE);
    struct request *end = sub->end;

    CHECK(sub->in_flight == 0);
    attempts_remove(&sub->stream);
    lease_watch_close(&sub->watch);
    cancel_report_close(&sub->cancels);
    if (sub->request.session != NULL) {
        sub->request.session->waiting--;
    }
    if (end == NULL && status == HF_E_NOT_LEADER && handover_hold(&sub->request)) {
        return;
    }
    if (status == HF_E_UNAVAILABLE && sub->replaced) {
        reply.error.message = slice_text("another connection has subscribed with the same attempt");
    }
    if (status == HF_E_FROZEN) {
        reply_explain_frozen(d, &sub->waiter, &reply);
    }
    if (status == HF_E_RATE_LIMITED && sub->request.session != NULL &&
        session_is_full(sub->request.session)) {
        reply.error.message = slice_text(SESSION_FULL_TEXT);
        reply_refuse(d, &reply, status);
    } else if (status != HF_OK) {
        reply_refuse_proposal(d, &reply, status);
    }
    (void)request_answer(&sub->request, &reply);
    if (end != NULL) {
        reply = reply_begin(d, end->id, end->op);
        (void)request_answer(end, &reply);
    }
}

static void leave_line(struct subscription *sub)
{
    leader_forget(dispatch_of(sub)->leader, &sub->waiter);
    sub->in_line = false;
}

/* The subscription cannot wait for messages. Claims that are in flight are still delivered, and the
 * last outcome finds this cause again if it has lasted. */
static void stop_waiting(struct subscription *sub, int status)
{
    sub->in_line = false;
    if (sub->in_flight == 0) {
        finish(sub, status);
    }
}

void subscription_fail(struct subscription *sub, int status)
{
    if (sub->failure == HF_OK) {
        sub->failure = status;
    }
    subscription_go_on(sub);
}

void subscription_discard_claims(struct subscription *sub)
{
    leave_line(sub);
    sub->discarding = true;
}

static void on_given_back(void *ctx, int status, const struct op_reply *outcome)
{
    struct subscription *sub = ctx;

    (void)outcome;
    sub->in_flight--;
    if (status == HF_OK) {
        subscription_go_on(sub);
    } else {
        subscription_fail(sub, status);
    }
}

/* What the machine says of its queue now, for the leader: what was just claimed is not
 * to be claimed once more. HF_E_QUEUE_NOT_FOUND: also when the name is another queue's by
 * now. */
static int see_queue(struct subscription *sub)
{
    struct dispatch *d = dispatch_of(sub);
    struct machine_queue q;
    int rc = machine_find_queue(raftlog_machine(d->log), sub->wanted.queue, &q);

    if (rc != HF_OK || q.number != sub->waiter.wants[0].queue) {
        return HF_E_QUEUE_NOT_FOUND;
    }
    leader_see(d->leader, &q);
    return HF_OK;
}

/* False: a successor may be using the next attempts, so this subscription must not cancel them. */
static bool owns_stream(const struct subscription *sub)
{
    return sub->request.session != NULL && sub->failure == HF_OK;
}

static void cancel_next(struct subscription *sub);

static void on_cancelled(void *ctx, int status, const struct op_reply *outcome)
{
    struct subscription *sub = ctx;

    (void)outcome; /* a queue that is gone ends the subscription in join */
    sub->in_flight--;
    if (status != HF_OK) {
        finish(sub, status);
        return;
    }
    next_attempt(sub->cancelled, sizeof sub->cancelled);
    cancel_next(sub);
}

/* The command counts as in flight, so the subscription outlives it. It may be freed on return. */
static void cancel_next(struct subscription *sub)
{
    struct dispatch *d = dispatch_of(sub);
    struct op_request request = {
        .op = OP_RECEIVE_CANCEL,
        .receive_cancel = {.queue = sub->wanted.queue,
                           .attempt = slice_of(sub->cancelled, sizeof sub->cancelled)}};
    struct command command;
    struct slice fields;
    int rc;

    if (!owns_stream(sub) || !is_known(sub, request.receive_cancel.attempt)) {
        subscription_go_on(sub);
        return;
    }
    rc = dispatch_encode(d, &request, &fields);
    if (rc == HF_OK) {
        command = command_of(d, sub->request.session, OP_RECEIVE_CANCEL, fields);
        command.records = LIMIT_BATCH;
        rc = merge_propose_alone(d, &command, on_cancelled, sub);
    }
    if (rc != HF_OK) {
        finish(sub, rc);
        return;
    }
    sub->in_flight++;
}

/* Cancel the lost replies that have not been repeated. False: there is nothing to do. */
static bool cancel_rest(struct subscription *sub)
{
    if (!is_repeat(sub)) {
        return false;
    }
    sub->resuming = false;
    memcpy(sub->cancelled, sub->wanted.attempt.data, sizeof sub->cancelled);
    cancel_next(sub);
    return true;
}

/* The most that the next claim may take. */
static uint32_t unclaimed_credit(const struct subscription *sub)
{
    CHECK(sub->claimed_credit <= sub->credit);
    return MIN(sub->credit - sub->claimed_credit, LIMIT_BATCH);
}

/* Whether a further claim may follow the commands that are in flight. */
static bool may_chain(const struct subscription *sub)
{
    return sub->claims == sub->in_flight && sub->claims < SUBSCRIPTION_CLAIMS_MAX &&
           unclaimed_credit(sub) > 0 && sub->wanted.attempt.data != NULL && !sub->resuming;
}

/* Stand in line while there is credit. It may be finished, and freed, on return. */
static void join(struct subscription *sub)
{
    struct dispatch *d = dispatch_of(sub);
    bool parked;
    int rc;

    if (!leader_active(d->leader)) {
        stop_waiting(sub, HF_E_NOT_LEADER); /* the term ended while a claim was out */
        return;
    }
    sub->waiter.max = unclaimed_credit(sub);
    if (sub->in_line || (sub->in_flight > 0 && !may_chain(sub))) {
        return;
    }
    leader_forget(d->leader, &sub->waiter); /* it stood aside */
    if (sub->credit == 0 && cancel_rest(sub)) {
        return;
    }
    rc = see_queue(sub);
    if (rc == HF_OK && sub->credit == 0) {
        rc = leader_stand_aside(d->leader, &sub->waiter);
    }
    if (rc != HF_OK) {
        stop_waiting(sub, rc);
        return;
    }
    if (sub->credit == 0) {
        return;
    }
    if (is_repeat(sub)) {
        sub->waiter.timeout.deadline_ms = wait_until_ms(sub);
        subscription_on_offer(d, &sub->waiter, sub->waiter.max);
        return;
    }
    sub->in_line = true; /* unless a callback says otherwise */
    rc = leader_wait(d->leader, &sub->waiter, wait_until_ms(sub), &parked);
    if (rc != HF_OK) {
        stop_waiting(sub, rc);
    }
}

/* Return to the line, where nothing is offered until the queue changes. */
static void return_to_line(struct subscription *sub, bool applied)
{
    sub->waiter.max = unclaimed_credit(sub);
    sub->in_line = true; /* unless a callback says otherwise */
    leader_return(dispatch_of(sub)->leader, &sub->waiter, applied);
}

bool subscription_is_ending(const struct subscription *sub)
{
    return sub->request.session == NULL || sub->end != NULL || sub->failure != HF_OK;
}

void subscription_go_on(struct subscription *sub)
{
    const bool found_nothing = sub->found_nothing;

    if (subscription_is_ending(sub)) {
        subscription_discard_claims(sub);
        if (sub->in_flight > 0 || !owns_stream(sub) || !cancel_rest(sub)) {
            stop_waiting(sub, sub->failure);
        }
        return;
    }
    if (sub->discarding && sub->in_flight > 0) {
        return;
    }
    sub->discarding = sub->found_nothing = false;
    if (!found_nothing || sub->credit == 0) {
        join(sub);
    } else if (!cancel_rest(sub)) {
        return_to_line(sub, true);
    }
}

void subscription_send(struct subscription *sub, const struct op_receive_reply *got,
                       const struct op_stamp *stamp)
{
    struct dispatch *d = dispatch_of(sub);
    struct op_reply reply = reply_begin(d, sub->request.id, OP_SUBSCRIBE);
    struct machine_queue q;

    if (stamp != NULL) {
        reply.stamp = *stamp;
    }
    reply.subscribe.rate_limited =
        machine_find_queue(raftlog_machine(d->log), sub->wanted.queue, &q) == HF_OK && q.has_rate;
    reply.subscribe.more = true;
    if (got != NULL) {
        reply.subscribe.messages = got->messages;
        reply.subscribe.count = got->count;
        reply.subscribe.probe = got->probe;
    } else if (sub->watch.all != NULL) {
        reply.subscribe.ended = slice_text("");
    }
    (void)session_send(d, sub->request.session, &reply, uv_hrtime());
}

static int watch_leases(struct subscription *sub, const struct op_receive_reply *got)
{
    int rc = HF_OK;

    for (uint32_t i = 0; sub->watch.all != NULL && rc == HF_OK && i < got->count; i++) {
        rc = lease_watch_add(&sub->watch, got->messages[i].receipt);
    }
    return rc;
}

/* Send the messages of a claim to the client. After an error, they must be released. */
static int deliver(struct subscription *sub, const struct op_reply *outcome)
{
    struct dispatch *d = dispatch_of(sub);
    struct dispatch_session *s = sub->request.session;
    /* Full: its client has given credit for more than it reads. */
    int rc = session_is_full(s) ? HF_E_RATE_LIMITED : watch_leases(sub, &outcome->receive);

    if (rc != HF_OK) {
        return rc;
    }
    d->metrics->messages_delivered += outcome->receive.count;
    s->paused_ms = leader_just_fired(d->leader);
    session_hold(s, sub->waiter.consumer, &outcome->receive);
    CHECK(outcome->receive.count <= sub->credit);
    sub->credit -= outcome->receive.count;
    next_attempt(sub->bytes, sub->wanted.attempt.len); /* it is kept first */
    subscription_send(sub, &outcome->receive, &outcome->stamp);
    return HF_OK;
}

/* Release messages that the client will not get. An UNSUBSCRIBE is answered only afterwards. */
static void give_back(struct subscription *sub, const struct op_receive_reply *got)
{
    if (!owns_stream(sub)) {
        release_undelivered(dispatch_of(sub), got);
        return;
    }
    sub->failure = release_pushed(dispatch_of(sub), got, on_given_back, sub);
    if (sub->failure == HF_OK) {
        sub->in_flight++;
    }
}

/* Return the credit, the share of the log and the messages that the claim had reserved. */
static void end_claim(const struct subscription_claim *claim, int status)
{
    struct subscription *sub = claim->sub;

    sub->in_flight--;
    sub->claims--;
    sub->claimed_credit -= claim->max;
    sub->request.ticket = claim->share;
    request_settle(&sub->request, status);
    sub->waiter.wants[0].reserved = claim->want.reserved;
    sub->waiter.term = claim->term;
    if (status == HF_OK) {
        leader_claimed(dispatch_of(sub)->leader, &sub->waiter);
    } else {
        leader_unclaimed(dispatch_of(sub)->leader, &sub->waiter);
    }
}

/* The claim delivers nothing, so the later ones have the wrong attempts. The subscription keeps its
 * place in the line. A chained claim may not have looked at the queue, so it proves nothing. */
static void break_chain(const struct subscription_claim *claim, bool empty)
{
    struct subscription *sub = claim->sub;

    subscription_discard_claims(sub);
    sub->found_nothing = empty && !claim->chained;
    sub->waiter.wants[0].version = claim->want.version;
    sub->waiter.ticket = claim->ticket;
}

static void take_outcome(const struct subscription_claim *claim, const struct op_reply *outcome)
{
    struct subscription *sub = claim->sub;
    const bool empty = outcome->receive.count == 0;
    /* A claim can overtake an earlier one that the preloader has failed to propose. */
    const bool is_next = memcmp(claim->attempt, sub->bytes, sub->wanted.attempt.len) == 0;

    if (!sub->discarding && (empty || !is_next)) {
        break_chain(claim, empty);
    }
    if (empty) {
        dispatch_of(sub)->metrics->claims_empty++;
        return;
    }
    if (!sub->discarding) {
        sub->failure = deliver(sub, outcome);
    }
    if (sub->discarding || sub->failure != HF_OK) {
        give_back(sub, &outcome->receive);
    }
}

static void on_claimed(void *ctx, int status, const struct op_reply *outcome)
{
    const struct subscription_claim claim = *(struct subscription_claim *)ctx;

    free(ctx);
    end_claim(&claim, status);
    if (status == HF_OK && outcome->error.status == HF_OK) {
        take_outcome(&claim, outcome);
        subscription_go_on(claim.sub);
    } else {
        subscription_fail(claim.sub, status != HF_OK ? status : outcome->error.status);
    }
}

/* A claim that would bring nothing is not logged. */
static bool could_take(const struct subscription *sub)
{
    struct machine *m = raftlog_machine(dispatch_of(sub)->log);
    const uint32_t queue = sub->waiter.wants[0].queue;

    return machine_may_receive(m, queue, sub->wanted.filter, false) &&
           machine_may_push(m, queue, sub->wanted.push_version);
}

/* Give the claim its attempt, and propose it. */
static int propose_claim(struct subscription_claim *claim)
{
    struct subscription *sub = claim->sub;
    struct dispatch *d = dispatch_of(sub);
    uint8_t previous[SUBSCRIPTION_ATTEMPT_BYTES];
    struct op_request request;
    struct command command;
    struct slice fields;
    int rc;

    memset(&request, 0, sizeof request);
    request.op = OP_RECEIVE;
    request.receive = subscription_receive(&sub->wanted, &sub->wanted.queue, claim->max);
    memcpy(claim->attempt, sub->bytes, sub->wanted.attempt.len);
    for (uint32_t i = 0; i < sub->claims; i++) {
        memcpy(previous, claim->attempt, sizeof previous);
        next_attempt(claim->attempt, sizeof claim->attempt);
    }
    if (claim->chained) {
        request.receive.attempt = slice_of(claim->attempt, sizeof claim->attempt);
        request.receive.after_attempt = slice_of(previous, sizeof previous);
    }
    if (request.receive.session.data != NULL && sub->request.session != NULL) {
        request.receive.user =
            gate_session_owner(d, sub->request.session, request.receive.session);
    }
    request.receive.partial = sub->resuming;
    rc = dispatch_encode(d, &request, &fields);
    if (rc != HF_OK) {
        return rc;
    }
    command =
        command_for_consumer(d, sub->request.session, OP_RECEIVE, fields, sub->wanted.consumer);
    command.records = machine_records(raftlog_machine(d->log), &request);
    command.order_bits = UINT64_C(1) << claim->want.queue % 64;
    return merge_propose_alone(d, &command, on_claimed, claim);
}

void subscription_on_offer(struct dispatch *d, struct waiter *w, uint32_t max)
{
    struct subscription *sub = SUBSCRIPTION_OF(w);
    struct subscription_claim *claim;
    int rc = HF_E_MEMORY_LOW;

    CHECK(!sub->discarding);
    sub->in_line = false;
    if (!is_repeat(sub) && !could_take(sub)) {
        leader_claimed(d->leader, w);
        return_to_line(sub, false);
        return;
    }
    claim = malloc(sizeof *claim);
    if (claim != NULL) {
        *claim = (struct subscription_claim){.sub = sub,
                                             .max = MIN(max, unclaimed_credit(sub)),
                                             .chained = sub->claims > 0,
                                             .want = w->wants[0],
                                             .term = w->term,
                                             .ticket = w->ticket};
        rc = propose_claim(claim);
    }
    if (rc != HF_OK) {
        free(claim);
        leader_unclaimed(d->leader, w);
        stop_waiting(sub, rc);
        return;
    }
    request_charge_claim(&sub->request, w);
    claim->share = sub->request.ticket;
    w->wants[0].reserved = 0;
    w->ticket = 0; /* it has had its turn, and joins at the end of the line */
    sub->in_flight++;
    sub->claims++;
    sub->claimed_credit += claim->max;
}

void subscription_on_timeout(struct dispatch *d, struct waiter *w)
{
    struct subscription *sub = SUBSCRIPTION_OF(w);

    (void)d;
    sub->in_line = false;
    join(sub);
}

void subscription_on_gone(struct dispatch *d, struct waiter *w, int status)
{
    (void)d;
    stop_waiting(SUBSCRIPTION_OF(w), status);
}
