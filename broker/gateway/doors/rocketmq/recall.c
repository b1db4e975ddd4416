/* recall.c: RecallMessage: take a scheduled message back.
 *
 * Its handle is its id, which is one of its keys. Only who has not been seen by anybody is
 * taken back: a message that waits for a retry was delivered.
 *
 * A scheduled message is a timer of its topic, so a TOPIC_MODIFY cancels it. The cluster remembers
 * the result of that cancel, so it survives a change of leader.
 *
 * Before topics had timers, each queue got its copy at once. TOPIC_RECALL cancels those with
 * a permission on the topic alone. If it finds nothing, the queues are searched one by one, as far
 * as the caller may. That also finds a held message whose queue has left the topic. */
#include "broker/gateway/doors/rocketmq/names.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "proto/limits.h"

#define COPIES_MAX  16u /* of one message in one queue; clients try a send 3 times */
#define REPEATS_MAX 2U  /* of a TOPIC_RECALL whose response was lost */

struct recalling {
    struct slice *queues;
    uint32_t count, next;
    uint32_t copies; /* recalled from this queue */
    uint32_t repeats;
    bool recalled;
    struct slice topic;
};

static void find(struct rocketmq_call *c);
static void next_queue(struct rocketmq_call *c);

static void on_cancelled(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct recalling *r = c->state;

    if (reply == NULL && (status_class(error->status) != STATUS_CLASS_CLIENT ||
                          error->status == HF_E_ACCESS_DENIED)) {
        call_refuse(&c->call, error);
        return;
    }
    /* Any other rejection means that it was too late in this queue. */
    if (reply != NULL) {
        r->recalled = true;
        if (++r->copies < COPIES_MAX) {
            find(c); /* a send that the client repeated is there twice */
            return;
        }
    }
    next_queue(c);
}

static void on_found(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct recalling *r = c->state;
    struct op_request request = {.op = OP_MODIFY};

    if (reply == NULL && error->status != HF_E_QUEUE_NOT_FOUND &&
        error->status != HF_E_MESSAGE_NOT_FOUND &&
        error->status != HF_E_ACCESS_DENIED) {
        call_refuse(&c->call, error);
        return;
    }
    for (uint32_t i = 0; reply != NULL && i < reply->receive.count; i++) {
        const struct op_message *m = &reply->receive.messages[i];

        /* A copy that is due stays, because resting groups get the message in any case. */
        if (m->state == MESSAGE_SCHEDULED && m->deliveries == 0 &&
            m->next_visible_at > reply->stamp.cluster_ms) {
            request.modify = (struct op_modify){.queue = r->queues[r->next - 1],
                                                .kind = MODIFY_CANCEL,
                                                .has_id = true,
                                                .id = m->id};
            call_try(&c->call, &request, on_cancelled, c);
            return;
        }
    }
    next_queue(c);
}

static void find(struct rocketmq_call *c)
{
    const Rmq__RecallRequest *in = (const Rmq__RecallRequest *)c->input;
    const struct recalling *r = c->state;
    const struct op_request request = {.op = OP_GET,
                                       .get = {.queue = r->queues[r->next - 1],
                                               .key = slice_text(in->recall),
                                               .limit = LIMIT_LIST_DEFAULT}};

    call_try(&c->call, &request, on_found, c);
}

static void next_queue(struct rocketmq_call *c)
{
    const Rmq__RecallRequest *in = (const Rmq__RecallRequest *)c->input;
    struct recalling *r = c->state;
    Rmq__RecallAnswer answer = RMQ__RECALL_ANSWER__INIT;

    if (r->next < r->count) {
        r->next++;
        r->copies = 0;
        find(c);
    } else if (!r->recalled) {
        rocketmq_refuse(c, CODE_MESSAGE_NOT_FOUND,
                        "no scheduled message has this handle: it was already "
                        "delivered or recalled, or was never sent");
    } else {
        answer.status = rocketmq_status(c, CODE_OK, slice_text("OK"));
        answer.message_id = in->recall;
        rocketmq_answer(c, &answer.base);
    }
}

static void on_topic(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct op_topic_info *topic = &reply->topic_list.topics[0];
    struct recalling *r = c->state;

    /* The first is there: the queue that held messages for the first group. */
    for (uint32_t i = 0; i < topic->subscription_count; i++) {
        struct slice queue = topic->subscriptions[i].queue;

        if (!slice_equal(queue, r->queues[0])) {
            if (!call_keep(&c->call, &queue)) {
                return;
            }
            r->queues[r->count++] = queue;
        }
    }
    next_queue(c);
}

