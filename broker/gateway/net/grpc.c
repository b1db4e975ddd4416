/* grpc.c: see grpc.h. Here are the port and its connections; grpc_call.c has the calls. */
#include "broker/gateway/net/grpc_inside.h"

#include "proto/check.h"
#include "proto/clock.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define CONNECTIONS_MAX 4096u
#define CALLS_MAX       1024u /* of one connection */
/* No more is written to a client that does not read. */
#define UNSENT_BYTES   (256u << 10)
#define EVENTS_AT_ONCE 64
/* A connection is read on in the next turn after so many reads or calls. So it keeps no
 * other one waiting, and the nodes store its first sends while the next ones are read. The
 * more calls wait for the nodes already, the more are read: larger requests cost less. */
#define READS_AT_ONCE 32
#define CALLS_AT_ONCE 32u
/* A connection without a call, or that does not read its answers, ends after this. */
#define IDLE_MS  60000
#define SWEEP_MS 5000

void connection_touch(struct connection *c)
{
    if (!c->touched) {
        c->touched = true;
        c->next_touched = c->port->touched;
        c->port->touched = c;
    }
}

/* ---- connections ---- */

static void connection_free(struct connection *c)
{
    struct grpc *g = c->port;

    while (c->calls != NULL) {
        call_leave(c, c->calls);
    }
    if (c->prev != NULL) {
        c->prev->next = c->next;
    } else {
        g->connections = c->next;
    }
    if (c->next != NULL) {
        c->next->prev = c->prev;
    }
    g->count--;
    watch_expire(c, INT64_MAX);
    nghttp2_session_del(c->session);
    visitor_socket_done(&c->socket);
    wire_close(&c->wire);
    free(c);
}

static bool begin_session(struct connection *c)
{
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, CALLS_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, GRPC_WINDOW_BYTES},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, GRPC_HEADERS_BYTES},
        /* gRPC has none, and the library then keeps no tree of the streams. */
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}};

    return nghttp2_session_server_new2(&c->session, c->port->callbacks, c,
                                       c->port->options) == 0 &&
           nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings,
                                   sizeof settings / sizeof settings[0]) == 0 &&
           nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0,
                                                 4 * GRPC_WINDOW_BYTES) == 0;
}

static void set_socket(int fd)
{
    /* Who vanished without a word is noticed after half a minute. */
    static const struct {
        int level, name, value;
    } options[] = {{IPPROTO_TCP, TCP_NODELAY, 1},
                   {SOL_SOCKET, SO_KEEPALIVE, 1},
                   {IPPROTO_TCP, TCP_KEEPIDLE, 15},
                   {IPPROTO_TCP, TCP_KEEPINTVL, 5},
                   {IPPROTO_TCP, TCP_KEEPCNT, 3}};

    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        /* A socket without them works. */
        (void)setsockopt(fd, options[i].level, options[i].name, &options[i].value,
                         sizeof options[i].value);
    }
}

static void accept_one(struct grpc *g, int fd)
{
    struct connection *c = g->count < g->count_max ? calloc(1, sizeof *c) : NULL;
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};

    if (c == NULL) {
        (void)close(fd); /* nothing was said on it */
        return;
    }
    set_socket(fd);
    c->port = g;
    c->moved_ms = clock_mono_ms();
    wire_open(&c->wire, fd, g->config.tls, g->config.plain);
    visitor_socket_init(&c->socket, fd);
    c->next = g->connections;
    if (c->next != NULL) {
        c->next->prev = c;
    }
    g->connections = c;
    g->count++;
    if (!begin_session(c) || epoll_ctl(g->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        connection_free(c);
    }
}

/* Does the system tell of new connections? */
static bool watch_port(struct grpc *g, bool watch)
{
    struct epoll_event event = {.events = EPOLLIN};

    g->deaf = !watch;
    return epoll_ctl(g->epoll_fd, watch ? EPOLL_CTL_ADD : EPOLL_CTL_DEL,
                     g->config.listen_fd, &event) == 0;
}

