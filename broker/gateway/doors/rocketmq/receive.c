/* receive.c: ReceiveMessage: a status, the messages, and the time.
 *
 * The gateway applies the filter and acks what it does not take, as RocketMQ passes over it:
 *
 *     receive --nothing matches--> ack --> receive more at once
 *      `--> respond                 `--time is up--> receive with the cluster's filter
 *
 * If other consumers may want those messages, the cluster filters from the start. Even then
 * a message group comes whole, because it would wait for ever behind a message that the
 * filter does not take. A receive by partition puts every message into a group, so it acks only
 * those that no consumer wants. At any other, the partition waits for that consumer. */
#include "broker/gateway/call/release.h"
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/handle.h"
#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/session.h"
#include "broker/gateway/doors/rocketmq/warning.h"
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/limits.h"

#include <stdlib.h>

#define WAIT_MS 20000 /* of a request that does not say */
/* An answer has to be there before the client gives up. */
#define ANSWER_MS 500
/* The same for a request that names no wait, if the client's request timeout is unknown. */
#define OLD_ANSWER_MS 1500
/* So long after the end of its wait a receive still passes over messages. */
#define PASS_OVER_MS 100
/* So long after the end of its wait a receive still waits for a move. */
#define MOVE_MS       300
#define ATTEMPT_BYTES 16u
/* The longest wait of a receive that cannot pass over messages that nobody wants. */
#define YIELD_MS 1000

/* What happens to a received message. */
enum outcome {
    OUTCOME_SENT,
    OUTCOME_RELEASED,   /* a later receive gets it */
    OUTCOME_PASSED_OVER /* the filter rejects it, so it is acked as skipped */
};

struct receiving {
    struct group group;
    struct op_receive receive;
    struct rocketmq_filter filter;
    deliver_fn deliver;
    bool in_order;      /* without gRPC; there the group says so */
    struct slice after; /* as in struct receive_plan */
    uint32_t max; /* of the response; more may be received, to pass over them faster */
    bool last;    /* the time is up: the cluster filters, and nothing more is asked */
    bool yields;  /* a partition waits for another consumer: take only matching runs */
    struct slice queues[2];
    int64_t until_ms; /* the end of its wait */
    unsigned missing; /* so often a queue was not there */
};

static void ask(struct rocketmq_call *c, const struct group *group);

/* ---- the answer ---- */

/* NULL: out of memory. */
static Rmq__Message *show(struct rocketmq_call *c, const struct op_message *m)
{
    const Rmq__ReceiveRequest *in = (const Rmq__ReceiveRequest *)c->input;
    const struct receiving *r = c->state;
    const struct handle handle = {in->renew, slice_equal(m->queue, r->group.names.held),
                                  m->receipt};
    Rmq__Message *shown = rocketmq_message_show(c, m, in->queue->topic);

    if (shown != NULL) {
        shown->properties->receipt = rocketmq_handle_write(c, &handle);
        shown->properties->invisible =
            in->renew ? rocketmq_time(c, SESSION_LEASE_MS) : in->invisible;
    }
    return shown;
}

/* Send the whole response, or an error if a part of it found no memory. */
static void respond(struct rocketmq_call *c, const struct op_message *const *received,
                    uint32_t count)
{
    const struct receiving *r = c->state;
    Rmq__Message *messages[RECEIVE_MAX];
    Rmq__ReceiveAnswer part = RMQ__RECEIVE_ANSWER__INIT;
    Rmq__Time *now = rocketmq_time(c, clock_wall_ms());
    bool whole = true;

    c->code = count > 0 ? CODE_OK : CODE_MESSAGE_NOT_FOUND;
    part.content_case = RMQ__RECEIVE_ANSWER__CONTENT_STATUS;
    part.status =
        rocketmq_status(c, c->code,
                        slice_text(count > 0 ? "OK"
                                             : "no message arrived before the "
                                               "timeout"));
    for (uint32_t i = 0; i < count; i++) {
        messages[i] = show(c, received[i]);
        whole = whole && messages[i] != NULL;
    }
    if (!whole || c->call.arena->failed) {
        rocketmq_session_abandon(c->door,
                                 r->receive.session); /* so that the leases expire */
        call_refuse_memory(&c->call);
        return;
    }
    rocketmq_add(c, &part.base);
    if (count > 0 && r->receive.session.data != NULL) {
        /* Heartbeats keep only what arrived. */
        grpc_watch(c->grpc, r->receive.session.data);
    }
    part.content_case = RMQ__RECEIVE_ANSWER__CONTENT_MESSAGE;
    for (uint32_t i = 0; i < count; i++) {
        part.message = messages[i];
        rocketmq_add(c, &part.base);
    }
    part.content_case = RMQ__RECEIVE_ANSWER__CONTENT_AT;
    part.at = now;
    rocketmq_add(c, &part.base);
    rocketmq_end(c);
}

