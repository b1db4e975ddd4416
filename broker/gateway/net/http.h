/* http.h: the gateway's HTTP server. Requests arrive whole, and responses are sent whole or
 * as a stream.
 *
 * libmicrohttpd parses and writes HTTP on the sockets that the listener accepts. A request
 * that waits for the cluster is suspended; meanwhile we only learn that its client has left.
 * When the gateway drains or stops, each connection closes after its response.
 *
 *     reading --whole--> handed to `handle` --http_answer--> written --> freed
 *                              |  `-- client gone: `gone` is set; still answer it
 *                              `--http_stream--> streaming --> `ended` --> freed */
#ifndef HF_BROKER_GATEWAY_NET_HTTP_H
#define HF_BROKER_GATEWAY_NET_HTTP_H

#include "broker/gateway/net/gone.h"
#include "broker/gateway/net/visitors.h"
#include "proto/arena.h"
#include "proto/buffer.h"
#include "proto/slice.h"

struct http;
struct listener;
struct proxy_config;

struct http_request {
    const char *method;
    const char *path;   /* decoded, without the query */
    const char *target; /* both, as they were sent; neither has the public path */
    /* What the client may have used before a proxy changed the request; each may be NULL. */
    const char *public_host;
    const char *public_path; /* "/mq", which precedes `target` */
    bool lacks_slash; /* it asked for the public path itself, without a final slash */
    struct slice body;
    struct arena arena; /* for the handler; freed with the request */
    bool gone;          /* nobody is there any more to read the answer */
    struct gone_hook on_gone;
    bool waits;      /* http_wait was called */
    bool keeps_body; /* the handler holds a parsed copy, so it stays in the budget */
    unsigned door;   /* for the metrics */
    void *data;      /* of the handler */
    struct visitor visitor; /* for the metrics; zeroed until then */
    const char *person; /* whom a proxy has signed in, for the audit log; may be NULL */
    bool shares_user;   /* That person acts as a user whom other persons share. */
};

/* The producer of a streamed response. */
struct http_writer {
    /* The client has taken some of it. */
    void (*taken)(void *ctx);
    /* Nothing was sent for a few seconds: add a sign of life. */
    void (*quiet)(void *ctx);
    /* The port closes: end it soon. */
    void (*stop)(void *ctx);
    /* Nothing more will be sent; called once, and the request is freed after it. `gone`: the
     * client left, or stopped reading. */
    void (*ended)(void *ctx, bool gone);
    void *ctx;
};

struct http_config {
    struct listener *listener; /* with `tls`, only HTTPS is served */
    const struct proxy_config *proxy;
    /* Answer now or later, exactly once. */
    void (*handle)(void *ctx, struct http_request *request);
    /* Instead of `handle`: the body (413) or the headers (431) are too large, a header is
     * malformed (400), or the port is overloaded (429). Answer with an error that says `why`. */
    void (*reject)(void *ctx, struct http_request *request, unsigned code,
                   const char *why);
    /* It was answered, so long after it was handed over. */
    void (*answered)(void *ctx, const struct http_request *request, unsigned code,
                     uint64_t us);
    void *ctx;
};

struct http_counts {
    size_t pending; /* requests that have no response yet */
    size_t waiting; /* of these, long polls */
    size_t streams;
};

/* NULL: out of memory or file descriptors. */
struct http *http_open(const struct http_config *config);
/* End the streamed responses now, and hand over no more requests. Call it before the
 * producers of these responses are freed. */
void http_abort(struct http *h);
struct http_counts http_counts(const struct http *h);
/* The monotonic time by which http_turn is due, even if no socket has an event. */
int64_t http_wake_ms(const struct http *h);

/* The server's row in the table of ports; `server` is the struct http. */
int64_t http_turn(void *server);
bool http_is_busy(const void *server);
void http_close(void *server);

/* ---- for the handler ---- */

/* A header of the request, or NULL. Borrowed until it is answered. */
const char *http_header(const struct http_request *request, const char *name);
/* Visit each header; both texts live until the answer. */
void http_headers(const struct http_request *request,
                  void (*visit)(void *ctx, const char *name, const char *value),
                  void *ctx);
/* A parameter of the query, or NULL. */
const char *http_parameter(const struct http_request *request, const char *name);
/* Visit each parameter of the query, decoded. */
typedef void (*http_form_fn)(void *ctx, const char *name, const char *text, size_t len);
void http_query(const struct http_request *request, http_form_fn visit, void *ctx);
/* The same of a form-encoded body. False: it is malformed, or there is no memory. */
bool http_form(const struct http_request *request, http_form_fn visit, void *ctx);
/* "https://HOST:PORT/PATH", under which clients reach this port. Lives until the answer. */
const char *http_base(struct http_request *request);
/* The connection of its client; behind a trusted proxy it has the forwarded address. Borrowed
 * until `handle` returns, except in its `visitor`. */
struct visitor_socket *http_client(const struct http_request *request);
/* Did the request's connection come from one of the trusted proxies? */
bool http_is_from_proxy(const struct http_request *request);
/* The compression that Content-Encoding names, such as "gzip"; NULL: none. */
const char *http_compression(const struct http_request *request);
/* The request is a long poll. Its body is freed when `handle` returns, unless `keeps_body`. */
void http_wait(struct http_request *request);
/* Is the gateway stopping? Borrowed until the answer. */
const bool *http_stops(const struct http_request *request);
/* Takes what is in `body`, and empties it. One that failed for want of memory becomes a
 * 503. The request is freed later, not before this returns. */
void http_answer(struct http_request *request, unsigned code, const char *type,
                 struct op_buffer *body);
/* The same with one line of text. */
void http_answer_text(struct http_request *request, unsigned code, const char *text);

/* Instead: an answer of 200 that goes on. What is added is sent as the client reads. */
void http_stream(struct http_request *request, const char *type,
                 const struct http_writer *writer);
void http_stream_add(struct http_request *request, const void *data, size_t len);
/* Bytes that were added and taken so far. */
uint64_t http_stream_added(const struct http_request *request);
uint64_t http_stream_taken(const struct http_request *request);
/* After what was added. */
void http_stream_end(struct http_request *request);
/* A line is missing for lack of memory: close the connection, as if the client had left. */
void http_stream_fail(struct http_request *request);

/* Before the answer: a header of it. Without memory for it, the answer becomes a 503. */
void http_add_header(struct http_request *request, const char *name, const char *value);

#endif
