/* receive.c: ReceiveMessage: a status, the messages, and the time.
 *
 * The cluster filters messages without a message group. A message group comes whole, because
 * it would wait for ever behind a message that the filter does not take: that one is acked. */
#include "broker/gateway/call/release.h"
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/rocketmq/group.h"
#include "broker/gateway/doors/rocketmq/handle.h"
#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/session.h"
#include "proto/clock.h"
#include "proto/limits.h"
#include "proto/tag_filter.h"

#include <stdlib.h>

#define WAIT_MS 20000 /* of a request that does not say */
/* An answer has to be there before the client gives up. */
#define ANSWER_MS 500
/* After messages were passed over: the least wait for the next ones, and so long after the
 * end of its wait a receive still asks again. */
#define PASS_OVER_MS 100
/* So long after the end of its wait a receive still waits for a move. */
#define MOVE_MS       300
#define ATTEMPT_BYTES 16u

enum { TAG = 1 };

/* What happens to a received message. */
enum outcome {
    OUTCOME_SENT,
    OUTCOME_RELEASED,   /* a later receive gets it */
    OUTCOME_PASSED_OVER /* the filter rejects it, so it is acked */
};

struct receiving {
    struct group group;
    struct op_receive receive;
    struct slice queues[2];
    int64_t until_ms; /* the end of its wait */
    unsigned missing; /* so often a queue was not there */
};

static void ask(struct rocketmq_call *c, const struct group *group);

/* ---- the answer ---- */

static void add_status(struct rocketmq_call *c, enum code code, const char *message)
{
    Rmq__ReceiveAnswer answer = RMQ__RECEIVE_ANSWER__INIT;

    c->code = code;
    answer.content_case = RMQ__RECEIVE_ANSWER__CONTENT_STATUS;
    answer.status = rocketmq_status(c, code, slice_text(message));
    rocketmq_add(c, &answer.base);
}

static void add_message(struct rocketmq_call *c, const struct op_message *m)
{
    const Rmq__ReceiveRequest *in = (const Rmq__ReceiveRequest *)c->input;
    const struct receiving *r = c->state;
    const struct handle handle = {in->renew, slice_equal(m->queue, r->group.names.held),
                                  m->receipt};
    Rmq__ReceiveAnswer answer = RMQ__RECEIVE_ANSWER__INIT;

    answer.content_case = RMQ__RECEIVE_ANSWER__CONTENT_MESSAGE;
    answer.message = rocketmq_message_show(c, m, in->queue->topic);
    if (answer.message != NULL) { /* else it comes again after its lease */
        answer.message->properties->receipt = rocketmq_handle_write(c, &handle);
        answer.message->properties->invisible =
            in->renew ? rocketmq_time(c, SESSION_LEASE_MS) : in->invisible;
        rocketmq_add(c, &answer.base);
    }
}

static void add_time(struct rocketmq_call *c)
{
    Rmq__ReceiveAnswer answer = RMQ__RECEIVE_ANSWER__INIT;

    answer.content_case = RMQ__RECEIVE_ANSWER__CONTENT_AT;
    answer.at = rocketmq_time(c, clock_wall_ms());
    rocketmq_add(c, &answer.base);
    rocketmq_end(c);
}

/* Clients of a group that is not in order work on all messages of an answer at once: of a
 * message group they get one, and the others go back. Returns how many are sent. */
static uint32_t choose(const struct rocketmq_call *c,
                       const struct op_receive_reply *received, enum outcome *outcomes)
{
    const struct receiving *r = c->state;
    bool run_has_one = false;
    uint32_t sent = 0;

    for (uint32_t i = 0; i < received->count; i++) {
        const struct op_message *m = &received->messages[i];

        run_has_one = run_has_one && m->follows;
        if (m->group.len > 0 && !filter_takes(r->receive.filter, m->tag)) {
            outcomes[i] = OUTCOME_PASSED_OVER;
        } else if (c->grpc->gone || (run_has_one && !r->group.fifo)) {
            outcomes[i] = OUTCOME_RELEASED;
        } else {
            outcomes[i] = OUTCOME_SENT;
            run_has_one = true;
            sent++;
        }
    }
    return sent;
}

/* If a lease could not be ended, stop renewing the session, so that the lease expires. */
static void on_settled(void *session, int status)
{
    if (status != HF_OK) {
        rocketmq_session_abandon(slice_of(session, GRPC_NOTE_BYTES));
    }
    free(session);
}

/* No unsent message may stay leased: the heartbeats of a push consumer would keep it for
 * hours, and its message group would wait. A release is forced only while the client is
 * there, because a client that left may hold the messages through its own retry. */
static void settle_unsent(struct rocketmq_call *c,
                          const struct op_receive_reply *received,
                          const enum outcome *outcomes, struct slice session)
{
    const struct op_message *m = received->messages;
    struct release *r = release_open(c->call.cluster);
    void *copy = session.data != NULL ? malloc(GRPC_NOTE_BYTES) : NULL;

    /* Acks go first: a release takes the later messages of its group with it. */
    for (uint32_t i = 0; i < received->count; i++) {
        if (outcomes[i] == OUTCOME_PASSED_OVER) {
            release_add(r, m[i].queue, m[i].receipt, RELEASE_ACK);
        }
    }
    for (uint32_t i = 0; i < received->count; i++) {
        if (outcomes[i] == OUTCOME_RELEASED) {
            release_add(r, m[i].queue, m[i].receipt,
                        c->grpc->gone ? RELEASE_UNSEEN : RELEASE_FORCED);
        }
    }
    if (copy != NULL) {
        release_close(r, on_settled, memcpy(copy, session.data, GRPC_NOTE_BYTES));
    } else {
        rocketmq_session_abandon(session);
        release_close(r, NULL, NULL);
    }
}

