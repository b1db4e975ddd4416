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
 * it is given back before.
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
 *
 * With `watch`, further replies report the leases that have ended: see lease_watch.h. With
 * `report_cancels`, they report cancelled jobs: see job_watch.h. */
#include "broker/daemon/request/dispatch_inside.h"
#include "proto/check.h"

#include <stdlib.h>
#include <string.h>

/* It stands in line for so long, then it joins anew: a timer that no one waits for. */
#define SUBSCRIPTION_WAIT_MS 3600000
/* With a session it then checks whether a half-open earlier connection has claimed its next
 * attempt. Heartbeats would keep those messages hidden. Without a session it checks once, this long
 * after its start: by then the leader has ended the relays of a follower that was cut off. */
#define SUBSCRIPTION_CHECK_MS 5000

struct subscription {
    struct request request; /* begins as struct waiting does */
    struct waiter waiter;
    int64_t check_ms; /* cluster time of that one check; 0 = none */
    uint32_t credit;
    bool claiming;
    bool in_line;
    bool resuming; /* the next attempt may have been claimed on another connection */
    uint8_t cancelled[16]; /* the attempt that is being cancelled */
    struct request *end; /* an UNSUBSCRIBE that waits for the end of a claim, or NULL */
    struct lease_watch watch;   /* open if the client asked for it */
    struct cancel_listener cancels; /* It listens if the client asked for that. */
    struct op_subscribe wanted; /* its slices are in bytes */
    uint8_t bytes[];
};

#define SUBSCRIPTION_OF(w) ((struct subscription *)(void *)WAITING_OF(w))

static struct dispatch *dispatch_of(const struct subscription *sub)
{
    return sub->request.dispatch;
}