static void accept_all(struct grpc *g)
{
    for (int i = 0; i < EVENTS_AT_ONCE; i++) {
        int fd = accept4(g->config.listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd >= 0) {
            accept_one(g, fd);
        } else if (errno == EAGAIN) {
            return;
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS ||
                   errno == ENOMEM) {
            (void)watch_port(g, false); /* until the next sweep */
            return;
        }
    }
}

static bool take(void *ctx, const uint8_t *data, size_t len)
{
    struct connection *c = ctx;

    return nghttp2_session_mem_recv(c->session, data, len) == (ssize_t)len;
}

static void connection_read(struct connection *c)
{
    size_t owed = c->port->owed;
    size_t enough = owed + (owed / 2 > CALLS_AT_ONCE ? owed / 2 : CALLS_AT_ONCE);
    bool more = true;

    c->moved_ms = clock_mono_ms();
    for (int i = 0; i < READS_AT_ONCE && more && c->port->owed < enough; i++) {
        if (wire_read(&c->wire, take, c, &more) != HF_OK) {
            c->over = true;
            break;
        }
    }
    connection_touch(c);
}

/* What the library has to say, up to a bound. False: it has no more. */
static bool fill(struct connection *c)
{
    const uint8_t *data;

    while (wire_ready(&c->wire) && wire_unsent(&c->wire) < UNSENT_BYTES) {
        ssize_t n = nghttp2_session_mem_send(c->session, &data);

        if (n <= 0 || wire_add(&c->wire, data, (size_t)n) != HF_OK) {
            c->over = c->over || n != 0;
            return false;
        }
    }
    return wire_ready(&c->wire);
}

static void connection_write(struct connection *c)
{
    size_t before = wire_unsent(&c->wire);
    bool more;

    do {
        more = fill(c);
        if (wire_write(&c->wire) != HF_OK) {
            c->over = true;
        }
    } while (more && !c->over && wire_unsent(&c->wire) == 0);
    if (wire_unsent(&c->wire) < before) {
        c->moved_ms = clock_mono_ms();
    }
}

/* Be told when the socket takes more, if something waits for it. */
static void connection_watch(struct connection *c)
{
    bool writes = wire_unsent(&c->wire) > 0;
    struct epoll_event event = {.events = EPOLLIN | (writes ? EPOLLOUT : 0),
                                .data.ptr = c};

    if (writes != c->watches_write) {
        c->watches_write = writes;
        if (epoll_ctl(c->port->epoll_fd, EPOLL_CTL_MOD, c->wire.fd, &event) != 0) {
            c->over = true;
        }
    }
}

void grpc_flush(struct grpc *g)
{
    while (g->touched != NULL) {
        struct connection *c = g->touched;

        g->touched = c->next_touched;
        c->touched = false;
        connection_write(c); /* also when it is over: TLS may have to say why */
        connection_watch(c);
        if (c->over || (nghttp2_session_want_read(c->session) == 0 &&
                        nghttp2_session_want_write(c->session) == 0 &&
                        wire_unsent(&c->wire) == 0)) {
            if (c->touched) { /* by a callback of the library */
                continue;
            }
            connection_free(c);
        }
    }
}

/* Nothing is under way on it but what its client began and does not go on with, or
 * answers that it does not read. A call that waits for a further message is none of
 * these. */
static bool is_idle(const struct connection *c)
{
    if (wire_unsent(&c->wire) > 0) {
        return true;
    }
    for (const struct call *x = c->calls; x != NULL; x = x->next) {
        if (x->owed || x->answering) {
            return false;
        }
    }
    return true;
}

static void sweep(struct grpc *g, int64_t at_ms)
{
    if (at_ms < g->sweep_ms) {
        return;
    }
    g->sweep_ms = at_ms + SWEEP_MS;
    if (g->deaf && !g->stopping) {
        g->deaf = !watch_port(g, true);
    }
    for (struct connection *c = g->connections; c != NULL; c = c->next) {
        watch_expire(c, at_ms);
        if (at_ms - c->moved_ms > IDLE_MS && is_idle(c)) {
            c->over = true;
            connection_touch(c);
        }
    }
}

