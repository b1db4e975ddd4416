/* http_socket.c: see http_socket.h. */
#include "broker/gateway/net/http_socket.h"

#include "broker/gateway/net/http_tls.h"
#include "proto/check.h"
#include "proto/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define EVENTS_AT_ONCE 64

/* Each event is reported once. */
static bool watch(struct http_socket *s, int how, uint32_t events)
{
    struct epoll_event event = {.events = events | EPOLLONESHOT, .data.ptr = s};

    return epoll_ctl(s->http->epoll_fd, how, s->fd, &event) == 0;
}

/* Bytes that ever came on a socket, read or not. 0: the system does not say. */
static uint64_t received_bytes(int fd)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0
               ? info.tcpi_bytes_received
               : 0;
}

static struct http_socket *socket_new(struct http *h, int fd,
                                      enum http_socket_state state)
{
    struct http_socket *s = malloc(sizeof *s);

    if (s == NULL) {
        return NULL;
    }
    *s = (struct http_socket){.http = h, .fd = fd, .state = state};
    /* The library does not look at a suspended connection, whose client may go. */
    if (!watch(s, EPOLL_CTL_ADD, EPOLLRDHUP)) {
        free(s);
        return NULL;
    }
    visitor_socket_init(&s->client, fd);
    h->connections++;
    return s;
}

struct http_socket *http_socket_open(struct http *h, int fd)
{
    struct http_socket *s = socket_new(h, fd, SOCKET_IN_LIBRARY);
    uint64_t received = received_bytes(fd);
    int unread = 0;

    /* A socket that was parked has had requests before. Bytes that come between the two
     * questions make the count too low, which only keeps the socket in the library. */
    if (s != NULL && ioctl(fd, FIONREAD, &unread) == 0 && received > (uint64_t)unread) {
        s->request_bytes = received - (uint64_t)unread;
    }
    return s;
}

/* Free it and leave its descriptor open. */
static void socket_free(struct http_socket *s)
{
    if (s->until_ms != 0) {
        TAILQ_REMOVE(&s->http->timed, s, timed);
    }
    /* A close does not end the watch while a copy of the descriptor is open. */
    (void)watch(s, EPOLL_CTL_DEL, 0);
    visitor_socket_done(&s->client);
    s->http->connections--;
    free(s);
}

void http_socket_close(struct http_socket *s)
{
    int fd = s != NULL && s->state != SOCKET_IN_LIBRARY ? s->fd : -1;

    if (fd >= 0 && s->exchange != NULL) {
        exchange_free(s->exchange);
    }
    if (s != NULL) {
        socket_free(s);
    }
    if (fd >= 0) {
        (void)close(fd); /* the system still sends what it has taken */
    }
}

struct visitor_socket *http_client(const struct http_request *request)
{
    const struct exchange *x = exchange_of(request);
    struct visitor_socket *client = &x->socket->client;

    if (x->http->config.tls && client->tls_version == NULL) {
        http_tls_agreed(x->connection, &client->tls_version, &client->tls_cipher);
    }
    return client;
}

/* ---- parking ---- */

/* Bytes of a further request may lie in the library's buffer, and would be lost with it.
 * So every byte that came must belong to a whole request. The frames of a chunked body are
 * not counted: such a connection stays, too. */
static bool may_park(const struct exchange *x)
{
    return !x->http->config.tls && strcmp(x->request.method, "HEAD") != 0 &&
           !x->socket->hung_up &&
           received_bytes(x->socket->fd) == x->socket->request_bytes;
}

bool http_socket_park(struct exchange *x, const char *version)
{
    const char *wish = http_header(&x->request, "Connection");
    int fd = may_park(x) ? fcntl(x->socket->fd, F_DUPFD_CLOEXEC, 0) : -1;
    struct http_socket *s;

    if (fd < 0) {
        return false;
    }
    s = socket_new(x->http, fd, SOCKET_WAITING);
    if (s == NULL) {
        (void)close(fd); /* a copy */
        return false;
    }
    s->closes = strcmp(version, MHD_HTTP_VERSION_1_1) != 0 ||
                (wish != NULL && strcasestr(wish, "close") != NULL);
    s->exchange = x;
    (void)http_base(&x->request); /* kept now, while there are headers */
    visitor_socket_move(&x->socket->client, &s->client);
    x->request.visitor.socket = &s->client;
    x->socket->exchange = NULL;
    x->socket = s;
    x->connection = NULL;
    x->http->parked++;
    return true;
}

