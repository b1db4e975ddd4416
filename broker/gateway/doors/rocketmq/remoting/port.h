/* port.h: the state of the remoting port, its connections and their requests. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_PORT_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_PORT_H

#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/remoting/frame.h"
#include "broker/gateway/doors/rocketmq/remoting/remoting.h"
#include "broker/gateway/net/deferred.h"
#include "broker/gateway/net/stream.h"
#include "proto/access_key.h"

#include <jansson.h>

#define REMOTING_RETRY_TOPIC "%RETRY%"
#define REMOTING_NAME_BYTES  256u
#define REMOTING_NO_SEEK                                                               \
    "seeking is supported only among a pull consumer's uncommitted messages: use "     \
    "'holdfast group reset' to consume messages again"

/* Of responses. */
enum remoting_code {
    REMOTING_OK = 0,
    REMOTING_ERROR = 1,
    REMOTING_BUSY = 2,
    REMOTING_UNSUPPORTED = 3,
    REMOTING_ILLEGAL_MESSAGE = 13,
    REMOTING_UNAVAILABLE = 14,
    REMOTING_NO_PERMISSION = 16,
    REMOTING_NO_TOPIC = 17,
    REMOTING_NO_MESSAGE = 19,
    REMOTING_OFFSET_MOVED =
        21, /* the client drops the queue, and commits the offset in it */
    REMOTING_NO_OFFSET = 22, /* It also answers a query that has found nothing. */
    REMOTING_ILLEGAL_FILTER = 23,
    REMOTING_NO_GROUP = 26
};

struct remoting {
    struct remoting_config config;
    struct remoting_connection *connections;
    struct remoting_connection
        *due; /* have input to go on with, or may have to close */
    struct remoting_request *paused;      /* pulls that end empty in a moment */
    int64_t paused_until_ms;              /* none of them ends sooner */
    struct remoting_request *large_sends; /* produce.c: they wait for their turn */
    size_t large_bytes;                   /* the memory of those that have begun */
    uint32_t broken;        /* connections that are kept for their lanes */
    int64_t broken_tick_ms; /* when these are next looked at */
};

/* What a heartbeat says about one topic of one group. */
struct remoting_subscription {
    const char *group, *topic; /* as the client writes them */
    Rmq__Filter filter;
    bool pulls; /* it is a pull consumer */
    bool broadcasts;
    bool from_first;   /* as in struct names */
    int64_t since_ms;  /* as in struct names */
    uint64_t instance; /* names the queue of a consumer that broadcasts */
};

struct remoting_connection {
    struct remoting *server;
    struct remoting_connection *prev, *next;
    struct remoting_connection *due_prev,
        *due_next; /* due_prev is NULL unless it is due */
    struct net_stream
        *stream; /* NULL: the client has left; its input is still carried out */
    struct net_address local;
    struct visitor visitor;
    char name[VISITOR_ADDRESS]; /* HOST:PORT of the client */
    int64_t active_ms;
    int64_t close_at_ms; /* while the gateway stops: lanes await commits until then */

    int64_t broken_ms;  /* since when it is kept only for its lanes; 0: it is not */
    int64_t resumed_ms; /* when it took over the lanes of another */
    int64_t
        rebalance_at_ms; /* when its client should take dropped queues again; 0: never */
    int64_t first_question_ms; /* progress.c; 0: it was never asked */
    bool reports;              /* it has answered */

    struct op_buffer input;
    uint32_t skip_bytes; /* the rest of a frame whose body is skipped */
    struct remoting_request *requests;
    uint32_t working;                 /* requests other than waiting pulls */
    size_t working_bytes;             /* their memory */
    struct remoting_request *barrier; /* later requests wait for this one */

    /* clients.c: the latest heartbeat. */
    struct arena heartbeat;
    const char *client_id;
    struct remoting_subscription *subscriptions;
    uint32_t subscription_count;

    struct lane *lanes; /* lane.c */
    uint32_t lane_count;
    struct remoting_producer *producers; /* produce.c */
    bool last_send_succeeded; /* so its next body may be decompressed at once */
};

struct remoting_request {
    struct rocketmq_call c;                 /* first */
    struct remoting_connection *connection; /* outlives its requests */
    struct remoting_request *prev, *next;
    struct arena arena;
    struct deferred release;
    struct frame frame;
    char token[ACCESS_KEY_SECRET_BYTES];
    bool gone; /* the client has left, or a later pull has replaced this one */
    struct gone_hook on_gone;
    bool counted; /* in `working` */
    size_t counted_bytes;
    size_t large_bytes; /* its share of the port's */
    bool decompressed;  /* frame.body */
    /* Gets the response of an operation of the gRPC side, unless that is a rejection. */
    void (*succeeded)(struct remoting_request *r, const ProtobufCMessage *answer);
    /* If set, gets rejections too, which then do not end the request. */
    void (*rejected)(struct remoting_request *r, const Rmq__Status *status);
    void *state; /* of the operation; c.state belongs to the gRPC side */

    Rmq__Resource topic, group;
    struct names names;

    /* Of a pull. */
    struct lane *lane; /* NULL: the lane no longer waits for it */
    int64_t paused_until_ms;
    struct remoting_request *paused_prev, *paused_next; /* also of `large_sends` */
};

static inline int64_t remoting_clamp(int64_t value, int64_t low, int64_t high)
{
    return value < low ? low : value > high ? high : value;
}

/* ---- connection.c ---- */

/* Send a frame, unless the client has left. */
void remoting_write(struct remoting_connection *connection, const struct frame *f);
/* End a request that has had its response. It is freed later in this turn. */
void remoting_end(struct remoting_request *r);
/* Count the request's memory as it is now towards the limits of its connection and the gateway. */
void remoting_count_memory(struct remoting_request *r);
/* While it is set, the connection begins no later request. */
void remoting_set_barrier(struct remoting_request *r, bool set);
/* Mark the request as gone, and withdraw its wait for messages. */
void remoting_abandon(struct remoting_request *r);

