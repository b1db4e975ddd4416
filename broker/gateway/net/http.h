/* http.h: the gateway's HTTP port: requests come whole, answers go whole.
 *
 * One thread, no callback of a library's own: http_turn does what is to do, and
 * http_watch says when. A request that waits for the cluster is suspended and costs
 * its memory alone; what is heard of its client meanwhile is that it went away.
 *
 *     reading --whole--> handed to `handle` --http_answer--> written --> freed
 *                              |  `-- client gone: `gone` is set, an answer is still owed
 *                              `--http_stream--> goes on --> `ended` --> freed */
#ifndef HF_BROKER_GATEWAY_NET_HTTP_H
#define HF_BROKER_GATEWAY_NET_HTTP_H

#include "broker/gateway/net/visitors.h"
#include "proto/arena.h"
#include "proto/buffer.h"
#include "proto/slice.h"

#include <poll.h>

#define HTTP_DESCRIPTORS 2u

struct http;

struct http_request {
    const char *method;
    const char *path;   /* decoded, without the query */
    const char *target; /* both, as they were sent */
    struct slice body;
    struct arena arena;     /* for whoever answers; freed with the request */
    bool gone;              /* nobody is there any more to read the answer */
    bool waits;             /* http_wait was called */
    unsigned door;          /* for whoever counts */
    void *data;             /* of whoever answers */
    struct visitor visitor; /* for whoever counts; zeroed until then */
};

/* Who writes an answer that goes on. */
struct http_writer {
    /* The client has taken some of it. */
    void (*taken)(void *ctx);
    /* The port closes: end it soon. */
    void (*stop)(void *ctx);
    /* Nothing more will be sent; called once, and the request is freed after it. `gone`: the
     * client left, or did not read for a minute. */
    void (*ended)(void *ctx, bool gone);
    void *ctx;
};

struct http_config {
    int listen_fd; /* bound and listening; taken */
    bool tls;      /* with the certificate of http_tls.h */
    /* Answer now or later, exactly once. */
    void (*handle)(void *ctx, struct http_request *request);
    /* It was answered, so long after it was handed over. */
    void (*answered)(void *ctx, const struct http_request *request, unsigned code,
                     uint64_t us);
    void *ctx;
};

int http_open(const struct http_config *config, struct http **out);
/* Every request must have been answered. Accepts NULL. */
void http_close(struct http *h);
/* Take no new connections, and end each one after its answer. */
void http_stop(struct http *h);
/* Answers that go on end now, whatever is unsent: before those who write them go. */
void http_drop_streams(struct http *h);
/* Requests whose answers are not written yet. */
size_t http_owed(const struct http *h);
/* Requests that have no answer yet; those among them that wait for messages; connections
 * that are open. */
size_t http_pending(const struct http *h);
size_t http_waiting(const struct http *h);
size_t http_parked(const struct http *h); /* of those that wait: see http_socket.h */
size_t http_streams(const struct http *h);
size_t http_connections(const struct http *h);

/* What to give to poll(2). Returns the milliseconds until http_turn must be called,
 * whatever the descriptors say; -1: none. */
int http_watch(struct http *h, struct pollfd fds[HTTP_DESCRIPTORS]);
/* Both take these descriptors after poll(2). The first notes which clients have gone, and
 * belongs before the answers of the cluster are read; the second reads and writes. */
void http_notice(struct http *h, const struct pollfd fds[HTTP_DESCRIPTORS]);
void http_turn(struct http *h, const struct pollfd fds[HTTP_DESCRIPTORS]);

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
/* The same of a form-encoded body. False: there is no memory. */
bool http_form(const struct http_request *request, http_form_fn visit, void *ctx);
/* "https://HOST:PORT", as the client called this port. Lives until the answer. */
const char *http_base(struct http_request *request);
/* The connection of its client. Borrowed until `handle` returns, except in its `visitor`. */
struct visitor_socket *http_client(const struct http_request *request);
/* Does a browser say that a page of another site made it send this? */
bool http_is_from_other_site(const struct http_request *request);
/* The answer may take as long as nobody sends a message. The body, headers and
 * parameters of such a request are gone when `handle` returns; http_base stays. */
void http_wait(struct http_request *request);
/* Was http_stop called? Borrowed until the answer. */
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

/* Before the answer: a header of it. */
void http_add_header(struct http_request *request, const char *name, const char *value);

#endif
