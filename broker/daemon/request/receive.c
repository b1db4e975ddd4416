/* receive.c: receives that wait for their turn and claim what is ready.
 *
 *     leader_wait -> offer -> raftlog_propose -> receive_on_claimed -> answer, or back
 *     in line; or timeout, withdrawn, gone, or the session is closed
 *
 * The command carries the field map as it came; only a receive that is offered less
 * than it asked for is encoded anew, with the smaller max.
 *
 * A TOPIC_CHECK is a receive from the queue of a topic's prepared messages. It has no receipts,
 * so nothing of it is held or given back. */
#include "broker/daemon/request/dispatch_inside.h"
#include "proto/check.h"
#include "raftlog/machine/frozen/frozen.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RECEIVE_CALM_REQUESTS 32u /* in the log at once: see receive_behind_send */

#define RECEIVE_OF(w) ((struct receive *)(void *)WAITING_OF(w))

static void receive_park(struct receive *r, bool parked)
{
    struct dispatch_session *s = r->request.session;

    if (r->parked != parked && s != NULL) {
        s->waiting += parked ? 1 : (uint32_t)-1;
    }
    r->parked = parked;
    if (parked && s != NULL) {
        attempts_add(&r->request.dispatch->attempts, &r->attempt);
    } else {
        attempts_remove(&r->attempt);
    }
}

void receive_answer_empty(struct request *r)
{
    struct op_reply reply = reply_begin(r->dispatch, r->id, r->op);

    r->dispatch->metrics->receives_empty++;
    request_answer(r, &reply);
}

/* "There was nothing" is a read: only who surely leads may say it. */
static void receive_found_nothing(struct receive *r)
{
    for (uint32_t i = 0; i < r->waiter.want_count; i++) {
        machine_note_empty_receive(raftlog_machine(r->request.dispatch->log),
                                   r->waiter.wants[i].queue);
    }
    if (raftlog_surely_leads(r->request.dispatch->log)) {
        receive_answer_empty(&r->request);
    } else {
        read_hold(&r->request);
    }
}

static void receive_count_wait(struct receive *r)
{
    if (r->parked_ns != 0) {
        histogram_add(&r->request.dispatch->metrics->wait,
                      (uv_hrtime() - r->parked_ns) / 1000);
    }
}

/* End a receive that cannot wait, or can wait no longer. */
static void receive_refuse(struct receive *r, int status)
{
    struct dispatch *d = r->request.dispatch;
    struct op_reply reply;

    if (status != HF_E_FROZEN) {
        request_refuse(&r->request, status);
        return;
    }
    reply = reply_begin(d, r->request.id, r->request.op);
    reply_explain_frozen(d, &r->waiter, &reply);
    reply_refuse(d, &reply, status);
    (void)request_answer(&r->request, &reply);
}

/* Put a new receive in line. */
static void receive_wait(struct dispatch *d, struct receive *r, int64_t deadline_ms)
{
    bool parked;
    int rc = leader_wait(d->leader, &r->waiter, deadline_ms, &parked);

    if (rc != HF_OK) {
        receive_refuse(r, rc);
    } else if (parked && deadline_ms > 0) {
        receive_park(r, true);
        r->parked_ns = r->request.start_ns;
        d->metrics->receives_parked++;
    }
}

/* False: the topic has no queue of prepared messages yet. */
static bool receive_resolve_check(struct dispatch *d, struct receive *r)
{
    struct machine_queue q;

    if (!machine_find_checks(raftlog_machine(d->log), r->check.topic, &q)) {
        return false;
    }
    leader_see(d->leader, &q);
    r->waiter.wants[0].queue = q.number;
    r->waiter.want_count = 1;
    return true;
}

