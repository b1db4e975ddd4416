/* grpc_inside.h: what the grpc files share: the port, its connections and their calls. */
#ifndef HF_BROKER_GATEWAY_NET_GRPC_INSIDE_H
#define HF_BROKER_GATEWAY_NET_GRPC_INSIDE_H

#include "broker/gateway/net/deferred.h"
#include "broker/gateway/net/grpc.h"
#include "broker/gateway/net/stream.h"

#include <nghttp2/nghttp2.h>
#include <utlist.h>

#define GRPC_CALLS_MAX     1024u       /* of one connection */
#define GRPC_HEADERS_BYTES (16u << 10) /* of one call */
#define GRPC_WINDOW_BYTES  (1 << 20)

struct h2_call {
    struct grpc_call call; /* first: the handler has its address */
    struct grpc *port;
    struct h2_connection *connection; /* NULL: the client has left it */
    struct h2_call *prev, *next;
    struct deferred release; /* of the message that was answered */
    int32_t id;
    uint32_t header_bytes;
    nghttp2_rcbuf *headers[GRPC_HEADERS]; /* hold the texts in `call` */
    struct op_buffer in, message, out;
    size_t in_read, out_sent;
    size_t held;     /* of `out`; counted in port->held */
    size_t buffered; /* of `in` and `message`; counted in net->buffered_bytes */
    bool owed;       /* a message was handed over */
    bool waits;      /* counted in connection->waiting */
    bool is_post;
    bool is_grpc; /* by its content type */
    bool had_message;
    bool heard_all;
    bool answering; /* its headers are on their way */
    bool ended;
    enum grpc_status status;
    char *why; /* or NULL */
};

struct h2_connection {
    struct grpc *port;
    struct h2_connection *prev, *next;
    struct net_stream *stream;
    nghttp2_session *session;
    struct h2_call *calls;   /* the newest first */
    struct watched *watched; /* answers that are not confirmed, the oldest first */
    uint32_t waiting;        /* calls that grpc_wait has admitted */
    int64_t active_ms;       /* of the last input, output or open call */
    size_t owed_max; /* reading ends for this turn at this count; 0: not begun */
    bool heard;      /* the client has sent something */
    bool over;       /* close it at the next flush */
};

struct grpc {
    struct grpc_config config;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *options;
    struct h2_connection *connections;
    struct h2_call *spare; /* ended calls, whose memory the next ones get */
    size_t spare_count;
    size_t owed;
    size_t held;
};

/* What the library tells of calls. */
void h2_call_set_callbacks(nghttp2_session_callbacks *callbacks);
/* Its stream is closed: it is freed, or when the answer that is owed has come. */
void h2_call_leave(struct h2_connection *c, struct h2_call *x);
void h2_call_free_spares(struct grpc *g);
/* After what was answered. Without effect the second time. */
void h2_call_end(struct h2_call *x, enum grpc_status status, const char *why);

/* Of grpc_watch.c. The last frame of this stream was sent, or any frame has come. */
void h2_watch_sent(struct h2_connection *c, int32_t stream);
void h2_watch_frame(struct h2_connection *c, const nghttp2_frame *frame);
/* The answers that are not confirmed by this time are lost; INT64_MAX: all. */
void h2_watch_expire(struct h2_connection *c, int64_t at_ms);

#endif
