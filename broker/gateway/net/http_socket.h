/* http_socket.h: the socket of an HTTP client, while libmicrohttpd has it and while it is
 * parked.
 *
 * The library keeps 16 KiB for each connection, and walks through all suspended connections
 * to resume one. So in a crowd the socket of a receive that waits is taken from the library.
 * Its answer is written here, and the library gets the socket back when there is something
 * to read: requests are always read by the library.
 *
 *     IN_LIBRARY --park--> WAITING --answer--> WRITING --written--> IDLE
 *         ^------------------------------ readable --------------------'
 *
 * WRITING and IDLE end after HTTP_TIMEOUT_S without progress.
 *
 * WEAK: a socket with TLS is never parked, because the library does not give up its session.
 * Such a receive works the same, with more memory. */
#ifndef HF_BROKER_GATEWAY_NET_HTTP_SOCKET_H
#define HF_BROKER_GATEWAY_NET_HTTP_SOCKET_H

#include "broker/gateway/net/http_inside.h"

enum http_socket_state {
    SOCKET_IN_LIBRARY,
    SOCKET_WAITING,
    SOCKET_WRITING,
    SOCKET_IDLE
};

struct http_socket {
    struct http *http;
    struct exchange *exchange; /* NULL between two requests */
    enum http_socket_state state;
    int fd;
    struct visitor_socket client;
    bool hung_up;           /* the client will send no more */
    bool closes;            /* after the answer of its parked request */
    uint64_t request_bytes; /* of all requests that came whole on it */
    int64_t until_ms;       /* 0: it is not in the port's list of time limits */
    TAILQ_ENTRY(http_socket) timed;
};

/* The library has a new connection; `fd` stays the library's. NULL: out of memory. */
struct http_socket *http_socket_open(struct http *h, int fd);
/* Accepts NULL. Of a parked socket it also closes the descriptor and frees the exchange. */
void http_socket_close(struct http_socket *s);

/* Move a whole request to a parked copy of its socket. The caller then has the library
 * close its connection. False: this request cannot be parked, and nothing has changed. */
bool http_socket_park(struct exchange *x, const char *version);
/* Answer a parked request, whose code and headers are set. Copies the body. */
void http_socket_answer(struct exchange *x, struct slice body);

/* The port's epoll descriptor is readable. */
void http_sockets_turn(struct http *h);
/* Close the parked sockets whose time is over. */
void http_sockets_expire(struct http *h, int64_t now_ms);

#endif
