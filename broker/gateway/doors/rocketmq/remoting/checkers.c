/* checkers.c: the producer groups of a connection, which are asked about undecided transactions.
 * See producers.h and checks.h in the folder above. */
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/doors/rocketmq/remoting/port.h"
#include "broker/gateway/doors/rocketmq/remoting/record.h"

#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#define PRODUCERS_MAX 256u /* of one connection */

enum { REQUEST_CHECK = 39 };

struct remoting_producer {
    struct remoting_producer *next;
    struct producer *shared;
    char group[REMOTING_NAME_BYTES];
};

static size_t unsent_bytes(const void *ctx)
{
    const struct remoting_connection *connection = ctx;

    return connection->stream != NULL ? net_stream_unsent_bytes(connection->stream)
                                      : SIZE_MAX;
}

static void ask(void *ctx, struct rocketmq_call *c, Rmq__Check *check)
{
    struct remoting_connection *connection = ctx;
    Rmq__Message *m = check->message;
    const char *topic = remoting_topic_text(c->call.arena, m->topic);
    const char *id = arena_print(c->call.arena, "%s@%s", check->transaction, topic);
    struct frame_field fields[] = {remoting_field("transactionId", id),
                                   remoting_field("msgId", m->properties->message_id),
                                   remoting_field("topic", topic),
                                   remoting_field("commitLogOffset", "0"),
                                   remoting_field("tranStateTableOffset", "0")};
    struct op_buffer record = {0};

    for (size_t i = 0; i < m->n_user; i++) { /* the Go client takes the id from here */
        if (strcmp(m->user[i]->key, MESSAGE_TRANSACTION_ID) == 0) {
            m->user[i]->value = rocketmq_text(c, slice_text(id));
        }
    }
    record_write(
        c, m, &(struct record_delivery){.topic = topic, .gateway = &connection->local},
        &record);
    if (!record.failed && !c->call.arena->failed) {
        remoting_write(connection,
                       &(struct frame){.code = REQUEST_CHECK,
                                       .flags = FRAME_ONE_WAY,
                                       .fields = fields,
                                       .field_count = sizeof fields / sizeof fields[0],
                                       .body = slice_of(record.data, record.len)});
    }
    op_buffer_done(&record);
}

/* Without room for it, the producer gets no checks. */
void remoting_note_producer(struct remoting_request *r, const char *group,
                            struct slice topic)
{
    static const struct producer_link link = {unsent_bytes, ask};
    struct remoting_producer *p = r->connection->producers;
    unsigned count = 0;

    for (; p != NULL && strcmp(p->group, group) != 0; p = p->next) {
        count++;
    }
    if (p == NULL) {
        p = count < PRODUCERS_MAX ? calloc(1, sizeof *p) : NULL;
        if (p == NULL) {
            return;
        }
        (void)snprintf(p->group, sizeof p->group, "%s", group);
        p->shared =
            rocketmq_producers_open(&r->c, &link, r->connection, r->token, p->group);
        if (p->shared == NULL) {
            free(p);
            return;
        }
        LL_PREPEND(r->connection->producers, p);
    }
    if (topic.data != NULL) {
        rocketmq_producer_join(p->shared, topic, true);
    }
}

void remoting_forget_producers(struct remoting_connection *connection,
                               const char *group)
{
    for (struct remoting_producer **at = &connection->producers; *at != NULL;) {
        struct remoting_producer *p = *at;

        if (group == NULL || strcmp(p->group, group) == 0) {
            *at = p->next;
            rocketmq_producers_closed(p->shared);
            free(p);
        } else {
            at = &p->next;
        }
    }
}

static void list_topics(struct rocketmq_call *c, struct slice after);

static void on_topics(void *ctx, const struct op_reply *reply)
{
    struct remoting_request *r = ctx;
    const struct op_topic_list_reply *page = &reply->topic_list;

    for (uint32_t i = 0; i < page->count; i++) {
        const struct op_topic_info *topic = &page->topics[i];

        for (const struct remoting_producer *p = r->connection->producers;
             p != NULL && topic->undecided > topic->parked; p = p->next) {
            rocketmq_producer_join(p->shared, topic->name, false);
        }
    }
    if (page->more && page->count > 0 && !r->gone) {
        list_topics(&r->c, page->topics[page->count - 1].name);
    } else {
        remoting_ok(r);
    }
}

static void list_topics(struct rocketmq_call *c, struct slice after)
{
    if (call_keep(&c->call, &after)) {
        call_send(
            &c->call,
            &(struct op_request){.op = OP_TOPIC_LIST,
                                 .topic_list = {.after = after, .limit = LIMIT_LIST}},
            on_topics);
    }
}

/* The heartbeat itself has succeeded, and the next one looks again. */
static void on_rejected(struct remoting_request *r, const Rmq__Status *status)
{
    (void)status;
    remoting_ok(r);
}

void remoting_find_undecided(struct remoting_request *r)
{
    r->rejected = on_rejected;
    r->c.log_topic = NULL;
    if (r->connection->producers == NULL) {
        remoting_ok(r);
    } else {
        list_topics(&r->c, slice_text(""));
    }
}