/* All that came was passed over. False: the time is up. */
static bool ask_for_more(struct rocketmq_call *c)
{
    struct receiving *r = c->state;
    int64_t left_ms = r->until_ms - clock_mono_ms();

    if (c->grpc->gone || left_ms < -PASS_OVER_MS) {
        return false;
    }
    r->receive.wait_ms = left_ms > PASS_OVER_MS ? left_ms : PASS_OVER_MS;
    ask(c, &r->group);
    return true;
}

static void answer(struct rocketmq_call *c, const struct op_receive_reply *received)
{
    const struct receiving *r = c->state;
    enum outcome outcomes[LIMIT_BATCH];
    uint32_t sent = choose(c, received, outcomes);

    if (sent < received->count) {
        settle_unsent(c, received, outcomes, r->receive.session);
        if (sent == 0 && ask_for_more(c)) {
            return;
        }
    }
    if (sent == 0) {
        add_status(c, CODE_MESSAGE_NOT_FOUND, "no message came in this time");
    } else {
        add_status(c, CODE_OK, "OK");
    }
    if (sent > 0 && r->receive.session.data != NULL) {
        grpc_watch(c->grpc,
                   r->receive.session.data); /* heartbeats keep only what arrived */
    }
    for (uint32_t i = 0; i < received->count; i++) {
        if (outcomes[i] == OUTCOME_SENT) {
            add_message(c, &received->messages[i]);
        }
    }
    add_time(c);
}

/* A queue is gone: look for the group once more; and without the one that held its first
 * messages, if that is not it. */
static bool ask_again(struct rocketmq_call *c)
{
    struct receiving *r = c->state;
    struct group own = r->group;

    if (++r->missing == 1) {
        rocketmq_group_forget(&own.names);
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

    if (reply == NULL && error->status == HF_E_UNSUPPORTED && r->receive.whole) {
        r->receive.whole = false; /* the cluster is below level 3 */
        ask(c, &r->group);
        return;
    }
    if (reply == NULL && error->status == HF_E_QUEUE_NOT_FOUND && ask_again(c)) {
        return;
    }
    if (reply == NULL) {
        if (error->status == HF_E_UNKNOWN_OUTCOME) {
            rocketmq_session_abandon(r->receive.session);
        }
        call_refuse(&c->call, error);
        return;
    }
    answer(c, &reply->receive);
}

/* ---- the request ---- */

static void ask(struct rocketmq_call *c, const struct group *group)
{
    struct receiving *r = c->state;
    struct op_request request = {.op = OP_RECEIVE};
    uint32_t count = 0;

    r->group = *group;
    if (group->moving) {
        answer(c, &(struct op_receive_reply){0});
        return;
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

static int64_t read_wait(const struct rocketmq_call *c, const Rmq__Time *asked)
{
    int64_t wait_ms = asked != NULL ? rocketmq_ms(asked) : WAIT_MS;
    int64_t left_ms = c->grpc->deadline_ms != 0
                          ? c->grpc->deadline_ms - clock_mono_ms() - ANSWER_MS
                          : LIMIT_WAIT_MS;

    wait_ms = wait_ms < left_ms ? wait_ms : left_ms;
    return wait_ms < 0 ? 0 : wait_ms < LIMIT_WAIT_MS ? wait_ms : LIMIT_WAIT_MS;
}

/* False: the call was refused. */
static bool read_request(struct rocketmq_call *c, struct op_receive *out)
{
    const Rmq__ReceiveRequest *in = (const Rmq__ReceiveRequest *)c->input;
    int64_t lease_ms = in->renew ? SESSION_LEASE_MS : rocketmq_ms(in->invisible);

    if (lease_ms <= 0 || lease_ms > LIMIT_LEASE_MAX_MS) {
        rocketmq_refuse(c, CODE_ILLEGAL_INVISIBLE_TIME,
                        "the invisible duration is up to 12 hours, and not 0");
        return false;
    }
    if (in->filter != NULL && in->filter->type > TAG) {
        rocketmq_refuse(c, CODE_ILLEGAL_FILTER,
                        "messages are filtered by tags: 'a || b' or *, not by SQL");
        return false;
    }
    if (in->filter != NULL && in->filter->expression[0] != '\0') {
        out->filter = slice_text(in->filter->expression);
        out->whole = !filter_is_open(out->filter);
    }
    out->max = in->max < 1                  ? 1
               : in->max < (int)LIMIT_BATCH ? (uint32_t)in->max
                                            : LIMIT_BATCH;
    out->lease = (struct optional_ms){true, lease_ms};
    out->wait_ms = read_wait(c, in->wait);
    out->attempt = read_attempt(c, in->attempt);
    if (in->renew) {
        out->session = rocketmq_session_of(c, in->group);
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
        rocketmq_refuse(c, CODE_BAD_REQUEST, "a group and a message queue are needed");
    } else if (rocketmq_names_read(c, in->queue->topic, in->group, &names) &&
               read_request(c, &r->receive)) {
        r->until_ms = clock_mono_ms() + r->receive.wait_ms;
        rocketmq_group_recall(c, &names, r->until_ms + MOVE_MS, ask);
    }
}
