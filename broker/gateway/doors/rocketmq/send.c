/* send.c: SendMessage: one message, or several of one topic.
 *
 * A message with a delivery time in the future is published as a timer, which the topic routes
 * when it is due. */
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "broker/gateway/net/warm.h"
#include "proto/client/embed.h"
#include "proto/clock.h"
#include "proto/limits.h"

#include <stdio.h>

#define SHORT_RUN (LIMIT_COPIES / LIMIT_SUBSCRIBERS)

struct sending {
    struct names names;
    struct op_send_entry *entries;
    Rmq__Sent **sent; /* the result of each entry */
    uint32_t count;
    uint32_t done;   /* entries that have a result */
    uint32_t run;    /* entries of the request in progress, from `done` on */
    bool short_runs; /* the topic has too many subscribers for long ones */
};

static void publish(struct rocketmq_call *c);

/* ---- timers ---- */

/* Only a timer has a dedup id, and each timer has one. */
static bool is_timer(const struct op_send_entry *e)
{
    return e->dedup_id.data != NULL;
}

/* Beyond the longest delay of a timer, `max_delay` of each queue decides. */
static bool should_be_timer(const struct op_send_entry *e)
{
    int64_t delay_ms = e->deliver_at.set ? e->deliver_at.value - clock_wall_ms() : 0;

    return delay_ms > 0 && delay_ms < LIMIT_DELAY_HARD_MS;
}

static struct op_request request_of(const struct rocketmq_call *c,
                                    struct op_send_entry *entries, uint32_t count)
{
    const struct sending *s = c->state;

    return (struct op_request){.op = OP_PUBLISH,
                               .publish = {.topic = s->names.topic,
                                           .history = true,
                                           .entries = entries,
                                           .count = count,
                                           .route_when_due = is_timer(entries)}};
}

/* ---- one call ---- */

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

static void answer(struct rocketmq_call *c)
{
    const struct sending *s = c->state;
    Rmq__SendAnswer out = RMQ__SEND_ANSWER__INIT;

    out.status = s->sent[0]->status;
    c->code = (enum code)out.status->code;
    for (uint32_t i = 1; i < s->count; i++) {
        if (s->sent[i]->status->code != s->sent[0]->status->code) {
            out.status = rocketmq_status(c, CODE_MULTIPLE_RESULTS, slice_text(""));
        }
    }
    if (c->code == CODE_OK) {
        rocketmq_producers_sent(c, s->names.topic, false);
    }
    out.entries = s->sent;
    out.n_entries = s->count;
    rocketmq_answer(c, &out.base);
}

/* Record the result of the next entry. False: the call was refused. */
static bool note(struct rocketmq_call *c, const struct op_publish_result *result)
{
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;
    struct sending *s = c->state;

    s->sent[s->done] = show(c, in->messages[s->done], result);
    if (s->sent[s->done++] == NULL) {
        call_refuse_memory(&c->call);
        return false;
    }
    return true;
}

/* Record the results of the request in progress, and go on. */
static void take_results(struct rocketmq_call *c,
                         const struct op_publish_result *results)
{
    const struct sending *s = c->state;

    for (uint32_t i = 0; i < s->run; i++) {
        if (!note(c, &results[i])) {
            return;
        }
    }
    if (s->done < s->count) {
        publish(c);
    } else {
        answer(c);
    }
}

static void on_published(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    struct sending *s = c->state;

    if (reply != NULL) {
        take_results(c, reply->publish.results);
    } else if (error->status == HF_E_TOO_LARGE && s->run > SHORT_RUN) {
        s->short_runs = true;
        publish(c);
    } else if (s->done == 0) {
        call_refuse(&c->call, error);
    } else {
        while (s->done < s->count) {
            if (!note(c, &(struct op_publish_result){.error = *error})) {
                return;
            }
        }
        answer(c);
    }
}

static size_t bytes_of(const struct op_send_entry *e)
{
    return (size_t)e->body.len + e->attributes.len;
}