static void receive_on_claimed(void *ctx, int status, const struct op_reply *outcome)
{
    struct receive *r = ctx;
    struct dispatch *d = r->request.dispatch;
    struct op_reply reply;

    r->claiming = false;
    request_settle(&r->request, status);
    if (status != HF_OK) {
        leader_unclaimed(d->leader, &r->waiter);
        request_refuse(&r->request, status);
        return;
    }
    leader_claimed(d->leader, &r->waiter);
    outcome_reply(&r->request, outcome, &reply);
    if (reply.error.status == HF_OK && reply.receive.count == 0) {
        d->metrics->claims_empty++;
        if (r->request.session == NULL || r->continues) {
            request_answer(&r->request, &reply);
        } else if (r->waiter.want_count == 0) { /* this check has created its queue */
            if (leader_active(d->leader) && receive_resolve_check(d, r)) {
                receive_wait(d, r, r->waiter.timeout.deadline_ms);
            } else {
                request_answer(&r->request, &reply);
            }
        } else {
            receive_park(r, true); /* unless a callback says otherwise */
            leader_return(d->leader, &r->waiter, true);
        }
        return;
    }
    if (r->request.op == OP_TOPIC_CHECK) {
        receive_count_wait(r);
    } else if (reply.error.status == HF_OK && r->request.session == NULL) {
        release_undelivered(d, &reply.receive);
    } else if (reply.error.status == HF_OK && session_is_full(r->request.session)) {
        /* Its client asks for more than it reads: better given back than held here. */
        release_undelivered(d, &reply.receive);
        reply = reply_begin(d, r->request.id, r->request.op);
        reply.error.message = slice_text(SESSION_FULL_TEXT);
        reply_refuse(d, &reply, HF_E_RATE_LIMITED);
        request_answer(&r->request, &reply);
        return;
    } else if (reply.error.status == HF_OK) {
        d->metrics->messages_delivered += reply.receive.count;
        receive_count_wait(r);
        r->request.session->paused_ms = leader_just_fired(d->leader);
        session_hold(r->request.session, r->waiter.consumer, &reply.receive);
    }
    request_answer(&r->request, &reply);
}

/* The field map with `max` in place of what was asked for. */
static int receive_fields(struct dispatch *d, struct receive *r, uint32_t max,
                          struct slice *fields)
{
    struct op_request request;
    struct op_error error = {0};
    struct arena arena;
    int rc;

    *fields = slice_of(r->fields, r->fields_len);
    if (max == r->waiter.max) {
        return HF_OK;
    }
    arena_init(&arena, DISPATCH_ARENA_BYTES);
    rc = op_decode_fields(*fields, r->request.op, &arena, &request, &error);
    if (rc == HF_OK) {
        *(request.op == OP_RECEIVE ? &request.receive.max : &request.topic_check.max) = max;
        rc = dispatch_encode(d, &request, fields);
    }
    arena_done(&arena);
    return rc;
}

/* A receive whose filter nothing passes does not enter the log. */
static bool receive_could_take(struct dispatch *d, const struct receive *r)
{
    for (uint32_t i = 0; i < r->waiter.want_count; i++) {
        if (machine_may_receive(raftlog_machine(d->log), r->waiter.wants[i].queue,
                                r->filter, r->whole) &&
            machine_may_check(raftlog_machine(d->log), r->waiter.wants[i].queue, &r->check) &&
            machine_may_push(raftlog_machine(d->log), r->waiter.wants[i].queue,
                             r->push_version)) {
            return true;
        }
    }
    return false;
}

/* Claim up to `max` messages; answers when that cannot even be proposed. */
void receive_on_offer(void *ctx, struct waiter *w, uint32_t max)
{
    struct dispatch *d = ctx;
    struct receive *r = RECEIVE_OF(w);
    struct command command;
    struct slice fields;
    int rc = receive_fields(d, r, max, &fields);

    CHECK(!r->claiming);
    receive_park(r, false);
    if (!r->repeat && !receive_could_take(d, r)) {
        leader_claimed(d->leader, w);
        receive_park(r, true); /* unless a callback says otherwise */
        leader_return(d->leader, w, false);
        return;
    }
    if (rc == HF_OK) {
        command = command_for_consumer(d, r->request.session, r->request.op, fields,
                                       r->consumer);
        /* A repeat looks at every message of the first attempt, whatever its own `max` is. */
        command.records = r->repeat ? LIMIT_BATCH : max;
        for (uint32_t i = 0; i < w->want_count; i++) {
            command.records += machine_search_records(
                raftlog_machine(d->log), w->wants[i].queue, max, r->filter, &r->check);
            command.order_bits |= UINT64_C(1) << w->wants[i].queue % 64;
        }
        rc = r->request.op == OP_RECEIVE && command.records == 1 && merge_is_possible(d)
                 ? merge_propose(d, &command, receive_on_claimed, &r->request)
                 : merge_propose_alone(d, &command, receive_on_claimed, r);
    }
    if (rc != HF_OK) {
        leader_unclaimed(d->leader, w);
        request_refuse(&r->request, rc);
        return;
    }
    request_charge_claim(&r->request, w);
    r->claiming = true;
    r->repeat = false;
}

