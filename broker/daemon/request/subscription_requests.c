/* subscription_requests.c: the requests that begin a subscription, give it credit and end it.
 *
 * A worker that waited for the response to its ack before it gave credit would spend two commits on
 * each job. So a SETTLE can carry credit. The leader adds it as soon as the SETTLE is proposed, and the
 * claim follows in the same log entry. Outcomes come in the order of the log, so the client sees its
 * settle confirmed before it gets the next message. If the SETTLE fails as a whole, the client still
 * holds its messages. The credit is then taken back, and whatever it has claimed is released. */
#include "broker/daemon/request/subscription.h"
#include "proto/check.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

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

static void send_ended(void *ctx, struct slice receipts)
{
    struct subscription *sub = ctx;
    struct dispatch *d = sub->request.dispatch;
    struct op_reply reply = reply_begin(d, sub->request.id, OP_SUBSCRIBE);

    reply.subscribe.more = true;
    reply.subscribe.ended = receipts;
    (void)session_send(d, sub->request.session, &reply, uv_hrtime());
}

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

/* A subscription is rejected for the same reasons as its receives. */
static int check(struct dispatch *d, const struct op_subscribe *op,
                 struct op_error *error)
{
    struct slice queue = op->queue;
    struct op_request request;

    if (op->watch.len % RECEIPT_BYTES != 0 ||
        op->watch.len / RECEIPT_BYTES > op->credit) {
        error->element = slice_text("watch");
        error->message = slice_text("watch must contain complete receipts, at most "
                                    "`credit` of them");
        return HF_E_INVALID_ARGUMENT;
    }
    memset(&request, 0, sizeof request);
    request.op = OP_RECEIVE;
    request.receive = subscription_receive(op, &queue, 1);
    return machine_check(raftlog_machine(d->log), &request, error);
}

/* A stream has one subscription, so a new one ends its predecessor. But a request from an older
 * connection may have been delayed until its client had moved on. Resuming it would release messages
 * that are being worked on. It is therefore rejected once: only a client that is alive asks again.
 * The status is Unavailable, after which the clients of all releases subscribe again. */
static int take_over_stream(struct dispatch *d, struct subscription *sub)
{
    struct subscription *twin = (void *)attempts_find_twin(&d->attempts, &sub->stream);
    struct attempts_use *latest = twin != NULL
                                      ? &twin->stream.use
                                      : attempts_find_ended(&d->attempts, &sub->stream);
    const uint64_t connection = sub->request.session->number;

    if (latest != NULL && connection < latest->connection &&
        connection != latest->rejected_connection) {
        latest->rejected_connection = connection;
        sub->replaced = true;
        return HF_E_UNAVAILABLE;
    }
    if (twin != NULL) {
        attempts_remove(&twin->stream);
        twin->replaced = true;
        subscription_fail(twin, HF_E_UNAVAILABLE);
    }
    attempts_add(&d->attempts, &sub->stream);
    return HF_OK;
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
    sub = rc != HF_OK
              ? NULL
              : calloc(1, sizeof *sub + op->attempt.len + op->queue.len +
                              op->filter.len + op->session.len + op->consumer.len);
    if (sub == NULL) {
        session_refuse(d, s, request, rc != HF_OK ? rc : HF_E_MEMORY_LOW, &error,
                       start_ns);
        return;
    }
    sub->wanted.attempt = keep(sub, &at, op->attempt); /* It must come first. */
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
    sub->waiter.wants[0].queue = q.number;
    sub->waiter.want_count = 1;
    sub->waiter.filters = op->filter.data != NULL;
    receive = subscription_receive(&sub->wanted, &sub->wanted.queue, 1);
    sub->waiter.consumer = machine_receiver(&receive);
    request_begin(d, s, &sub->request, request->id, OP_SUBSCRIBE, start_ns);
    s->waiting++;
    sub->stream = attempts_entry_of(&sub->request, q.number, op->attempt);
    rc = take_over_stream(d, sub);
    if (rc == HF_OK && op->watch.data != NULL) {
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
        subscription_fail(sub, rc);
        return;
    }
    subscription_send(sub, NULL, NULL);
    subscription_go_on(sub);
}