/* Must the messages that the filter does not take stay in the queue? */
static bool keeps_unmatched(const struct rocketmq_call *c)
{
    const struct receiving *r = c->state;

    /* Only the gateway can apply an SQL filter, so such a consumer cannot leave messages. */
    if (r->filter.sql.data != NULL && !r->group.keeps &&
        rocketmq_consumers_disagree(c, &r->group.names, &r->filter)) {
        rocketmq_warn(c->door, "the consumers of a group have different filters",
                      "one with an SQL filter skips messages that others may want",
                      r->group.names.topic, r->group.names.group);
    }
    if (r->filter.tags.data == NULL || r->group.keeps) {
        return r->group.keeps;
    }
    if (!rocketmq_consumers_disagree(c, &r->group.names, &r->filter)) {
        /* The first consumer after a restart must not ack the messages of the others. */
        return r->filter.cluster_takes && !r->group.names.broadcasts &&
               rocketmq_consumers_awaited(c, r->group.created_ms);
    }
    rocketmq_warn(c->door, "the consumers of a group have different filters",
                  r->receive.partitioned
                      ? "a queue waits at each message that another consumer wants"
                      : "messages that match none of them stay in the queue",
                  r->group.names.topic, r->group.names.group);
    return true;
}

static bool is_for_another(const struct rocketmq_call *c, const struct op_message *m)
{
    const struct receiving *r = c->state;

    return rocketmq_consumers_awaited(c, r->group.created_ms) ||
           rocketmq_consumers_want(c, &r->group.names, m->tag);
}

/* Clients of a group that is not in order work on all messages of an answer at once: of a
 * message group they get one, and the others go back. Returns how many are sent. */
static uint32_t choose(const struct rocketmq_call *c,
                       const struct op_receive_reply *received, enum outcome *outcomes)
{
    struct receiving *r = c->state;
    bool keeps = keeps_unmatched(c); /* a consumer may have come during the wait */
    bool in_order = c->grpc != NULL ? r->group.fifo : r->in_order;
    bool run_has_one = false, undecided = false;
    uint32_t sent = 0;

    for (uint32_t i = 0; i < received->count; i++) {
        const struct op_message *m = &received->messages[i];
        enum filter_verdict verdict = rocketmq_filter_judge(c, &r->filter, m);

        run_has_one = run_has_one && m->follows;
        undecided = undecided || verdict == FILTER_NO_MEMORY;
        if (verdict == FILTER_SKIPS && keeps && r->receive.partitioned &&
            is_for_another(c, m)) {
            outcomes[i] = OUTCOME_RELEASED;
            r->yields = undecided = true; /* the rest of the run must not overtake it */
        } else if (verdict == FILTER_SKIPS) {
            outcomes[i] =
                keeps && m->group.len == 0 ? OUTCOME_RELEASED : OUTCOME_PASSED_OVER;
        } else if (undecided || *c->call.gone || sent == r->max ||
                   (run_has_one && !in_order)) {
            outcomes[i] = OUTCOME_RELEASED;
        } else {
            outcomes[i] = OUTCOME_SENT;
            run_has_one = true;
            sent++;
        }
    }
    return sent;
}

struct background_session {
    struct rocketmq *door;
    uint8_t id[GRPC_NOTE_BYTES];
};

