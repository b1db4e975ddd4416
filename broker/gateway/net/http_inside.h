/* http_inside.h: what the files of the HTTP port share: the port and one exchange on
 * it, a request with its answer. */
#ifndef HF_BROKER_GATEWAY_NET_HTTP_INSIDE_H
#define HF_BROKER_GATEWAY_NET_HTTP_INSIDE_H

#include "broker/gateway/net/http.h"

#include <microhttpd.h>
#include <sys/queue.h>

#define HTTP_HEADERS   7u /* of an answer: four of its door, and three that all have */
#define HTTP_TIMEOUT_S 60u

struct http {
    struct http_config config;
    struct MHD_Daemon *daemon;
    int epoll_fd; /* of http_socket.c */
    int library_fd;
    bool stopping;
    size_t owed; /* requests that were handed over, until their answers are written */
    size_t pending;
    size_t waiting; /* of these */
    size_t parked;  /* of those */
    size_t connections;
    unsigned connections_max;
    TAILQ_HEAD(, http_socket) timed; /* parked sockets, the next to expire first */
    size_t body_bytes;
    size_t answer_bytes;
    size_t stream_count;
    struct exchange *streams;
    bool
        resumed; /* answers wait to be written; the library's own time-out does not say so */
};

struct exchange {
    struct http_request request; /* first: whoever answers has its address */
    struct http *http;
    struct MHD_Connection *connection; /* NULL: it is parked */
    const char *base;                  /* of http_base; NULL: not asked for yet */
    struct op_buffer body;
    bool too_large;
    bool too_many; /* bodies at once */
    bool handed;
    bool answered;
    bool suspended;
    uint64_t handed_us;
    struct http_socket *socket;
    struct MHD_Response *response;
    size_t answer_len;
    unsigned code;
    const char *names[HTTP_HEADERS];
    const char *values[HTTP_HEADERS];
    unsigned headers;
    /* An answer that goes on. */
    struct exchange *prev, *next;
    bool streaming;
    bool ending;
    struct http_writer writer;
    struct op_buffer out; /* also the whole answer of a parked request */
    size_t out_taken;     /* of what is in it */
    uint64_t taken;       /* before that */
};

static inline struct exchange *exchange_of(const struct http_request *request)
{
    return (struct exchange *)(uintptr_t)request;
}

void exchange_free(struct exchange *x);
void exchange_suspend(struct exchange *x);
void exchange_resume(struct exchange *x);
/* The client of a suspended or parked request has hung up. */
void exchange_lose_client(struct exchange *x);
/* The answer begins. Takes the response. */
void exchange_answer(struct exchange *x, unsigned code, const char *type,
                     struct MHD_Response *response);
/* The connection of a stream has ended. */
void exchange_stream_over(struct exchange *x, bool gone);

#endif
