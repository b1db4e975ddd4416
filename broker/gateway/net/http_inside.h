/* http_inside.h: what the files of the HTTP server share: the server, a connection, and an
 * exchange, which is a request with its response. */
#ifndef HF_BROKER_GATEWAY_NET_HTTP_INSIDE_H
#define HF_BROKER_GATEWAY_NET_HTTP_INSIDE_H

#include "broker/gateway/net/http.h"
#include "broker/gateway/net/proxy.h"
#include "broker/gateway/net/stream.h"

#include <microhttpd.h>

/* Of a response: from its door, for CORS, and six from here. */
#define HTTP_HEADERS 14u
/* libmicrohttpd's memory for a connection: the headers of a request and of its response, and the
 * part of a body that is read at once. */
#define HTTP_CONNECTION_BYTES (32u << 10)

struct http {
    struct http_config config;
    struct MHD_Daemon *daemon;
    uv_poll_t poll; /* of libmicrohttpd's epoll descriptor */
    /* libmicrohttpd has work to do. Its own timeout does not cover resumed connections. */
    bool due;
    bool aborted;
    struct http_counts counts;
    size_t owed; /* requests that were handed over, until their responses are written */
    size_t answer_bytes;
    struct exchange *streams;
    struct http_connection *connections;
};

struct http_connection {
    struct http *http;
    struct http_connection *prev, *next;
    struct net_stream *stream;
    struct exchange *exchange; /* NULL between two requests */
    bool hung_up;              /* the client will send no more */
    int64_t since_ms;          /* when it opened, or its last request began or ended */
    int64_t heard_ms;          /* the same, or when a part of a body arrived */
    bool from_proxy;           /* a trusted one */
};

struct exchange {
    struct http_request request; /* first: the handler has its address */
    struct http *http;
    struct MHD_Connection *connection;
    struct http_connection *client;
    const char *base; /* of http_base; NULL: not computed yet */
    struct op_buffer body;
    bool too_large;
    bool headers_too_large;
    bool header_cut;
    bool header_lost; /* of the response, for lack of memory */
    bool too_many;    /* the server holds too many bodies or responses */
    bool handed;
    bool answered;
    bool suspended;
    int64_t handed_us;
    struct MHD_Response *response;
    size_t answer_len;
    unsigned code;
    const char *names[HTTP_HEADERS];
    const char *values[HTTP_HEADERS];
    unsigned headers;
    /* A streamed response. */
    struct exchange *prev, *next;
    bool streaming;
    bool ending;
    int64_t added_ms; /* when its producer last added something */
    int64_t cut_ms;   /* at a stop, when it ends even if it is not read; 0: not set */
    struct http_writer writer;
    struct op_buffer out;
    size_t out_taken; /* bytes of `out` that libmicrohttpd has taken */
    uint64_t taken;   /* bytes taken before those */
};

static inline struct exchange *exchange_of(const struct http_request *request)
{
    return (struct exchange *)(uintptr_t)request;
}

/* libmicrohttpd's callbacks for a request: its target, its parts, and its end. */
void *exchange_on_target(void *ctx, const char *target,
                         struct MHD_Connection *connection);
enum MHD_Result exchange_on_request(void *ctx, struct MHD_Connection *connection,
                                    const char *path, const char *method,
                                    const char *version, const char *data, size_t *len,
                                    void **state);
void exchange_on_completed(void *ctx, struct MHD_Connection *connection, void **state,
                           enum MHD_RequestTerminationCode why);

/* The headers have arrived: set the request's path, its public URL and its client. False: out
 * of memory. */
bool exchange_locate(struct exchange *x);
/* Has the library cut a header at a NUL byte? `method` is the library's own pointer. */
bool exchange_has_cut_header(const struct exchange *x, const char *method);
/* Free the connection's request, if it has one that libmicrohttpd gave up on. */
void exchange_drop_unparsed(struct http_connection *client);
void exchange_suspend(struct exchange *x);
void exchange_resume(struct exchange *x);
/* The client of a suspended request has hung up. */
void exchange_lose_client(struct exchange *x);
/* Begin the response. Takes `response`; NULL (out of memory) closes the connection. */
void exchange_answer(struct exchange *x, unsigned code, const char *type,
                     struct MHD_Response *response);
/* Once a second, or more often during a stop. */
void exchange_stream_tick(struct exchange *x, int64_t now_ms);
/* End a streamed response now, and drop what its client has not taken. */
void exchange_stream_cut(struct exchange *x);
/* A streamed response is over: tell its producer. */
void exchange_stream_over(struct exchange *x, bool gone);

#endif