static void recall_by_topic(struct rocketmq_call *c);
static void cancel_timers(struct rocketmq_call *c, struct slice cursor);

/* Any other rejection means that there was nothing to take back. */
static bool is_failure(const struct op_error *error)
{
    return status_class(error->status) != STATUS_CLASS_CLIENT ||
           error->status == HF_E_ACCESS_DENIED || error->status == HF_E_AUTH_FAILED;
}

static void on_recalled(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct recalling *r = c->state;
    const struct op_request show = {.op = OP_TOPIC_SHOW, .topic_show.topic = r->topic};

    /* The topic has no such timer. Since release 0.4.0, that means that the recall has come too late,
     * so the first attempt has found nothing either. */
    if (reply == NULL && error->status == HF_E_UNKNOWN_OUTCOME &&
        r->repeats++ < REPEATS_MAX) {
        recall_by_topic(c);
        return;
    }
    if (reply == NULL && is_failure(error)) {
        call_refuse(&c->call, error);
        return;
    }
    r->recalled = r->recalled || (reply != NULL && reply->count.count > 0);
    if (reply != NULL && reply->count.more) {
        recall_by_topic(c);
    } else if (r->recalled) {
        r->next = r->count;
        next_queue(c);
    } else {
        call_send(&c->call, &show, on_topic);
    }
}

static void recall_by_topic(struct rocketmq_call *c)
{
    const Rmq__RecallRequest *in = (const Rmq__RecallRequest *)c->input;
    const struct recalling *r = c->state;
    const struct op_request request = {
        .op = OP_TOPIC_RECALL,
        .topic_recall = {.topic = r->topic, .key = slice_text(in->recall)}};

    call_try(&c->call, &request, on_recalled, c);
}

static void on_timers_cancelled(void *ctx, const struct op_error *error,
                                const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct recalling *r = c->state;

    if (reply == NULL && is_failure(error)) {
        call_refuse(&c->call, error);
        return;
    }
    r->recalled = r->recalled || (reply != NULL && reply->modify.count > 0);
    if (reply != NULL && reply->modify.more) {
        struct slice cursor = reply->modify.cursor;

        if (call_keep(&c->call, &cursor)) {
            cancel_timers(c, cursor);
        }
    } else if (r->recalled) {
        r->next = r->count;
        next_queue(c);
    } else {
        recall_by_topic(c);
    }
}

static void cancel_timers(struct rocketmq_call *c, struct slice cursor)
{
    const Rmq__RecallRequest *in = (const Rmq__RecallRequest *)c->input;
    const struct recalling *r = c->state;
    const struct op_request request = {.op = OP_TOPIC_MODIFY,
                                       .topic_modify = {.topic = r->topic,
                                                        .kind = MODIFY_CANCEL,
                                                        .key = slice_text(in->recall),
                                                        .cursor = cursor}};

    call_try(&c->call, &request, on_timers_cancelled, c);
}

void rocketmq_recall_message(struct rocketmq_call *c)
{
    const Rmq__RecallRequest *in = (const Rmq__RecallRequest *)c->input;
    struct recalling *r;
    struct names names;

    if (in->recall[0] == '\0' || strlen(in->recall) > LIMIT_KEY) {
        rocketmq_refuse(c, CODE_MESSAGE_NOT_FOUND, "the recall handle is not valid");
        return;
    }
    r = call_alloc(&c->call, sizeof *r);
    if (r == NULL || !rocketmq_names_read(c, in->topic, NULL, &names)) {
        return;
    }
    if (names.topic.data == NULL) {
        rocketmq_refuse(c, CODE_ILLEGAL_TOPIC,
                        "a dead-letter topic has no scheduled "
                        "messages");
        return;
    }
    r->queues = arena_get(c->call.arena, (LIMIT_SUBSCRIBERS + 1) * sizeof *r->queues);
    if (r->queues == NULL) {
        call_refuse_memory(&c->call);
        return;
    }
    r->queues[r->count++] = names.held;
    c->state = r;
    r->topic = names.topic;
    cancel_timers(c, (struct slice){0});
}