/* If a lease could not be ended, stop renewing the session, so that the lease expires. */
static void on_settled(void *ctx, int status)
{
    struct background_session *session = ctx;

    if (status != HF_OK) {
        rocketmq_session_abandon(session->door,
                                 slice_of(session->id, sizeof session->id));
    }
    free(session);
}

/* No unsent message may stay leased: the heartbeats of a push consumer would keep it for
 * hours, and its message group would wait. A release is forced only while the client is
 * there, because a client that left may hold the messages through its own retry. */
static struct release *settle_unsent(const struct rocketmq_call *c,
                                     const struct op_receive_reply *received,
                                     const enum outcome *outcomes)
{
    const struct op_message *m = received->messages;
    struct release *r = release_open(c->call.cluster);

    /* Acks go first: a release takes the later messages of its group with it. */
    for (uint32_t i = 0; i < received->count; i++) {
        if (outcomes[i] == OUTCOME_PASSED_OVER) {
            release_add(r, m[i].queue, m[i].receipt, RELEASE_SKIPPED);
        }
    }
    for (uint32_t i = 0; i < received->count; i++) {
        if (outcomes[i] == OUTCOME_RELEASED) {
            release_add(r, m[i].queue, m[i].receipt,
                        *c->call.gone ? RELEASE_UNSEEN : RELEASE_FORCED);
        }
    }
    return r;
}

/* The response does not wait for this. Takes `r`. */
static void settle_in_background(struct rocketmq *door, struct release *r,
                                 struct slice session)
{
    struct background_session *copy =
        session.data != NULL ? malloc(sizeof *copy) : NULL;

    if (copy != NULL) {
        copy->door = door;
        memcpy(copy->id, session.data, sizeof copy->id);
        release_close(r, on_settled, copy);
    } else {
        rocketmq_session_abandon(door, session);
        release_close(r, NULL, NULL);
    }
}

/* Nothing that came was for this client. */
static void on_passed_over(void *ctx, int status)
{
    struct rocketmq_call *c = ctx;
    struct receiving *r = c->state;
    int64_t left_ms = r->until_ms - clock_mono_ms();
    bool late = left_ms < -PASS_OVER_MS;

    if (status != HF_OK) {
        rocketmq_session_abandon(c->door, r->receive.session);
        call_refuse(&c->call, &(struct op_error){.status = status});
        return;
    }
    if (*c->call.gone || *c->call.stopping || r->last ||
        (late && !r->filter.cluster_takes)) {
        r->deliver(c, NULL, 0);
        return;
    }
    if (r->yields && left_ms > YIELD_MS) {
        r->until_ms -= left_ms - YIELD_MS;
    }
    r->last = late || r->yields;
    r->receive.wait_ms = left_ms > 0 ? left_ms : 0;
    ask(c, &r->group);
}

static void answer(struct rocketmq_call *c, const struct op_receive_reply *received)
{
    struct receiving *r = c->state;
    enum outcome outcomes[LIMIT_BATCH];
    const struct op_message *messages[LIMIT_BATCH];
    uint32_t sent = choose(c, received, outcomes);

    if (received->count == 0) {
        r->deliver(c, NULL, 0);
        return;
    }
    if (sent == 0) {
        if (received->count == r->receive.max) { /* there is a backlog */
            r->receive.max =
                r->receive.max < LIMIT_BATCH / 4 ? 4 * r->receive.max : LIMIT_BATCH;
        }
        release_close(settle_unsent(c, received, outcomes), on_passed_over, c);
        return;
    }
    if (sent < received->count) {
        settle_in_background(c->door, settle_unsent(c, received, outcomes),
                             r->receive.session);
    }
    for (uint32_t i = 0, shown = 0; i < received->count; i++) {
        if (outcomes[i] == OUTCOME_SENT) {
            messages[shown++] = &received->messages[i];
        }
    }
    r->deliver(c, messages, sent);
}

/* A queue is gone: look for the group once more; and without the one that held its first
 * messages, if that is not it. */
static bool ask_again(struct rocketmq_call *c)
{
    struct receiving *r = c->state;
    struct group own = r->group;

    if (++r->missing == 1) {
        rocketmq_group_forget(c, &own.names);
        rocketmq_group_find(c, &own.names, r->until_ms + MOVE_MS, ask);
    } else if (own.held) {
        own.held = false;
        ask(c, &own);
    } else {
        return false;
    }
    return true;
}

