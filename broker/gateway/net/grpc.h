/* grpc.h: a gRPC server on top of libnghttp2. Messages arrive whole and are sent whole.
 *
 * A call carries one or more messages from its client:
 *
 *     waiting --message--> handed to `handle` --grpc_next--> waiting
 *                                 |    `-- client gone: `gone` is set; still end the call
 *                                 `--grpc_end--> freed
 *
 * The handler calls grpc_next or grpc_end exactly once for each message. Further messages
 * wait until then. A call ends by itself when its client has sent its last message.
 *
 * When the gateway drains, clients get a GOAWAY that still allows new calls. When it stops, they
 * get a final one, and each connection closes after its last response. */
#ifndef HF_BROKER_GATEWAY_NET_GRPC_H
#define HF_BROKER_GATEWAY_NET_GRPC_H

#include "broker/gateway/net/gone.h"
#include "broker/gateway/net/visitors.h"
#include "proto/arena.h"
#include "proto/buffer.h"
#include "proto/slice.h"

struct grpc;
struct listener;

/* Those that are sent, with the numbers of gRPC. */
enum grpc_status {
    GRPC_OK = 0,
    GRPC_INVALID = 3,
    GRPC_NOT_FOUND = 5,
    GRPC_EXHAUSTED = 8,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_UNAVAILABLE = 14
};

#define GRPC_HEALTH_CHECK "/grpc.health.v1.Health/Check"

/* The headers that a call keeps. */
enum grpc_header {
    GRPC_PATH, /* "/package.Service/Call" */
    GRPC_AUTHORIZATION,
    GRPC_CLIENT_ID,
    GRPC_DATE_TIME,
    GRPC_NAMESPACE,
    GRPC_HEADERS
};

/* Long polls of one connection. Its other streams stay free for calls such as acks. */
#define GRPC_WAITS_MAX  900u
#define GRPC_NOTE_BYTES 16u
/* A call with a short message uses about so much of its arena, all in one block. */
#define GRPC_USUAL_BYTES 2000u

struct grpc_call {
    const char *headers[GRPC_HEADERS]; /* NULL: it was not sent */
    int64_t
        deadline_ms;   /* of CLOCK_MONOTONIC, by which the client gives up; 0: never */
    int64_t opened_ms; /* Unix time */
    struct slice message; /* it and the arena outlast the response: see deferred.h */
    struct arena arena;
    bool gone; /* nobody is there any more to read an answer */
    struct gone_hook on_gone;
    const bool *stopping;          /* the gateway is stopping */
    struct visitor_socket *socket; /* borrowed until it is `gone` */
    /* Set by a handler that wants to use grpc_push: the call is then valid until `closed`
     * gets this value. */
    void *kept;
};

struct grpc_config {
    struct listener *listener;
    void (*handle)(void *ctx, struct grpc_call *call);
    void (*lost)(void *ctx, struct slice note); /* see grpc_watch */
    void (*closed)(void *kept); /* the call has ended, or its client has left */
    void *ctx;
};

/* NULL: out of memory. */
struct grpc *grpc_open(const struct grpc_config *config);
/* The handler must have ended every call. */
void grpc_close(struct grpc *g);
/* Is a call with the handler? */
bool grpc_is_busy(const struct grpc *g);

/* ---- for the handler ---- */

/* The call is answered soon: see warm.h. */
void grpc_warm(const struct grpc_call *call);
/* The call is about to wait for long. False: GRPC_WAITS_MAX calls of its connection do. */
bool grpc_wait(struct grpc_call *call);
/* Append one message of the answer: the caller writes `len` bytes to where this points.
 * NULL: nobody reads it, or there is no memory, and then the call ends as unavailable. */
uint8_t *grpc_add(struct grpc_call *call, size_t len);
/* Like grpc_add, for a call that is `kept`, at any time. On NULL, `closed` may have run. */
uint8_t *grpc_push(struct grpc_call *call, size_t len);
/* Bytes of its answers that wait for the client to read. */
size_t grpc_unsent_bytes(const struct grpc_call *call);
void grpc_next(struct grpc_call *call);
/* `why` is for people, or NULL. */
void grpc_end(struct grpc_call *call, enum grpc_status status, const char *why);

/* Before grpc_end: unless the client confirms in time that the whole answer has arrived,
 * `lost` gets a copy of this note. That may be within this call. */
void grpc_watch(struct grpc_call *call, const uint8_t note[GRPC_NOTE_BYTES]);

#endif