void receive_behind_send(struct dispatch *d, const struct op_send *send)
{
    size_t waiters = leader_waiters(d->leader);
    struct machine_queue q;
    uint32_t plain = 0;

    /* Under load a round that is saved is worth less than the larger claims after it. */
    if (waiters == 0 || d->in_flight > waiters + RECEIVE_CALM_REQUESTS ||
        machine_find_queue(raftlog_machine(d->log), send->queue, &q) != HF_OK || !q.prompt) {
        return;
    }
    for (uint32_t i = 0; i < send->count; i++) {
        const struct op_send_entry *e = &send->entries[i];

        plain += (!e->delay.set || e->delay.value == 0) && !e->deliver_at.set &&
                 e->group.data == NULL && e->dedup_id.data == NULL;
    }
    leader_expect(d->leader, q.number, plain);
}

static bool receive_is_known(struct dispatch *d, const struct receive *r)
{
    struct op_request request;
    struct op_error error = {0};
    struct arena arena;
    bool known;

    arena_init(&arena, DISPATCH_ARENA_BYTES);
    known = op_decode_fields(slice_of(r->fields, r->fields_len), OP_RECEIVE, &arena, &request,
                             &error) == HF_OK &&
            machine_knows_attempt(raftlog_machine(d->log), &request.receive);
    arena_done(&arena);
    return known;
}

void receive_on_timeout(void *ctx, struct waiter *w)
{
    struct receive *r = RECEIVE_OF(w);

    /* The same receive on a half-open earlier connection may have been served meanwhile.
     * Heartbeats would keep its messages hidden. */
    if (r->checks_attempt && receive_is_known(ctx, r)) {
        r->checks_attempt = false;
        r->repeat = true;
        receive_on_offer(ctx, w, w->max);
        return;
    }
    receive_park(RECEIVE_OF(w), false);
    receive_count_wait(RECEIVE_OF(w));
    receive_found_nothing(RECEIVE_OF(w));
}

void receive_withdraw(struct dispatch *d, struct dispatch_session *s,
                      const struct op_request *request, uint64_t start_ns)
{
    const struct op_reply reply = reply_begin(d, request->id, request->op);
    struct request *found = s->requests;

    while (found != NULL && found->id != request->receive_withdraw.request_id) {
        found = found->next;
    }
    if (found != NULL && op_polls(found->op) && !found->in_doubt) {
        struct receive *r = (struct receive *)(void *)found;

        if (r->claiming) {
            r->waiter.timeout.deadline_ms = 0; /* an empty claim is not repeated */
        } else {
            leader_forget(d->leader, &r->waiter);
            receive_on_timeout(d, &r->waiter);
        }
    }
    (void)session_send(d, s, &reply, start_ns);
}

void receive_on_gone(void *ctx, struct waiter *w, int status)
{
    (void)ctx;
    receive_park(RECEIVE_OF(w), false);
    if (RECEIVE_OF(w)->request.op == OP_TOPIC_CHECK && status == HF_E_QUEUE_NOT_FOUND) {
        status = HF_E_NOT_FOUND; /* its topic was deleted */
    }
    receive_refuse(RECEIVE_OF(w), status);
}

/* Numbers of the queues; what the machine says of them goes to the leader. Refuses into
 * `reply`. *wait_ms: the longest that one of them gives to receives that do not say. */