static void on_received(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct receiving *r = c->state;

    if (reply == NULL && error->status == HF_E_QUEUE_NOT_FOUND && ask_again(c)) {
        return;
    }
    if (reply == NULL) {
        if (error->status == HF_E_UNKNOWN_OUTCOME) {
            rocketmq_session_abandon(c->door, r->receive.session);
        }
        call_refuse(&c->call, error);
        return;
    }
    rocketmq_consumers_note_access(c, &r->group.names, CONSUMER_ALLOWED);
    answer(c, &reply->receive);
}

/* ---- the request ---- */

static void ask(struct rocketmq_call *c, const struct group *group)
{
    struct receiving *r = c->state;
    struct op_request request = {.op = OP_RECEIVE};
    uint32_t count = 0;
    bool cluster_filters;

    r->group = *group;
    if (group->moving) {
        r->deliver(c, NULL, 0);
        return;
    }
    cluster_filters = r->filter.tags.data != NULL && (r->last || keeps_unmatched(c));
    if ((cluster_filters || group->keeps) &&
        !rocketmq_filter_fits_cluster(c, &r->filter)) {
        return;
    }
    r->receive.filter = cluster_filters ? r->filter.tags : (struct slice){0};
    r->receive.whole = cluster_filters && !r->yields;
    if (c->grpc == NULL) {
        r->receive.partitioned = r->in_order && !group->keeps;
        r->receive.receipt = r->receive.partitioned ? r->after : (struct slice){0};
        r->receive.unordered = !r->in_order && !group->fifo;
        /* This spares `choose` releasing the rest of each run. */
        r->receive.max_run = !r->in_order && !r->receive.unordered ? 1 : 0;
    }
    if (group->held) { /* what is there is older */
        r->queues[count++] = group->names.held;
    }
    r->queues[count++] = group->names.queue;
    if (r->receive.wait_ms > PASS_OVER_MS) { /* finding the group took a part of it */
        int64_t left_ms = r->until_ms - clock_mono_ms();

        r->receive.wait_ms = left_ms > PASS_OVER_MS ? left_ms : PASS_OVER_MS;
    }
    r->receive.queues = r->queues;
    r->receive.queue_count = count;
    request.receive = r->receive;
    c->call.door_releases = true; /* see choose */
    call_try(&c->call, &request, on_received, c);
}

/* The cluster may deny the search for the group, or the receive itself. */
static void refuse_receive(void *ctx, const struct op_error *error)
{
    const struct rocketmq_call *c = ctx;
    const struct receiving *r = c->state;

    if (error->status == HF_E_ACCESS_DENIED || error->status == HF_E_AUTH_FAILED) {
        rocketmq_consumers_note_access(c, &r->group.names, CONSUMER_DENIED);
    }
    rocketmq_refuse_error(ctx, error);
}

static void begin(struct rocketmq_call *c, const struct names *names)
{
    struct receiving *r = c->state;

    rocketmq_consumers_note(c, names, &r->filter, r->receive.wait_ms, 0);
    rocketmq_consumers_note_access(c, names, CONSUMER_ASKS);
    r->group.names = *names;
    c->call.refuse = refuse_receive;
    r->until_ms = clock_mono_ms() + r->receive.wait_ms;
    rocketmq_group_recall(c, names, r->until_ms + MOVE_MS, ask);
}

void rocketmq_receive(struct rocketmq_call *c, const struct names *names,
                      const struct receive_plan *plan)
{
    struct receiving *r = call_alloc(&c->call, sizeof *r);

    CHECK(plan->max >= 1 && plan->max <= LIMIT_BATCH);
    if (r != NULL) {
        *r = (struct receiving){.receive = {.max = plan->max,
                                            .wait_ms = plan->wait_ms,
                                            .lease = {true, plan->lease_ms}},
                                .filter = plan->filter,
                                .deliver = plan->deliver,
                                .in_order = plan->in_order,
                                .after = plan->after,
                                .max = plan->max};
        c->state = r;
        c->waits = plan->wait_ms > 0;
        begin(c, names);
    }
}