static void give_back(struct http_socket *s)
{
    struct MHD_Daemon *daemon = s->http->daemon;
    struct sockaddr_storage address;
    socklen_t len = sizeof address;
    int fd = s->fd;

    if (getpeername(fd, (struct sockaddr *)&address, &len) != 0) {
        http_socket_close(s);
        return;
    }
    s->http->resumed = true;
    socket_free(s);
    /* The library closes a socket that it cannot take. */
    (void)MHD_add_connection(daemon, fd, (struct sockaddr *)&address, len);
}

/* ---- the answer ---- */

/* All have the same time limit, so the list stays in its order. */
static void enter(struct http_socket *s, enum http_socket_state state)
{
    if (s->until_ms != 0) {
        TAILQ_REMOVE(&s->http->timed, s, timed);
    }
    s->state = state;
    s->until_ms = clock_mono_ms() + HTTP_TIMEOUT_S * 1000ll;
    TAILQ_INSERT_TAIL(&s->http->timed, s, timed);
    /* If it fails, the time limit ends the connection. */
    (void)watch(s, EPOLL_CTL_MOD, state == SOCKET_WRITING ? EPOLLOUT : EPOLLIN);
}

static void add_header(struct op_buffer *out, const char *name, const char *value)
{
    op_buffer_append(out, name, strlen(name));
    op_buffer_append(out, ": ", 2);
    op_buffer_append(out, value, strcspn(value, "\r\n"));
    op_buffer_append(out, "\r\n", 2);
}

static void add_head(struct exchange *x, uint32_t body_bytes)
{
    time_t now = time(NULL);
    struct tm parts;
    char text[96];

    (void)snprintf(text, sizeof text, "HTTP/1.1 %u %s\r\n", x->code,
                   MHD_get_reason_phrase_for(x->code));
    op_buffer_append(&x->out, text, strlen(text));
    if (gmtime_r(&now, &parts) != NULL &&
        strftime(text, sizeof text, "%a, %d %b %Y %H:%M:%S GMT", &parts) > 0) {
        add_header(&x->out, "Date", text);
    }
    if (x->socket->closes) {
        add_header(&x->out, "Connection", "close");
    }
    for (unsigned i = 0; i < x->headers; i++) {
        add_header(&x->out, x->names[i], x->values[i]);
    }
    (void)snprintf(text, sizeof text, "%u", body_bytes);
    add_header(&x->out, "Content-Length", text);
    op_buffer_append(&x->out, "\r\n", 2);
}

/* False: the answer cannot be completed. */
static bool write_some(struct exchange *x)
{
    ssize_t n;

    if (x->out.failed || x->out_taken == x->out.len) {
        return !x->out.failed;
    }
    n = send(x->socket->fd, x->out.data + x->out_taken, x->out.len - x->out_taken,
             MSG_NOSIGNAL | MSG_DONTWAIT);
    x->out_taken += n > 0 ? (size_t)n : 0;
    return n >= 0 || errno == EAGAIN || errno == EINTR;
}

void http_socket_answer(struct exchange *x, struct slice body)
{
    CHECK(x->socket->state == SOCKET_WAITING);
    x->http->parked--;
    x->socket->closes = x->socket->closes || x->http->stopping;
    add_head(x, body.len);
    op_buffer_append(&x->out, body.data, body.len);
    (void)write_some(x); /* the caller still has the request: the next turn ends it */
    enter(x->socket, SOCKET_WRITING);
}

/* ---- turns ---- */

static void on_writable(struct http_socket *s)
{
    struct exchange *x = s->exchange;
    bool sound = write_some(x);

    if (sound && x->out_taken < x->out.len) {
        enter(s, SOCKET_WRITING);
    } else if (!sound || s->closes) {
        http_socket_close(s);
    } else {
        exchange_free(x);
        enter(s, SOCKET_IDLE);
    }
}

static void on_hung_up(struct http_socket *s)
{
    struct exchange *x = s->exchange;

    s->hung_up = true;
    if (x != NULL && (x->suspended || s->state == SOCKET_WAITING)) {
        exchange_lose_client(x);
    }
}

void http_sockets_turn(struct http *h)
{
    struct epoll_event events[EVENTS_AT_ONCE];
    int n = epoll_wait(h->epoll_fd, events, EVENTS_AT_ONCE, 0);

    for (int i = 0; i < n; i++) {
        struct http_socket *s = events[i].data.ptr;

        if (s->state == SOCKET_WRITING) {
            on_writable(s);
        } else if (s->state == SOCKET_IDLE) {
            give_back(s);
        } else {
            on_hung_up(s);
        }
    }
}

void http_sockets_expire(struct http *h, int64_t now_ms)
{
    struct http_socket *s = TAILQ_FIRST(&h->timed);

    while (s != NULL && s->until_ms <= now_ms) {
        struct http_socket *next = TAILQ_NEXT(s, timed);

        http_socket_close(s);
        s = next;
    }
}