static int receive_resolve(struct dispatch *d, const struct op_receive *op,
                           struct receive *r, int64_t *wait_ms, struct op_error *error)
{
    *wait_ms = 0;
    for (uint32_t i = 0; i < op->queue_count; i++) {
        struct machine_queue q;
        int rc = machine_find_queue(raftlog_machine(d->log), op->queues[i], &q);

        if (rc != HF_OK) {
            error->element = op->queues[i];
            return rc;
        }
        leader_see(d->leader, &q);
        *wait_ms = q.wait_ms > *wait_ms ? q.wait_ms : *wait_ms;
        r->waiter.wants[i].queue = q.number;
    }
    r->waiter.want_count = op->queue_count;
    r->waiter.max = op->max;
    r->waiter.filters = op->filter.data != NULL;
    r->waiter.consumer = machine_receiver(op);
    return HF_OK;
}

int check_waiters(struct dispatch *d, const struct dispatch_session *s,
                  struct op_error *error)
{
    bool here = s->waiting >= LIMIT_WAITERS_PER_CONNECTION;
    char text[160];
    int n;

    if (!here && leader_waiters(d->leader) < LIMIT_WAITERS) {
        return HF_OK;
    }
    error->has_bounds = true;
    error->high = here ? LIMIT_WAITERS_PER_CONNECTION : LIMIT_WAITERS;
    n = snprintf(text, sizeof text,
                 "%" PRId64 " receives and subscriptions are waiting on this %s, which "
                 "is the limit: %s",
                 error->high, here ? "connection" : "node",
                 here ? "open another connection, or end one of them" : "end some of them");
    error->message = slice_of(arena_copy(&d->arena, text, (size_t)n), (uint32_t)n);
    return HF_E_TOO_MANY_WAITERS;
}

void dispatch_consumer_metrics(struct dispatch *d, const struct op_queue_list_reply *queues,
                               struct op_buffer *out)
{
    metrics_leader_head(out, METRICS_QUEUE_CONSUMERS);
    for (uint32_t i = 0; i < queues->count && dispatch_leads(d); i++) {
        const struct slice name = queues->queues[i].name;
        struct machine_queue q;

        if (machine_find_queue(raftlog_machine(d->log), name, &q) == HF_OK) {
            metrics_leader_value(out, METRICS_QUEUE_CONSUMERS, name,
                                 leader_consumers(d->leader, q.number));
        }
    }
    metrics_leader_head(out, METRICS_QUEUE_OLDEST_LEASE);
    for (uint32_t i = 0; i < queues->count && dispatch_leads(d); i++) {
        const struct slice name = queues->queues[i].name;
        const int64_t age_ms =
            machine_oldest_lease_ms(raftlog_machine(d->log), name, raftlog_now_ms(d->log));

        metrics_leader_value(out, METRICS_QUEUE_OLDEST_LEASE, name, (uint32_t)(age_ms / 1000));
    }
}

/* A copy at `to`. An absent slice stays absent. */
static struct slice receive_keep(uint8_t *to, struct slice from)
{
    return from.data != NULL ? slice_of(memcpy(to, from.data, from.len), from.len) : from;
}

/* End the wait of the same receive on an older connection, which its client has given up. */
static void receive_end_predecessor(struct dispatch *d, const struct receive *r)
{
    struct receive *twin = (void *)attempts_find_twin(&d->attempts, &r->attempt);

    if (twin != NULL && twin->request.session->number < r->request.session->number) {
        leader_forget(d->leader, &twin->waiter);
        twin->checks_attempt = false;
        receive_on_timeout(d, &twin->waiter);
    }
}