/* The subscription that this request is. NULL: it is another request, or is about to end. */
static struct subscription *as_open_subscription(struct request *r)
{
    struct subscription *sub = (struct subscription *)(void *)r;

    if (r->op != OP_SUBSCRIBE || r->in_doubt || subscription_is_ending(sub)) {
        return NULL;
    }
    return sub;
}

/* Search `first` and the older requests of its session for an open subscription. */
static struct subscription *find(struct request *first, uint64_t id)
{
    for (struct request *r = first; r != NULL; r = r->next) {
        if (r->id == id && as_open_subscription(r) != NULL) {
            return as_open_subscription(r);
        }
    }
    return NULL;
}

/* The same search for the subscription that a SETTLE names. */
static struct subscription *find_stream(struct request *first,
                                        const struct op_settle *op)
{
    for (struct request *r = first; r != NULL; r = r->next) {
        struct subscription *sub = as_open_subscription(r);

        if (sub != NULL && sub->wanted.attempt.data != NULL &&
            memcmp(sub->wanted.attempt.data, op->stream.data, op->stream.len) == 0 &&
            slice_equal(sub->wanted.queue, op->queue)) {
            return sub;
        }
    }
    return NULL;
}

/* Returns how much of the credit fits under the limit. */
static uint32_t add_credit(struct subscription *sub, uint32_t credit)
{
    const uint32_t added = MIN(credit, LIMIT_CREDIT - sub->credit);

    sub->credit += added;
    return added;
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
    struct subscription *sub = find(s->requests, op->subscription);

    if (sub == NULL) {
        refuse_unknown(d, s, request, start_ns);
        return;
    }
    (void)add_credit(sub, op->credit);
    answer(d, s, request, start_ns);
    subscription_go_on(sub);
}

void subscription_credit_behind(struct request *r, const struct op_settle *op)
{
    struct dispatch *d = r->dispatch;
    struct subscription *sub;
    struct machine_queue q;

    if (op->credit == 0 || op->stream.data == NULL) {
        return;
    }
    sub = find_stream(r->next, op);
    if (sub == NULL) {
        return;
    }
    r->credit = add_credit(sub, op->credit);
    r->credited_id = sub->request.id;
    subscription_go_on(sub);
    /* The applied state does not show yet that these acks free the next messages of their groups. */
    if (op->kind == SETTLE_ACK && !raftlog_lacks_space(d->log, SPACE_FOR_LEASE) &&
        machine_find_queue(raftlog_machine(d->log), op->queue, &q) == HF_OK &&
        q.awaits_acks) {
        leader_expect(d->leader, q.number, MIN(op->count, op->credit));
    }
}

uint32_t subscription_confirm_credit(struct request *r, bool succeeded)
{
    struct subscription *sub = r->credit > 0 ? find(r->next, r->credited_id) : NULL;

    if (sub == NULL) {
        return 0;
    }
    if (succeeded) {
        return r->credit;
    }
    /* Only claims behind the SETTLE can use its credit, and none of them has been delivered. */
    CHECK(r->credit <= sub->credit);
    sub->credit -= r->credit;
    subscription_discard_claims(sub);
    subscription_go_on(sub);
    return 0;
}

void subscription_end(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns)
{
    struct subscription *sub = find(s->requests, request->unsubscribe.subscription);

    if (sub == NULL) {
        refuse_unknown(d, s, request, start_ns);
        return;
    }
    sub->end = request_new(d, s, request, start_ns);
    subscription_go_on(sub);
}

void subscription_close(struct dispatch *d, struct request *r)
{
    struct subscription *sub = (struct subscription *)(void *)r;

    attempts_remove(&sub->stream);
    lease_watch_close(&sub->watch);
    cancel_report_close(&sub->cancels);
    r->session->waiting--;
    request_unlink(r);
    subscription_discard_claims(sub);
    if (sub->in_flight > 0) {
        r->session = NULL; /* The last outcome ends the subscription. */
        d->in_flight++;
        return;
    }
    free(sub);
}