/* The receive that a subscription stands for. */
static struct op_receive receive_of(const struct op_subscribe *op, struct slice *queue,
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

static bool has_level_4(const struct subscription *sub)
{
    return machine_level(raftlog_machine(dispatch_of(sub)->log)) >= 4;
}

static bool is_known(struct subscription *sub, struct slice attempt)
{
    struct op_receive receive = receive_of(&sub->wanted, &sub->wanted.queue, 1);

    receive.attempt = attempt;
    return machine_knows_attempt(raftlog_machine(dispatch_of(sub)->log), &receive);
}

static bool is_repeat(struct subscription *sub)
{
    sub->resuming = sub->resuming && is_known(sub, sub->wanted.attempt);
    return sub->resuming;
}

static bool checks_attempt(const struct subscription *sub)
{
    return sub->wanted.session.data != NULL && sub->wanted.attempt.data != NULL;
}

static bool is_same_stream(const struct subscription *sub, const struct request *r)
{
    const struct subscription *other = (const void *)r;

    return r->op == OP_SUBSCRIBE && !r->in_doubt &&
           other->wanted.attempt.len == sub->wanted.attempt.len &&
           memcmp(other->wanted.attempt.data, sub->wanted.attempt.data, 8) == 0 &&
           slice_equal(other->wanted.queue, sub->wanted.queue);
}

/* Its client continues the stream on a connection that it has used since. */
static bool is_abandoned(const struct subscription *sub)
{
    for (const struct dispatch_session *s = dispatch_of(sub)->inspect.listed; s != NULL;
         s = s->listed_next) {
        for (const struct request *r = s->requests;
             r != NULL && s->used_ns > sub->request.session->used_ns; r = r->next) {
            if (is_same_stream(sub, r)) {
                return true;
            }
        }
    }
    return false;
}

/* See SUBSCRIPTION_CHECK_MS. The half-open connection itself must not resume, because it would
 * cancel the deliveries of its successor. */
static void resume_if_claimed(struct subscription *sub)
{
    sub->resuming = sub->resuming || (has_level_4(sub) && is_known(sub, sub->wanted.attempt) &&
                                      !is_abandoned(sub));
}

static int64_t wait_until_ms(const struct subscription *sub)
{
    const int64_t now = raftlog_now_ms(dispatch_of(sub)->log);

    if (now < sub->check_ms) {
        return sub->check_ms;
    }
    return now + (checks_attempt(sub) ? SUBSCRIPTION_CHECK_MS : SUBSCRIPTION_WAIT_MS);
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

    lease_watch_close(&sub->watch);
    cancel_report_close(&sub->cancels);
    if (sub->request.session != NULL) {
        sub->request.session->waiting--;
    }
    if (end != NULL) {
        (void)request_answer(&sub->request, &reply);
        reply = reply_begin(d, end->id, end->op);
        (void)request_answer(end, &reply);
        return;
    }
    if (status == HF_E_NOT_LEADER && handover_hold(&sub->request)) {
        return;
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
}

static void on_given_back(void *ctx, int status, const struct op_reply *outcome)
{
    (void)status; /* if it did not happen, the leases run out by themselves */
    (void)outcome;
    finish(ctx, HF_OK);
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

static void join(struct subscription *sub);
static void cancel_next(struct subscription *sub);

static void on_cancelled(void *ctx, int status, const struct op_reply *outcome)
{
    struct subscription *sub = ctx;

    (void)outcome; /* a queue that is gone ends the subscription in join */
    sub->claiming = false;
    if (status != HF_OK) {
        finish(sub, status);
        return;
    }
    next_attempt(sub->cancelled, sizeof sub->cancelled);
    cancel_next(sub);
}

/* It counts as a claim, so the subscription outlives it. It may be freed on return. */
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

    if (sub->request.session == NULL || !is_known(sub, request.receive_cancel.attempt)) {
        if (sub->request.session == NULL || sub->end != NULL) {
            finish(sub, HF_OK);
        } else {
            join(sub);
        }
        return;
    }
    rc = dispatch_encode(d, &request, &fields);
    if (rc == HF_OK) {
        command = command_of(d, sub->request.session, OP_RECEIVE_CANCEL, fields);
        command.records = LIMIT_BATCH;
        rc = raftlog_propose(d->log, &command, on_cancelled, sub);
    }
    if (rc != HF_OK) {
        finish(sub, rc);
        return;
    }
    sub->claiming = true;
}

/* Cancel the lost replies that have not been repeated. False: there is nothing to do. */
static bool cancel_rest(struct subscription *sub)
{
    if (!is_repeat(sub) || !has_level_4(sub)) {
        return false;
    }
    sub->resuming = false;
    memcpy(sub->cancelled, sub->wanted.attempt.data, sizeof sub->cancelled);
    cancel_next(sub);
    return true;
}

/* Stand in line while there is credit. It may be finished, and freed, on return. */
static void join(struct subscription *sub)
{
    struct dispatch *d = dispatch_of(sub);
    bool parked;
    int rc;

    if (!leader_active(d->leader)) {
        finish(sub, HF_E_NOT_LEADER); /* the term ended while a claim was out */
        return;
    }
    if (sub->claiming || sub->in_line) {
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
        finish(sub, rc);
        return;
    }
    if (sub->credit == 0) {
        return;
    }
    sub->waiter.max = sub->credit < LIMIT_BATCH ? sub->credit : LIMIT_BATCH;
    if (sub->check_ms != 0 && raftlog_now_ms(d->log) >= sub->check_ms) {
        sub->check_ms = 0;
        resume_if_claimed(sub);
    }
    if (is_repeat(sub)) {
        sub->waiter.timeout.deadline_ms = wait_until_ms(sub);
        subscription_on_offer(d, &sub->waiter, sub->waiter.max);
        return;
    }
    sub->in_line = true; /* unless a callback says otherwise */
    rc = leader_wait(d->leader, &sub->waiter, wait_until_ms(sub), &parked);
    if (rc != HF_OK) {
        finish(sub, rc);
    }
}

static void send_messages(struct subscription *sub, const struct op_receive_reply *got,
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

static void send_ended(void *ctx, struct slice receipts)
{
    struct subscription *sub = ctx;
    struct dispatch *d = dispatch_of(sub);
    struct op_reply reply = reply_begin(d, sub->request.id, OP_SUBSCRIBE);

    reply.subscribe.more = true;
    reply.subscribe.ended = receipts;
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

static void on_claimed(void *ctx, int status, const struct op_reply *outcome)
{
    struct subscription *sub = ctx;
    struct dispatch *d = dispatch_of(sub);
    struct dispatch_session *s = sub->request.session;

    sub->claiming = false;
    request_settle(&sub->request, status);
    if (status == HF_OK) {
        leader_claimed(d->leader, &sub->waiter);
        status = outcome->error.status;
    } else {
        leader_unclaimed(d->leader, &sub->waiter);
    }
    if (sub->end != NULL) {
        if (status != HF_OK || outcome->receive.count == 0 ||
            release_pushed(d, &outcome->receive, on_given_back, sub) != HF_OK) {
            finish(sub, HF_OK);
        }
        return;
    }
    if (s == NULL || status != HF_OK) {
        if (status == HF_OK && outcome->receive.count > 0) {
            release_undelivered(d, &outcome->receive);
        }
        finish(sub, status);
        return;
    }
    if (outcome->receive.count == 0) {
        d->metrics->claims_empty++;
        if (cancel_rest(sub)) {
            return;
        }
        sub->in_line = true; /* unless a callback says otherwise */
        leader_return(d->leader, &sub->waiter, true);
        return;
    }
    /* Full: its client has given credit for more than it reads. */
    status = session_is_full(s) ? HF_E_RATE_LIMITED : watch_leases(sub, &outcome->receive);
    if (status != HF_OK) {
        release_undelivered(d, &outcome->receive);
        finish(sub, status);
        return;
    }
    d->metrics->messages_delivered += outcome->receive.count;
    s->paused_ms = leader_just_fired(d->leader);
    session_hold(s, sub->waiter.consumer, &outcome->receive);
    CHECK(outcome->receive.count <= sub->credit);
    sub->credit -= outcome->receive.count;
    sub->waiter.ticket = 0; /* it has had its turn, and joins at the end of the line */
    next_attempt(sub->bytes, sub->wanted.attempt.len); /* it is kept first */
    send_messages(sub, &outcome->receive, &outcome->stamp);
    join(sub);
}

/* A claim that would bring nothing is not logged. */
static bool could_take(const struct subscription *sub)
{
    struct machine *m = raftlog_machine(dispatch_of(sub)->log);
    const uint32_t queue = sub->waiter.wants[0].queue;

    return machine_may_receive(m, queue, sub->wanted.filter, false) &&
           machine_may_push(m, queue, sub->wanted.push_version);
}

void subscription_on_offer(struct dispatch *d, struct waiter *w, uint32_t max)
{
    struct subscription *sub = SUBSCRIPTION_OF(w);
    struct op_request request;
    struct command command;
    struct slice fields;
    int rc;

    CHECK(!sub->claiming);
    sub->in_line = false;
    if (!is_repeat(sub) && !could_take(sub)) {
        leader_claimed(d->leader, w);
        sub->in_line = true; /* unless a callback says otherwise */
        leader_return(d->leader, w, false);
        return;
    }
    memset(&request, 0, sizeof request);
    request.op = OP_RECEIVE;
    request.receive = receive_of(&sub->wanted, &sub->wanted.queue,
                                 max < sub->credit ? max : sub->credit);
    if (request.receive.session.data != NULL && sub->request.session != NULL) {
        request.receive.user =
            gate_session_owner(d, sub->request.session, request.receive.session);
    }
    request.receive.partial = sub->resuming && has_level_4(sub);
    if (machine_level(raftlog_machine(d->log)) < 5) {
        request.receive.isolate = false;
        request.receive.max_run = 0;
    }
    rc = dispatch_encode(d, &request, &fields);
    if (rc == HF_OK) {
        command = command_for_consumer(d, sub->request.session, OP_RECEIVE, fields,
                                       sub->wanted.consumer);
        command.records = machine_records(raftlog_machine(d->log), &request);
        rc = raftlog_propose(d->log, &command, on_claimed, sub);
    }
    if (rc != HF_OK) {
        leader_unclaimed(d->leader, w);
        finish(sub, rc);
        return;
    }
    request_charge_claim(&sub->request, w);
    sub->claiming = true;
}

void subscription_on_timeout(struct dispatch *d, struct waiter *w)
{
    struct subscription *sub = SUBSCRIPTION_OF(w);

    (void)d;
    sub->in_line = false;
    if (checks_attempt(sub)) {
        resume_if_claimed(sub);
    }
    join(sub);
}

void subscription_on_gone(struct dispatch *d, struct waiter *w, int status)
{
    (void)d;
    finish(SUBSCRIPTION_OF(w), status);
}

struct slice subscription_queue(const struct request *r)
{
    return ((const struct subscription *)(const void *)r)->wanted.queue;
}

struct slice subscription_filter(const struct request *r)
{
    return ((const struct subscription *)(const void *)r)->wanted.filter;
}

uint32_t subscription_credit_left(const struct request *r)
{
    return ((const struct subscription *)(const void *)r)->credit;
}

/* ---- requests ---- */

static struct slice keep(struct subscription *sub, size_t *at, struct slice from)
{
    struct slice kept = {NULL, 0};

    if (from.data != NULL) {
        memcpy(sub->bytes + *at, from.data, from.len);
        kept = slice_of(sub->bytes + *at, from.len);
        *at += from.len;
    }
    return kept;
}

/* Refused as the receive would be that it stands for. */
static int check(struct dispatch *d, const struct op_subscribe *op,
                 struct op_error *error)
{
    struct slice queue = op->queue;
    struct op_request request;

    if (op->watch.len % RECEIPT_BYTES != 0 || op->watch.len / RECEIPT_BYTES > op->credit) {
        error->element = slice_text("watch");
        error->message = slice_text("watch must contain complete receipts, at most "
                                    "`credit` of them");
        return HF_E_INVALID_ARGUMENT;
    }
    memset(&request, 0, sizeof request);
    request.op = OP_RECEIVE;
    request.receive = receive_of(op, &queue, 1);
    return machine_check(raftlog_machine(d->log), &request, error);
}

void subscription_begin(struct dispatch *d, struct dispatch_session *s,
                        const struct op_request *request, uint64_t start_ns)
{
    const struct op_subscribe *op = &request->subscribe;
    struct op_error error = {0};
    struct op_receive receive;
    struct subscription *sub;
    struct machine_queue q;
    size_t at = 0;
    int rc = check(d, op, &error);

    if (rc == HF_OK) {
        rc = check_waiters(d, s, &error);
    }
    if (rc == HF_OK) {
        rc = machine_find_queue(raftlog_machine(d->log), op->queue, &q);
    }
    sub = rc != HF_OK ? NULL
                      : calloc(1, sizeof *sub + op->attempt.len + op->queue.len +
                                      op->filter.len + op->session.len +
                                      op->consumer.len);
    if (sub == NULL) {
        session_refuse(d, s, request, rc != HF_OK ? rc : HF_E_MEMORY_LOW, &error,
                       start_ns);
        return;
    }
    sub->wanted.attempt = keep(sub, &at, op->attempt); /* first: next_attempt */
    sub->wanted.queue = keep(sub, &at, op->queue);
    sub->wanted.filter = keep(sub, &at, op->filter);
    sub->wanted.session = keep(sub, &at, op->session);
    sub->wanted.consumer = keep(sub, &at, op->consumer);
    sub->wanted.lease = op->lease;
    sub->wanted.push_version = op->push_version;
    sub->wanted.isolate = op->isolate;
    sub->wanted.max_run = op->max_run;
    sub->credit = op->credit - op->watch.len / RECEIPT_BYTES;
    sub->resuming = op->attempt.data != NULL;
    sub->check_ms = sub->resuming ? raftlog_now_ms(d->log) + SUBSCRIPTION_CHECK_MS : 0;
    sub->waiter.wants[0].queue = q.number;
    sub->waiter.want_count = 1;
    sub->waiter.filters = op->filter.data != NULL;
    receive = receive_of(&sub->wanted, &sub->wanted.queue, 1);
    sub->waiter.consumer = machine_receiver(&receive);
    request_begin(d, s, &sub->request, request->id, OP_SUBSCRIBE, start_ns);
    s->waiting++;
    if (op->watch.data != NULL) {
        lease_watch_open(&sub->watch, &d->watches, raftlog_machine(d->log), q.number,
                         send_ended, sub);
        rc = lease_watch_add(&sub->watch, op->watch);
    }
    if (rc == HF_OK && op->report_cancels) {
        const struct command claim =
            command_for_consumer(d, s, OP_RECEIVE, (struct slice){0}, op->consumer);

        rc = cancel_report_listen(&sub->cancels, &sub->request, q.number, claim.actor);
    }
    if (rc != HF_OK) {
        finish(sub, rc);
        return;
    }
    send_messages(sub, NULL, NULL);
    join(sub);
}

/* NULL: it has ended, or is about to. */
static struct subscription *find(const struct dispatch_session *s, uint64_t id)
{
    struct request *r = s->requests;

    while (r != NULL && (r->op != OP_SUBSCRIBE || r->id != id || r->in_doubt ||
                         ((struct subscription *)(void *)r)->end != NULL)) {
        r = r->next;
    }
    return (struct subscription *)(void *)r;
}

static void answer(struct dispatch *d, struct dispatch_session *s,
                   const struct op_request *request, uint64_t start_ns)
{
    struct op_reply reply = reply_begin(d, request->id, request->op);

    (void)session_send(d, s, &reply, start_ns);
}

static void refuse_unknown(struct dispatch *d, struct dispatch_session *s,
                           const struct op_request *request, uint64_t start_ns)
{
    struct op_error error = {
        .element = slice_text("subscription"),
        .message = slice_text("this connection has no subscription with this number: "
                              "it has ended")};

    session_refuse(d, s, request, HF_E_NOT_FOUND, &error, start_ns);
}

void subscription_credit(struct dispatch *d, struct dispatch_session *s,
                         const struct op_request *request, uint64_t start_ns)
{
    const struct op_credit *op = &request->credit;
    struct subscription *sub = find(s, op->subscription);

    if (sub == NULL) {
        refuse_unknown(d, s, request, start_ns);
        return;
    }
    sub->credit = op->credit < LIMIT_CREDIT - sub->credit ? sub->credit + op->credit
                                                          : LIMIT_CREDIT;
    if (sub->in_line) {
        sub->waiter.max = sub->credit < LIMIT_BATCH ? sub->credit : LIMIT_BATCH;
    }
    answer(d, s, request, start_ns);
    join(sub);
}

void subscription_end(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns)
{
    struct subscription *sub = find(s, request->unsubscribe.subscription);

    if (sub == NULL) {
        refuse_unknown(d, s, request, start_ns);
        return;
    }
    if (sub->claiming) {
        /* What comes of the claim is given back first. */
        sub->end = request_new(d, s, request, start_ns);
        return;
    }
    leader_forget(d->leader, &sub->waiter);
    finish(sub, HF_OK);
    answer(d, s, request, start_ns);
}

void subscription_close(struct dispatch *d, struct request *r)
{
    struct subscription *sub = (struct subscription *)(void *)r;

    lease_watch_close(&sub->watch);
    cancel_report_close(&sub->cancels);
    r->session->waiting--;
    request_unlink(r);
    if (sub->claiming || sub->end != NULL) {
        r->session = NULL; /* ends when its claim is answered, or given back */
        r->dispatch->in_flight++;
        return;
    }
    leader_forget(d->leader, &sub->waiter);
    free(sub);
}
