/* send.c: SendMessage: one message, or several of one topic. */
#include "broker/gateway/doors/rocketmq/hold.h"
#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/net/warm.h"
#include "proto/limits.h"

#include <stdio.h>

struct sending {
    struct names names;
    struct op_send_entry *entries;
    bool again; /* no queue had taken them */
};

static void publish(struct rocketmq_call *c);

/* Each answer has the id that the client gave. */
static Rmq__Sent *show(struct rocketmq_call *c, const Rmq__Message *m,
                       const struct op_publish_result *r)
{
    Rmq__Sent *sent = arena_get(c->call.arena, sizeof *sent);
    const Rmq__Properties *p = m->properties;

    if (sent == NULL) {
        return NULL;
    }
    rmq__sent__init(sent);
    sent->status = rocketmq_status_of(c, &r->error);
    sent->message_id = p != NULL && p->message_id[0] != '\0'
                           ? p->message_id
                           : rocketmq_message_id_text(c, r->topic_message_id);
    sent->transaction = sent->message_id;
    sent->offset = (int64_t)(r->topic_message_id.low & INT64_MAX);
    if (p != NULL && p->deliver_at != NULL) {
        sent->recall = sent->message_id;
    }
    return sent;
}

/* What became of the messages of this call. */
static void answer(struct rocketmq_call *c, const struct op_publish_result *results)
{
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;
    struct sending *s = c->state;
    Rmq__SendAnswer out = RMQ__SEND_ANSWER__INIT;
    const struct op_publish_result *first = &results[0];

    if (first->error.status == HF_OK && first->queues == 0 && !s->again) {
        s->again = true;
        rocketmq_hold(c, &s->names, publish);
        return;
    }
    out.entries = call_alloc(&c->call, in->n_messages * sizeof *out.entries);
    if (out.entries == NULL) {
        return;
    }
    out.status = rocketmq_status_of(c, &first->error);
    for (size_t i = 0; i < in->n_messages; i++) {
        const struct op_publish_result *r = &results[i];

        out.entries[i] = show(c, in->messages[i], r);
        if (out.entries[i] == NULL) {
            call_refuse_memory(&c->call);
            return;
        }
        if (r->error.status != first->error.status) {
            out.status = rocketmq_status(c, CODE_MULTIPLE_RESULTS, slice_text(""));
        }
    }
    out.n_entries = in->n_messages;
    c->code = rocketmq_code_of(&first->error);
    rocketmq_answer(c, &out.base);
}

static void on_published(void *ctx, const struct op_reply *reply)
{
    answer(ctx, reply->publish.results);
}

static void publish(struct rocketmq_call *c)
{
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;
    const struct sending *s = c->state;
    const struct op_request request = {.op = OP_PUBLISH,
                                       .publish = {.topic = s->names.topic,
                                                   .entries = s->entries,
                                                   .count = (uint32_t)in->n_messages}};

    call_send(&c->call, &request, on_published);
}

/* ---- together ----
 *
 * Sends of one message that come in the same turn, to one topic and by one login, go to the
 * cluster as one: that takes a fraction of the work. Each has an end of its own. */

#define TOGETHER_BYTES (256u << 10)

/* It is in the memory of its first call. */
struct together {
    uint32_t count;
    struct rocketmq_call *calls[];
};

static struct {
    struct rocketmq_call *calls[LIMIT_BATCH];
    uint32_t count;
    size_t bytes;
} gathering;

static struct slice topic_of(const struct rocketmq_call *c)
{
    return ((const struct sending *)c->state)->names.topic;
}

static const struct op_send_entry *entry_of(const struct rocketmq_call *c)
{
    return ((const struct sending *)c->state)->entries;
}

static void count_visit(const struct rocketmq_call *c)
{
    const struct op_request own = {.op = OP_PUBLISH,
                                   .publish = {.topic = topic_of(c), .count = 1}};

    if (c->visitor.all != NULL && !c->grpc->gone) {
        visitor_note(&c->visitor, visitor_user(c->call.cluster), &own, NULL);
    }
}

