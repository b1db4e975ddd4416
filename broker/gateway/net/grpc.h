/* grpc.h: a port that speaks gRPC: messages come whole, and go whole.
 *
 * HTTP/2 is libnghttp2's. One thread, no waiting: grpc_turn does what is to do, and
 * grpc_descriptor says when.
 *
 * A call has a message of its client, or several:
 *
 *     waiting --message--> handed to `handle` --grpc_next--> waiting
 *                                 |    `-- client gone: `gone` is set, the rest is owed
 *                                 `--grpc_end--> freed
 *
 * For each message that was handed over, grpc_next or grpc_end is called exactly once.
 * Meanwhile further ones wait. A call whose client has nothing more to say ends by
 * itself. */
#ifndef HF_BROKER_GATEWAY_NET_GRPC_H
#define HF_BROKER_GATEWAY_NET_GRPC_H

#include "broker/gateway/net/visitors.h"
#include "proto/arena.h"
#include "proto/buffer.h"
#include "proto/slice.h"

struct grpc;
struct tls_context;

/* Those that are sent, with the numbers of gRPC. */
enum grpc_status {
    GRPC_OK = 0,
    GRPC_INVALID = 3,
    GRPC_EXHAUSTED = 8,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_UNAVAILABLE = 14
};

/* The headers that a call keeps. */
enum grpc_header {
    GRPC_PATH, /* "/package.Service/Call" */
    GRPC_AUTHORIZATION,
    GRPC_CLIENT_ID,
    GRPC_DATE_TIME,
    GRPC_NAMESPACE,
    GRPC_HEADERS
};

#define GRPC_NOTE_BYTES 16u
/* A call with a short message uses about so much of its arena, all in one block. */
#define GRPC_USUAL_BYTES 2000u

struct grpc_call {
    const char *headers[GRPC_HEADERS]; /* NULL: it was not sent */
    int64_t
        deadline_ms; /* of CLOCK_MONOTONIC, by which the client gives up; 0: never */
    struct slice message; /* until grpc_next or grpc_end, and so is the arena */
    struct arena arena;
    bool gone;                     /* nobody is there any more to read an answer */
    const bool *stopping;          /* grpc_stop was called */
    struct visitor_socket *socket; /* borrowed until it is `gone` */
};

struct grpc_config {
    int listen_fd;           /* bound and listening; taken */
    struct tls_context *tls; /* borrowed; see grpc_set_tls */
    bool plain;              /* plain text is taken, too */
    void (*handle)(void *ctx, struct grpc_call *call);
    void (*lost)(struct slice note); /* see grpc_watch */
    void *ctx;
};

int grpc_open(const struct grpc_config *config, struct grpc **out);
/* Nothing may be owed any more. Accepts NULL. */
void grpc_close(struct grpc *g);
/* For connections to come. */
void grpc_set_tls(struct grpc *g, struct tls_context *tls);
/* Take no new connections and calls; calls end with the answer that is owed. */
void grpc_stop(struct grpc *g);
/* Messages that were handed over and whose end is owed; connections. */
size_t grpc_owed(const struct grpc *g);
size_t grpc_connections(const struct grpc *g);

/* For poll(2): readable when grpc_turn has something to do. */
int grpc_descriptor(const struct grpc *g);
/* Milliseconds until grpc_turn must be called, whatever the descriptor says. */
int grpc_timeout_ms(const struct grpc *g);
void grpc_turn(struct grpc *g, bool readable);
/* Write what was answered since. */
void grpc_flush(struct grpc *g);

/* ---- for whoever answers ---- */

/* The call is answered soon: see warm.h. */
void grpc_warm(const struct grpc_call *call);
/* Append one message of the answer: the caller writes `len` bytes to where this points.
 * NULL: nobody reads it, or there is no memory, and then the call ends as unavailable. */
uint8_t *grpc_add(struct grpc_call *call, size_t len);
void grpc_next(struct grpc_call *call);
/* `why` is for people, or NULL. */
void grpc_end(struct grpc_call *call, enum grpc_status status, const char *why);

/* Before grpc_end: unless the client confirms in time that the whole answer has arrived,
 * `lost` gets a copy of this note. That may be within this call. */
void grpc_watch(struct grpc_call *call, const uint8_t note[GRPC_NOTE_BYTES]);

#endif