/* ---- the port ---- */

/* A quarter of the files that the process may open at most: the rest is for others. */
static size_t connections_max(void)
{
    struct rlimit files = {0};

    return getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur / 4 < CONNECTIONS_MAX
               ? files.rlim_cur / 4
               : CONNECTIONS_MAX;
}

int grpc_open(const struct grpc_config *config, struct grpc **out)
{
    struct grpc *g = calloc(1, sizeof *g);

    if (g == NULL) {
        return HF_E_MEMORY_LOW;
    }
    g->config = *config;
    g->count_max = connections_max();
    g->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (g->epoll_fd < 0 || nghttp2_session_callbacks_new(&g->callbacks) != 0 ||
        nghttp2_option_new(&g->options) != 0 || !watch_port(g, true)) {
        grpc_close(g);
        return HF_E_IO;
    }
    call_set_callbacks(g->callbacks);
    /* Closed streams would be kept for their priorities, and gRPC has none. */
    nghttp2_option_set_no_closed_streams(g->options, 1);
    /* No request is passed on as HTTP. grpc_call.c checks the few headers that it keeps. */
    nghttp2_option_set_no_http_messaging(g->options, 1);
    *out = g;
    return HF_OK;
}

void grpc_close(struct grpc *g)
{
    if (g == NULL) {
        return;
    }
    CHECK(g->owed == 0);
    grpc_flush(g);
    while (g->connections != NULL) {
        connection_free(g->connections);
    }
    call_free_spares(g);
    nghttp2_session_callbacks_del(g->callbacks);
    nghttp2_option_del(g->options);
    if (g->config.listen_fd >= 0) {
        (void)close(g->config.listen_fd); /* it only listened */
    }
    if (g->epoll_fd >= 0) {
        (void)close(g->epoll_fd); /* nothing was written to it */
    }
    free(g);
}

void grpc_set_tls(struct grpc *g, struct tls_context *tls)
{
    g->config.tls = tls;
    /* Those that have not said anything yet hold the old one. */
    for (struct connection *c = g->connections; c != NULL; c = c->next) {
        c->wire.context = tls;
    }
}

void grpc_stop(struct grpc *g)
{
    g->stopping = true;
    if (!g->deaf) {
        (void)watch_port(g, false);
    }
    (void)close(g->config.listen_fd); /* it only listened */
    g->config.listen_fd = -1;
    for (struct connection *c = g->connections; c != NULL; c = c->next) {
        (void)nghttp2_submit_goaway(c->session, NGHTTP2_FLAG_NONE,
                                    nghttp2_session_get_last_proc_stream_id(c->session),
                                    NGHTTP2_NO_ERROR, NULL,
                                    0); /* without memory they learn it by the end */
        for (struct call *x = c->calls; x != NULL; x = x->next) {
            if (!x->owed) {
                call_end(x, GRPC_OK, NULL);
            }
        }
        connection_touch(c);
    }
}

size_t grpc_owed(const struct grpc *g)
{
    return g->owed;
}

size_t grpc_connections(const struct grpc *g)
{
    return g->count;
}

int grpc_descriptor(const struct grpc *g)
{
    return g->epoll_fd;
}

int grpc_timeout_ms(const struct grpc *g)
{
    return g->touched != NULL ? 0 : g->count > 0 || g->deaf ? SWEEP_MS : -1;
}

void grpc_turn(struct grpc *g, bool readable)
{
    struct epoll_event events[EVENTS_AT_ONCE];
    int n = readable ? epoll_wait(g->epoll_fd, events, EVENTS_AT_ONCE, 0) : 0;

    for (int i = 0; i < n; i++) {
        struct connection *c = events[i].data.ptr;

        if (c == NULL) {
            accept_all(g);
        } else if ((events[i].events & ~(uint32_t)EPOLLOUT) != 0) {
            connection_read(c);
        } else {
            connection_touch(c);
        }
    }
    sweep(g, clock_mono_ms());
    grpc_flush(g);
}