/* A UUID. Other texts stand for themselves. */
static struct slice read_attempt(struct rocketmq_call *c, const char *text)
{
    char digits[2 * ATTEMPT_BYTES + 1];
    struct slice attempt = {0};
    size_t len = 0;

    for (; *text != '\0' && len < sizeof digits - 1; text++) {
        if (*text != '-') {
            digits[len++] = *text;
        }
    }
    digits[len] = '\0';
    if (len < 2 * (size_t)ATTEMPT_BYTES ||
        !hex_read(slice_of(digits, len), c->call.arena, &attempt)) {
        return (struct slice){0};
    }
    return attempt;
}

/* Java clients up to 5.0.4 name no wait: their deadline is the wait plus the request timeout.
 * Like RocketMQ, leave them half of that timeout. */
static int64_t read_wait(const struct rocketmq_call *c, const struct names *names,
                         const Rmq__Time *asked)
{
    int64_t wait_ms = asked != NULL ? rocketmq_ms(asked) : WAIT_MS;
    int64_t spare_ms = ANSWER_MS, left_ms = LIMIT_WAIT_MS;

    if (asked == NULL) {
        int64_t timeout_ms = rocketmq_consumers_timeout(c, names);

        spare_ms = timeout_ms > 0 ? timeout_ms / 2 : OLD_ANSWER_MS;
    }
    if (c->grpc->deadline_ms != 0) {
        left_ms = c->grpc->deadline_ms - clock_mono_ms() - spare_ms;
    }
    wait_ms = wait_ms < left_ms ? wait_ms : left_ms;
    return wait_ms < 0 ? 0 : wait_ms < LIMIT_WAIT_MS ? wait_ms : LIMIT_WAIT_MS;
}

/* False: the call was refused. */
static bool read_request(struct rocketmq_call *c, const struct names *names,
                         struct receiving *r)
{
    struct op_receive *out = &r->receive;
    const Rmq__ReceiveRequest *in = (const Rmq__ReceiveRequest *)c->input;
    int64_t lease_ms = in->renew ? SESSION_LEASE_MS : rocketmq_ms(in->invisible);

    if (lease_ms <= 0 || lease_ms > LIMIT_LEASE_MAX_MS) {
        rocketmq_refuse(c, CODE_ILLEGAL_INVISIBLE_TIME,
                        "the invisible duration must be more than 0 and at most 12 "
                        "hours");
        return false;
    }
    if (!rocketmq_filter_read(c, in->filter, &r->filter)) {
        return false;
    }
    out->max = in->max < 1             ? 1
               : in->max < RECEIVE_MAX ? (uint32_t)in->max
                                       : RECEIVE_MAX;
    out->lease = (struct optional_ms){true, lease_ms};
    out->wait_ms = read_wait(c, names, in->wait);
    r->max = out->max;
    out->attempt = read_attempt(c, in->attempt);
    if (in->renew) {
        out->session = rocketmq_session_of(c, in->group);
    }
    if (out->wait_ms > 0 && !grpc_wait(c->grpc)) {
        rocketmq_refuse(c, CODE_TOO_MANY_REQUESTS,
                        "%u receives are already waiting on this connection",
                        GRPC_WAITS_MAX);
        return false;
    }
    c->waits = out->wait_ms > 0;
    return true;
}

void rocketmq_receive_message(struct rocketmq_call *c)
{
    const Rmq__ReceiveRequest *in = (const Rmq__ReceiveRequest *)c->input;
    struct receiving *r = call_alloc(&c->call, sizeof *r);
    struct names names;

    if (r == NULL) {
        return;
    }
    c->state = r;
    if (in->group == NULL || in->queue == NULL) {
        rocketmq_refuse(c, CODE_BAD_REQUEST,
                        "a group and a message queue are "
                        "required");
        return;
    }
    c->log_topic = in->queue->topic;
    c->log_group = in->group;
    if (rocketmq_names_read(c, in->queue->topic, in->group, &names) &&
        read_request(c, &names, r)) {
        r->deliver = respond;
        begin(c, &names);
    }
}