/* ---- request.c ---- */

/* Whether a request's body was read, or why it is skipped. */
enum remoting_body {
    REMOTING_BODY_READ,
    REMOTING_BODY_TOO_LARGE,
    REMOTING_BODY_NO_ROOM
};

void remoting_dispatch(struct remoting_request *r, enum remoting_body body);
/* These respond and end the request. `response` needs no `opaque` or `flags`. */
void remoting_respond(struct remoting_request *r, struct frame *response);
void remoting_ok(struct remoting_request *r);
/* Takes `body`, which may be NULL for lack of memory. */
void remoting_respond_json(struct remoting_request *r, json_t *body);
/* A field of a response; the second is in the arena. */
struct frame_field remoting_field(const char *name, const char *value);
struct frame_field remoting_number(struct remoting_request *r, const char *name,
                                   int64_t value);

/* Set r->topic, r->group and r->names. `group` may be NULL. False: the request was rejected. */
bool remoting_read_names(struct remoting_request *r, const char *topic,
                         const char *group);
/* The same for the topic in a message's property RETRY_TOPIC. Clients remove its namespace before they
 * deliver a message, so it gets that of the group. */
bool remoting_read_retry_names(struct remoting_request *r, const char *topic,
                               const char *group);
/* A topic's name as clients write it, in the arena. */
const char *remoting_topic_text(struct arena *arena, const Rmq__Resource *topic);
bool remoting_is_retry_topic(const char *topic);
/* For %RETRY%GROUP, the name of that group's dead letters, in the arena. Any other topic stays. */
const char *remoting_retries_as_dead_letters(struct remoting_request *r,
                                             const char *topic);

/* ---- topics.c ---- */

void remoting_route(struct remoting_request *r);
void remoting_create_topic(struct remoting_request *r);
void remoting_topic_statistics(struct remoting_request *r);
void remoting_topic_configuration(struct remoting_request *r);
void remoting_list_topics(struct remoting_request *r);
void remoting_cluster(struct remoting_request *r);
void remoting_broker_statistics(struct remoting_request *r);
void remoting_put_setting(struct remoting_request *r);
/* Replace *out by the advertised address of this broker, if that is an IP address. */
void remoting_broker_address(struct remoting_request *r, const char *broker,
                             struct net_address *out);
/* The address in the offset ids of this broker: the advertised one, or else the connection's. */
struct net_address remoting_own_address(struct remoting_request *r, const char *broker);

/* ---- produce.c ---- */

void remoting_send(struct remoting_request *r);
/* Whether it is the send with which a consumer gives a message up after its last retry. */
bool remoting_is_last_send(const struct remoting_request *r);
/* Log the rejection of such a send, which the client hides. */
void remoting_last_send_rejected(struct remoting_request *r, const Rmq__Status *status);
void remoting_end_transaction(struct remoting_request *r);
/* Is it the turn of one of `large_sends`? */
bool remoting_may_admit(const struct remoting *server);
/* Begin those whose turn it is. A handler must not call this. */
void remoting_admit(struct remoting *server);

/* ---- lookup.c ---- */

void remoting_query_message(struct remoting_request *r);
void remoting_view_message(struct remoting_request *r);

/* ---- checkers.c ---- */

/* The client has a producer of this group. With a topic: it has sent a transaction there. */
void remoting_note_producer(struct remoting_request *r, const char *group,
                            struct slice topic);
/* Let the connection's producers join the topics that have undecided messages, and respond. */
void remoting_find_undecided(struct remoting_request *r);
/* NULL stands for every group. */
void remoting_forget_producers(struct remoting_connection *connection,
                               const char *group);

/* ---- clients.c ---- */

void remoting_heartbeat(struct remoting_request *r);
void remoting_unregister(struct remoting_request *r);
void remoting_list_consumers(struct remoting_request *r);
void remoting_check_filter(struct remoting_request *r);
void remoting_lock(struct remoting_request *r);
void remoting_unlock(struct remoting_request *r);
void remoting_update_group(struct remoting_request *r);
void remoting_broadcast_offset(struct remoting_request *r);
/* From the latest heartbeat; valid until the next one. With a NULL `topic`, any of the group.
 * NULL: there is none. */
const struct remoting_subscription *
remoting_subscription(const struct remoting_connection *c, const char *group,
                      const char *topic);
void remoting_reject_unsubscribed(struct remoting_request *r);
/* Like remoting_read_names, for a consumer. `s` may be NULL. */
bool remoting_read_consumer(struct remoting_request *r,
                            const struct remoting_subscription *s, const char *topic,
                            const char *group);
/* Tell the client to take the queues that it lacks. */
void remoting_ask_for_rebalance(struct remoting_connection *c);

/* ---- pull.c ---- */

void remoting_pull(struct remoting_request *r);
void remoting_query_offset(struct remoting_request *r);
void remoting_update_offset(struct remoting_request *r);
/* The lowest and the highest offset to which a pull consumer can seek. */
void remoting_min_offset(struct remoting_request *r);
void remoting_max_offset(struct remoting_request *r);
/* Where a consumer with CONSUME_FROM_TIMESTAMP begins. */
void remoting_search_offset(struct remoting_request *r);
void remoting_send_back(struct remoting_request *r);
/* For a request 36 that is rejected: keep commits from acking its message. */
void remoting_send_back_rejected(struct remoting_request *r);
/* End the paused pulls whose time has come, or that were abandoned. Then free all requests
 * that have ended, so that their connections can close. A handler must not call this. */
void remoting_end_pauses(struct remoting *server);

#endif
