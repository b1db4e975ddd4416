/* grpc_inside.h: what the grpc files share: the port, its connections and their calls. */
#ifndef HF_BROKER_GATEWAY_NET_GRPC_INSIDE_H
#define HF_BROKER_GATEWAY_NET_GRPC_INSIDE_H

#include "broker/gateway/net/grpc.h"
#include "broker/gateway/net/wire.h"

#include <nghttp2/nghttp2.h>

#define GRPC_HEADERS_BYTES (16u << 10) /* of one call */
#define GRPC_WINDOW_BYTES  (1 << 20)

struct call {
    struct grpc_call call; /* first: whoever answers has its address */
    struct grpc *port;
    struct connection *connection; /* NULL: the client has left it */
    struct call *prev, *next;
    int32_t id;
    uint32_t header_bytes;
    nghttp2_rcbuf *headers[GRPC_HEADERS]; /* hold the texts in `call` */
    struct op_buffer in, message, out;
    size_t in_read, out_sent;
    bool handing; /* hand_over runs */
    size_t held;  /* counted in port->held */
    bool owed;    /* a message was handed over */
    bool heard_all;
    bool answering; /* its headers are on their way */
    bool ended;
    enum grpc_status status;
    char *why; /* or NULL */
};

struct connection {
    struct grpc *port;
    struct connection *prev, *next;
    struct connection *next_touched;
    struct wire wire;
    struct visitor_socket socket;
    nghttp2_session *session;
    struct call *calls;      /* the newest first */
    struct watched *watched; /* answers that are not confirmed, the oldest first */
    int64_t moved_ms;        /* something was read or written */
    bool touched;
    bool watches_write;
    bool over;
};

struct grpc {
    struct grpc_config config;
    int epoll_fd;
    bool stopping;
    bool deaf; /* no descriptor was left for a new connection */
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *options;
    struct connection *connections;
    struct connection *touched;
    size_t count, count_max;
    struct call *spare; /* ended calls, whose memory the next ones get */
    size_t spare_count;
    size_t owed;
    size_t held;
    int64_t sweep_ms;
};

/* It has something to write, or is over: grpc_flush sees to it. */
void connection_touch(struct connection *c);

/* What the library tells of calls. */
void call_set_callbacks(nghttp2_session_callbacks *callbacks);
/* Its stream is closed: it is freed, or when the answer that is owed has come. */
void call_leave(struct connection *c, struct call *x);
void call_free_spares(struct grpc *g);
/* After what was answered. Without effect the second time. */
void call_end(struct call *x, enum grpc_status status, const char *why);

/* Of grpc_watch.c. The last frame of this stream was sent, or any frame has come. */
void watch_sent(struct connection *c, int32_t stream);
void watch_frame(struct connection *c, const nghttp2_frame *frame);
/* The answers that are not confirmed by this time are lost; INT64_MAX: all. */
void watch_expire(struct connection *c, int64_t at_ms);

#endif
