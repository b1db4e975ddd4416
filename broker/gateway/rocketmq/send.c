/* send.c: SendMessage: one message, or several of one topic. */
#include "broker/gateway/rocketmq/group.h"
#include "broker/gateway/rocketmq/message.h"
#include "broker/gateway/rocketmq/operations.h"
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
    Rmq__Sent *sent = arena_get(c->asker.arena, sizeof *sent);
    const Rmq__Properties *p = m->properties;

    if (sent == NULL) {
        return NULL;
    }
    rmq__sent__init(sent);
    sent->status = rocketmq_status_of(c, &r->error);
    sent->message_id = p != NULL && p->message_id[0] != '\0'
                           ? p->message_id
                           : message_id_text(c, r->topic_message_id);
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
        group_hold(c, &s->names, publish);
        return;
    }
    out.entries = rocketmq_memory(c, in->n_messages * sizeof *out.entries);
    if (out.entries == NULL) {
        return;
    }
    out.status = rocketmq_status_of(c, &first->error);
    for (size_t i = 0; i < in->n_messages; i++) {
        const struct op_publish_result *r = &results[i];

        out.entries[i] = show(c, in->messages[i], r);
        if (out.entries[i] == NULL) {
            rocketmq_refuse(c, CODE_TOO_MANY_REQUESTS,
                            "the gateway is short of memory");
            return;
        }
        if (r->error.status != first->error.status) {
            out.status = rocketmq_status(c, CODE_MULTIPLE_RESULTS, slice_text(""));
        }
    }
    out.n_entries = in->n_messages;
    c->code = code_of(&first->error);
    rocketmq_answer(c, &out.base);
}

static void on_published(struct rocketmq_call *c, const struct op_reply *reply)
{
    answer(c, reply->publish.results);
}

static void publish(struct rocketmq_call *c)
{
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;
    const struct sending *s = c->state;
    const struct op_request request = {.op = OP_PUBLISH,
                                       .publish = {.topic = s->names.topic,
                                                   .entries = s->entries,
                                                   .count = (uint32_t)in->n_messages}};

    rocketmq_forward(c, &request, on_published);
}

/* ---- together ----
 *
 * Sends of one message that come in the same turn, to one topic and by one login, go to the
 * cluster as one: that takes a fraction of the work. Each has an end of its own. */

#define TOGETHER_MAX   128u
#define TOGETHER_BYTES (256u << 10)

struct together {
    struct rocketmq_call *calls[TOGETHER_MAX]; /* it is in the memory of the first */
    uint32_t count;
    size_t bytes;
};

static struct together *gathering;

static const struct sending *sending_of(const struct together *t, uint32_t i)
{
    return t->calls[i]->state;
}

static void count_visit(const struct rocketmq_call *c, struct slice topic)
{
    const struct op_request own = {.op = OP_PUBLISH,
                                   .publish = {.topic = topic, .count = 1}};

    if (c->visitor.all != NULL && !*c->asker.gone) {
        visitor_note(&c->visitor, visitor_user(c->cluster), &own, NULL);
    }
}

static void on_together(void *ctx, const struct op_error *error,
                        const struct op_reply *reply)
{
    const struct together t = *(struct together *)ctx; /* it goes with the first call */
    /* One of them may be at fault: then each is tried by itself. */
    bool apart = reply == NULL && t.count > 1 &&
                 status_class(error->status) == STATUS_CLASS_CLIENT;

    for (uint32_t i = 0; i < t.count; i++) {
        if (reply != NULL) {
            count_visit(t.calls[i], sending_of(&t, i)->names.topic);
            answer(t.calls[i], &reply->publish.results[i]);
        } else if (apart) {
            publish(t.calls[i]);
        } else {
            rocketmq_refuse_error(t.calls[i], error);
        }
    }
}

void rocketmq_send_gathered(void)
{
    struct together *t = gathering;
    const struct op_error no_memory = {.status = HF_E_MEMORY_LOW};
    struct op_request request = {.op = OP_PUBLISH};
    struct op_send_entry *entries;
    struct asker asker;

    if (t == NULL) {
        return;
    }
    gathering = NULL;
    entries = arena_get(t->calls[0]->asker.arena, t->count * sizeof *entries);
    if (entries == NULL) {
        on_together(t, &no_memory, NULL);
        return;
    }
    for (uint32_t i = 0; i < t->count; i++) {
        entries[i] = sending_of(t, i)->entries[0];
    }
    request.publish = (struct op_publish){
        .topic = sending_of(t, 0)->names.topic, .entries = entries, .count = t->count};
    asker = t->calls[0]->asker;
    asker.visitor = NULL; /* each call is counted for its own */
    forward_for(&asker, t->calls[0]->cluster, &request, on_together, t);
}

static void gather(struct rocketmq_call *c)
{
    const struct sending *s = c->state;
    size_t bytes = (size_t)s->entries[0].body.len + s->entries[0].attributes.len;

    if (gathering != NULL &&
        (gathering->count == TOGETHER_MAX ||
         gathering->bytes + bytes > TOGETHER_BYTES ||
         gathering->calls[0]->cluster != c->cluster ||
         !slice_equal(sending_of(gathering, 0)->names.topic, s->names.topic))) {
        rocketmq_send_gathered();
    }
    if (gathering == NULL) {
        gathering = rocketmq_memory(c, sizeof *gathering);
    }
    if (gathering != NULL) {
        gathering->calls[gathering->count++] = c;
        gathering->bytes += bytes;
    }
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
        rocketmq_refuse(c, CODE_BAD_REQUEST, "a send has 1 to %u messages",
                        LIMIT_BATCH);
        return;
    }
    s = rocketmq_memory(c, sizeof *s);
    if (s == NULL || !names_read(c, in->messages[0]->topic, NULL, &s->names)) {
        return;
    }
    if (s->names.topic.data == NULL) {
        rocketmq_refuse(c, CODE_ILLEGAL_TOPIC, "nobody sends to the dead letters");
        return;
    }
    s->entries = rocketmq_memory(c, in->n_messages * sizeof *s->entries);
    if (s->entries == NULL) {
        return;
    }
    c->state = s;
    for (size_t i = 0; i < in->n_messages; i++) {
        struct message_refusal refusal;

        if (!same_topic(in->messages[0], in->messages[i])) {
            rocketmq_refuse(c, CODE_ILLEGAL_TOPIC, "a send is of one topic");
            return;
        }
        if (!message_read(c, in->messages[i], &s->entries[i], &refusal)) {
            rocketmq_refuse(c, refusal.code, "%s", refusal.why);
            return;
        }
    }
    if (in->n_messages == 1) {
        gather(c);
    } else {
        rocketmq_send_gathered(); /* they came before */
        publish(c);
    }
}