void receive_begin(struct dispatch *d, struct dispatch_session *s,
                          const struct op_request *request, struct slice fields,
                          uint64_t start_ns)
{
    const struct op_receive *op = &request->receive;
    struct op_error error = {0};
    struct receive *r;
    int64_t deadline_ms = 0;
    int64_t wait_ms;
    int rc;

    rc = frozen_check(raftlog_machine(d->log), request, &d->arena, &error);
    if (rc == HF_OK) {
        rc = check_waiters(d, s, &error);
    }
    if (rc != HF_OK) {
        session_refuse(d, s, request, rc, &error, start_ns);
        return;
    }
    if (op->filter.data != NULL || op->push_version != 0 || op->partitioned || op->unordered) {
        rc = machine_check(raftlog_machine(d->log), request, &error);
        if (rc != HF_OK) {
            session_refuse(d, s, request, rc, &error, start_ns);
            return;
        }
    }
    r = malloc(sizeof *r + fields.len + op->filter.len + op->consumer.len);
    if (r == NULL) {
        session_refuse(d, s, request, HF_E_MEMORY_LOW, NULL, start_ns);
        return;
    }
    memset(r, 0, sizeof *r);
    memcpy(r->fields, fields.data, fields.len);
    r->fields_len = fields.len;
    r->whole = op->whole;
    r->push_version = op->push_version;
    r->filter = receive_keep(r->fields + fields.len, op->filter);
    r->consumer = receive_keep(r->fields + fields.len + op->filter.len, op->consumer);
    rc = receive_resolve(d, op, r, &wait_ms, &error);
    if (rc != HF_OK) {
        free(r);
        session_refuse(d, s, request, rc, &error, start_ns);
        return;
    }
    request_begin(d, s, &r->request, request->id, OP_RECEIVE, start_ns);
    r->attempt = attempts_entry_of(&r->request, r->waiter.wants[0].queue, op->attempt);
    receive_end_predecessor(d, r);
    if (op->wait_ms != OP_WAIT_QUEUE) {
        wait_ms = op->wait_ms;
    } else if (!s->queue_wait) {
        wait_ms = 0;
    }
    if (wait_ms > 0) {
        /* Cluster time is cut to whole milliseconds: one more, so that no wait is too
         * short. */
        deadline_ms = raftlog_now_ms(d->log) + wait_ms + 1;
    }
    r->continues = op->partitioned && op->receipt.data != NULL;
    if (machine_knows_attempt(raftlog_machine(d->log), op) ||
        (r->continues && machine_may_continue(raftlog_machine(d->log), op))) {
        /* For the case that nothing is held any more. */
        r->waiter.timeout.deadline_ms = deadline_ms;
        r->repeat = true;
        receive_on_offer(d, &r->waiter, op->max);
        return;
    }
    if (r->continues) {
        receive_found_nothing(r);
        return;
    }
    r->checks_attempt = wait_ms > 0 && op->session.data != NULL && op->attempt.data != NULL;
    receive_wait(d, r, deadline_ms);
}

void receive_begin_check(struct dispatch *d, struct dispatch_session *s,
                         const struct op_request *request, struct slice fields,
                         uint64_t start_ns)
{
    const struct op_topic_check *op = &request->topic_check;
    int64_t deadline_ms = op->wait_ms > 0 ? raftlog_now_ms(d->log) + op->wait_ms + 1 : 0;
    struct op_error error = {0};
    struct receive *r = NULL;
    uint8_t *end;
    int rc = check_waiters(d, s, &error);

    if (rc == HF_OK) {
        rc = machine_check(raftlog_machine(d->log), request, &error);
    }
    if (rc == HF_OK) {
        r = calloc(1, sizeof *r + fields.len + op->topic.len + op->filter.len + op->user.len +
                          op->checker.len);
    }
    if (r == NULL) {
        session_refuse(d, s, request, rc != HF_OK ? rc : HF_E_MEMORY_LOW, &error, start_ns);
        return;
    }
    r->fields_len = receive_keep(r->fields, fields).len;
    r->check = *op;
    r->check.topic = receive_keep(end = r->fields + fields.len, op->topic);
    r->check.filter = r->filter = receive_keep(end += op->topic.len, op->filter);
    r->check.user = receive_keep(end += op->filter.len, op->user);
    r->check.checker = receive_keep(end + op->user.len, op->checker);
    r->waiter.filters =
        op->filter.data != NULL || op->user.data != NULL || op->checker.data != NULL;
    r->waiter.max = op->max;
    request_begin(d, s, &r->request, request->id, OP_TOPIC_CHECK, start_ns);
    if (receive_resolve_check(d, r)) {
        receive_wait(d, r, deadline_ms);
        return;
    }
    r->waiter.timeout.deadline_ms = deadline_ms;
    r->repeat = true; /* it goes through the log, which creates the queue to wait on */
    receive_on_offer(d, &r->waiter, op->max);
}
