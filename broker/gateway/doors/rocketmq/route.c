/* route.c: where a topic is. Every gateway serves every topic, so clients are sent back to
 * where they came from; and one queue is enough, since sharing, order and waiting are done
 * by the cluster. */
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/message.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/topic.h"
#include "proto/host_port.h"
#include "proto/limits.h"

#include <arpa/inet.h>

enum { SCHEME_IPV4 = 1, SCHEME_IPV6 = 2, SCHEME_NAME = 3 };
#define READ_WRITE 4

/* What an answer is made of. */
struct route {
    Rmq__Endpoints endpoints;
    Rmq__Address address, *addresses[1];
    Rmq__Broker broker;
    Rmq__Queue queue, *queues[1];
    int32_t accepts[MESSAGE_TYPE_TRANSACTION]; /* the types from 1 to this one */
    Rmq__Assignment assignment, *assignments[1];
    char host[LIMIT_ADDRESS + 1];
};

/* For clients that do not say where they came to. */
static Rmq__Endpoints *own_endpoints(const struct rocketmq_call *c, struct route *r)
{
    struct in6_addr address;
    uint16_t port = 0;

    (void)host_port_split(c->door->config.listen, 0, r->host, sizeof r->host, &port);
    rmq__endpoints__init(&r->endpoints);
    rmq__address__init(&r->address);
    r->address.host = r->host;
    r->address.port = port;
    r->addresses[0] = &r->address;
    r->endpoints.scheme = inet_pton(AF_INET, r->host, &address) == 1    ? SCHEME_IPV4
                          : inet_pton(AF_INET6, r->host, &address) == 1 ? SCHEME_IPV6
                                                                        : SCHEME_NAME;
    r->endpoints.n_addresses = 1;
    r->endpoints.addresses = r->addresses;
    return &r->endpoints;
}

/* NULL: the call was refused. */
static struct route *make_route(struct rocketmq_call *c, Rmq__Resource *topic,
                                Rmq__Endpoints *endpoints)
{
    struct route *r = call_alloc(&c->call, sizeof *r);

    if (r == NULL) {
        return NULL;
    }
    rmq__broker__init(&r->broker);
    r->broker.name = (char *)(uintptr_t) "holdfast";
    r->broker.endpoints = endpoints != NULL && endpoints->n_addresses > 0
                              ? endpoints
                              : own_endpoints(c, r);
    rmq__queue__init(&r->queue);
    r->queue.topic = topic;
    r->queue.permission = READ_WRITE;
    r->queue.broker = &r->broker;
    for (int32_t i = 0; i < MESSAGE_TYPE_TRANSACTION; i++) {
        r->accepts[i] = i + 1;
    }
    r->queue.n_accepts = MESSAGE_TYPE_TRANSACTION;
    r->queue.accepts = r->accepts;
    r->queues[0] = &r->queue;
    rmq__assignment__init(&r->assignment);
    r->assignment.queue = &r->queue;
    r->assignments[0] = &r->assignment;
    return r;
}

struct looking {
    call_reply_fn found;
    struct names names;
};

static void on_looked(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const struct looking *l = c->state;

    if (l->names.topic.data != NULL) {
        rocketmq_topic_note(c, &l->names,
                            reply != NULL ? &reply->topic_list.topics[0] : NULL);
    }
    if (reply == NULL && l->names.topic.data == NULL) {
        rocketmq_refuse(c, CODE_TOPIC_NOT_FOUND, "the group has no dead-letter queue");
    } else if (reply != NULL || rocketmq_topic_may_create(c, &l->names)) {
        l->found(c, reply);
    }
}

static void look(struct rocketmq_call *c)
{
    const struct names *names = &((const struct looking *)c->state)->names;
    struct op_request request = {.op = OP_TOPIC_SHOW, .topic_show.topic = names->topic};

    if (names->topic.data == NULL) {
        request.op = OP_QUEUE_SHOW;
        request.queue_show.queue = names->queue;
    }
    call_expect(&c->call, &request,
                names->topic.data != NULL ? HF_E_NOT_FOUND : HF_E_QUEUE_NOT_FOUND,
                on_looked);
}

void rocketmq_find_topic(struct rocketmq_call *c, const Rmq__Resource *topic,
                         call_reply_fn found)
{
    struct looking *l = call_alloc(&c->call, sizeof *l);

    if (l != NULL && rocketmq_names_read(c, topic, NULL, &l->names)) {
        l->found = found;
        c->state = l;
        look(c);
    }
}

static void answer_route(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const Rmq__RouteRequest *in = (const Rmq__RouteRequest *)c->input;
    struct route *r = make_route(c, in->topic, in->endpoints);
    Rmq__RouteAnswer answer = RMQ__ROUTE_ANSWER__INIT;

    (void)reply;
    if (r != NULL) {
        answer.status = rocketmq_status(c, CODE_OK, slice_text("OK"));
        answer.n_queues = 1;
        answer.queues = r->queues;
        rocketmq_answer(c, &answer.base);
    }
}

void rocketmq_query_route(struct rocketmq_call *c)
{
    rocketmq_find_topic(c, ((const Rmq__RouteRequest *)c->input)->topic, answer_route);
}

static void answer_assignment(void *ctx, const struct op_reply *reply)
{
    struct rocketmq_call *c = ctx;
    const Rmq__AssignmentRequest *in = (const Rmq__AssignmentRequest *)c->input;
    struct route *r = make_route(c, in->topic, in->endpoints);
    Rmq__AssignmentAnswer answer = RMQ__ASSIGNMENT_ANSWER__INIT;

    (void)reply;
    if (r != NULL) {
        answer.status = rocketmq_status(c, CODE_OK, slice_text("OK"));
        answer.n_assignments = 1;
        answer.assignments = r->assignments;
        rocketmq_answer(c, &answer.base);
    }
}

void rocketmq_query_assignment(struct rocketmq_call *c)
{
    rocketmq_find_topic(c, ((const Rmq__AssignmentRequest *)c->input)->topic,
                        answer_assignment);
}