static void end_together(struct rocketmq_call *const *of, uint32_t count,
                         const struct op_error *error, const struct op_reply *reply)
{
    struct rocketmq_call *calls[LIMIT_BATCH];
    /* One of them may be at fault: then each is tried by itself. */
    bool apart = reply == NULL && count > 1 &&
                 status_class(error->status) == STATUS_CLASS_CLIENT;

    memcpy(calls, of, count * sizeof calls[0]); /* `of` goes with the first answer */
    for (uint32_t i = 0; i < count; i++) {
        if (i + 2 < count) {
            warm(calls[i + 2], GRPC_USUAL_BYTES); /* its arena begins with it */
            grpc_warm(calls[i + 1]->grpc);
        }
        if (reply != NULL) {
            count_visit(calls[i]);
            answer(calls[i], &reply->publish.results[i]);
        } else if (apart) {
            publish(calls[i]);
        } else {
            call_refuse(&calls[i]->call, error);
        }
    }
}

static void on_together(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    const struct together *t = ctx;

    t->calls[0]->call.visitor = &t->calls[0]->visitor;
    end_together(t->calls, t->count, error, reply);
}

void rocketmq_send_gathered(void)
{
    const struct op_error no_memory = {.status = HF_E_MEMORY_LOW};
    struct rocketmq_call *first = gathering.calls[0];
    uint32_t count = gathering.count;
    struct op_request request;
    struct op_send_entry *entries;
    struct together *t;

    if (count == 0) {
        return;
    }
    gathering.count = 0;
    gathering.bytes = 0;
    t = arena_get(first->call.arena, sizeof *t + count * sizeof t->calls[0]);
    entries = arena_get(first->call.arena, count * sizeof *entries);
    if (t == NULL || entries == NULL) {
        end_together(gathering.calls, count, &no_memory, NULL);
        return;
    }
    t->count = count;
    for (uint32_t i = 0; i < count; i++) {
        t->calls[i] = gathering.calls[i];
        entries[i] = *entry_of(t->calls[i]);
    }
    request = (struct op_request){
        .op = OP_PUBLISH,
        .publish = {.topic = topic_of(first), .entries = entries, .count = count}};
    first->call.visitor = NULL; /* end_together counts each send for its own client */
    call_try(&first->call, &request, on_together, t);
}

static void gather(struct rocketmq_call *c)
{
    size_t bytes = (size_t)entry_of(c)->body.len + entry_of(c)->attributes.len;

    if (gathering.count > 0 &&
        (gathering.count == LIMIT_BATCH || gathering.bytes + bytes > TOGETHER_BYTES ||
         gathering.calls[0]->call.cluster != c->call.cluster ||
         !slice_equal(topic_of(gathering.calls[0]), topic_of(c)))) {
        rocketmq_send_gathered();
    }
    gathering.calls[gathering.count++] = c;
    gathering.bytes += bytes;
}

static bool same_topic(const Rmq__Message *a, const Rmq__Message *b)
{
    return a->topic != NULL && b->topic != NULL &&
           strcmp(a->topic->name, b->topic->name) == 0 &&
           strcmp(a->topic->space, b->topic->space) == 0;
}

void rocketmq_send_message(struct rocketmq_call *c)
{
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;
    struct sending *s;

    if (in->n_messages == 0 || in->n_messages > LIMIT_BATCH) {
        rocketmq_refuse(c, CODE_BAD_REQUEST, "a send must have 1 to %u messages",
                        LIMIT_BATCH);
        return;
    }
    s = call_alloc(&c->call, sizeof *s);
    if (s == NULL || !rocketmq_names_read(c, in->messages[0]->topic, NULL, &s->names)) {
        return;
    }
    if (s->names.topic.data == NULL) {
        rocketmq_refuse(c, CODE_ILLEGAL_TOPIC,
                        "messages cannot be sent to a "
                        "dead-letter topic");
        return;
    }
    s->entries = call_alloc(&c->call, in->n_messages * sizeof *s->entries);
    if (s->entries == NULL) {
        return;
    }
    c->state = s;
    for (size_t i = 0; i < in->n_messages; i++) {
        struct message_refusal refusal;

        if (!same_topic(in->messages[0], in->messages[i])) {
            rocketmq_refuse(c, CODE_ILLEGAL_TOPIC,
                            "all messages of a send must have "
                            "the same topic");
            return;
        }
        if (!rocketmq_message_read(c, in->messages[i], &s->entries[i], &refusal)) {
            rocketmq_refuse(c, refusal.code, "%s", refusal.why);
            return;
        }
    }
    if (!rocketmq_hold_is_settled(&s->names)) {
        rocketmq_hold(c, &s->names, publish);
    } else if (in->n_messages == 1) {
        gather(c);
    } else {
        rocketmq_send_gathered(); /* they came before */
        publish(c);
    }
}