/* A request has only timers or none, so a mixed send takes several. So does a large one. */
static void publish(struct rocketmq_call *c)
{
    struct sending *s = c->state;
    struct op_send_entry *next = &s->entries[s->done];
    size_t bytes = bytes_of(next);
    struct op_request request;

    s->run = 1;
    while (s->done + s->run < s->count && is_timer(&next[s->run]) == is_timer(next) &&
           s->run < (s->short_runs ? SHORT_RUN : LIMIT_BATCH) &&
           bytes + bytes_of(&next[s->run]) <= LIMIT_BATCH_BYTES) {
        bytes += bytes_of(&next[s->run++]);
    }
    request = request_of(c, next, s->run);
    call_try(&c->call, &request, on_published, c);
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

static struct slice topic_of(const struct rocketmq_call *c)
{
    return ((const struct sending *)c->state)->names.topic;
}

static struct op_send_entry *entry_of(const struct rocketmq_call *c)
{
    return ((const struct sending *)c->state)->entries;
}

static void count_visit(const struct rocketmq_call *c)
{
    const struct op_request own = {.op = OP_PUBLISH,
                                   .publish = {.topic = topic_of(c), .count = 1}};

    if (c->visitor.all != NULL && !*c->call.gone) {
        visitor_note(&c->visitor, client_user(c->call.cluster), &own, NULL);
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
        if (i + 2 < count && calls[i + 1]->grpc != NULL) {
            warm(calls[i + 2], GRPC_USUAL_BYTES); /* its arena begins with it */
            grpc_warm(calls[i + 1]->grpc);
        }
        if (reply != NULL) {
            count_visit(calls[i]);
            take_results(calls[i], &reply->publish.results[i]);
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
    struct together *t = ctx;

    t->calls[0]->call.visitor = &t->calls[0]->visitor;
    end_together(t->calls, t->count, error, reply);
}

void rocketmq_send_gathered(struct rocketmq *door)
{
    struct gathered_sends *g = &door->gathered;
    const struct op_error no_memory = {.status = HF_E_MEMORY_LOW};
    struct rocketmq_call *first = g->calls[0];
    uint32_t count = g->count;
    struct op_request request;
    struct op_send_entry *entries;
    struct together *t;

    if (count == 0) {
        return;
    }
    g->count = 0;
    g->bytes = 0;
    t = arena_get(first->call.arena, sizeof *t + count * sizeof t->calls[0]);
    entries = arena_get(first->call.arena, count * sizeof *entries);
    if (t == NULL || entries == NULL) {
        end_together(g->calls, count, &no_memory, NULL);
        return;
    }
    t->count = count;
    for (uint32_t i = 0; i < count; i++) {
        t->calls[i] = g->calls[i];
        entries[i] = *entry_of(t->calls[i]);
    }
    request = request_of(first, entries, count);
    first->call.visitor = NULL; /* end_together counts each send for its own client */
    call_try(&first->call, &request, on_together, t);
}

static void gather(struct rocketmq_call *c)
{
    struct gathered_sends *g = &c->door->gathered;
    size_t bytes = bytes_of(entry_of(c));

    if (g->count > 0 && (g->count == LIMIT_BATCH || g->bytes + bytes > TOGETHER_BYTES ||
                         g->calls[0]->call.cluster != c->call.cluster ||
                         is_timer(entry_of(g->calls[0])) != is_timer(entry_of(c)) ||
                         !slice_equal(topic_of(g->calls[0]), topic_of(c)))) {
        rocketmq_send_gathered(c->door);
    }
    g->calls[g->count++] = c;
    g->bytes += bytes;
}

static bool same_topic(const Rmq__Message *a, const Rmq__Message *b)
{
    return a->topic != NULL && b->topic != NULL &&
           strcmp(a->topic->name, b->topic->name) == 0 &&
           strcmp(a->topic->space, b->topic->space) == 0;
}

static bool is_transactional(const Rmq__Message *m)
{
    return m->properties != NULL && m->properties->type == MESSAGE_TYPE_TRANSACTION;
}

static void choose_timers(struct rocketmq_call *c, struct sending *s)
{
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;

    for (uint32_t i = 0; i < s->count; i++) {
        if (should_be_timer(&s->entries[i])) {
            s->entries[i].dedup_id = rocketmq_message_dedup_id(c, in->messages[i]);
        }
    }
}

static void begin(struct rocketmq_call *c, struct sending *s)
{
    choose_timers(c, s);
    if (c->call.arena->failed) { /* it must not spoil the sends that go with it */
        call_refuse_memory(&c->call);
    } else if (!rocketmq_topic_is_known(c, &s->names)) {
        rocketmq_topic_ensure(c, &s->names, publish);
    } else if (s->count == 1) {
        s->run = 1;
        gather(c);
    } else {
        rocketmq_send_gathered(c->door); /* they came before */
        publish(c);
    }
}

void rocketmq_send_message(struct rocketmq_call *c)
{
    const Rmq__SendRequest *in = (const Rmq__SendRequest *)c->input;
    struct sending *s;

    if (in->n_messages == 0 || (in->n_messages > LIMIT_BATCH && c->grpc != NULL)) {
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
    s->count = (uint32_t)in->n_messages;
    s->entries = arena_get(c->call.arena, s->count * sizeof *s->entries);
    s->sent = arena_get(c->call.arena, s->count * sizeof *s->sent);
    if (s->entries == NULL || s->sent == NULL) {
        call_refuse_memory(&c->call);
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
        if (is_transactional(in->messages[i]) && in->n_messages > 1) {
            rocketmq_refuse(c, CODE_BAD_REQUEST,
                            "a transactional message must be sent alone");
            return;
        }
        if (!rocketmq_message_read(c, in->messages[i], &s->entries[i], &refusal)) {
            rocketmq_refuse(c, refusal.code, "%s", refusal.why);
            return;
        }
    }
    if (is_transactional(in->messages[0])) {
        rocketmq_prepare(c, &s->names, s->entries);
    } else {
        begin(c, s);
    }
}
