/* http.c: see http.h. libmicrohttpd reads and writes; it is turned by our loop. */
#include "broker/gateway/net/http_socket.h"
#include "broker/gateway/net/http_tls.h"

#include "proto/check.h"
#include "proto/clock.h"
#include "proto/limits.h"
#include "proto/status.h"

#include <microhttpd.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define HTTP_CONNECTIONS 16384u
/* Open files that are left for the cluster and all else. */
#define HTTP_FILES_LEFT 1024u
/* Headers of one request, and what is read of its body at once. */
#define HTTP_CONNECTION_BYTES (16u << 10)
/* Base64 takes a third more. */
#define HTTP_BODY_BYTES (LIMIT_FRAME_BYTES / 3 * 4)
/* Bodies of all requests that are not answered yet. */
#define HTTP_BODIES_BYTES (256u << 20)
/* Answers that are not written yet: above it there are no further ones. */
#define HTTP_ANSWERS_BYTES (256u << 20)
/* A client that vanished without a word is noticed after half a minute. */
#define HTTP_KEEP_IDLE_S     15
#define HTTP_KEEP_INTERVAL_S 5
#define HTTP_KEEP_COUNT      3
#define HTTP_ARENA_BYTES     (64u << 20)
/* Receives that wait inside the library. Further ones are parked, which costs each of them
 * a dozen system calls. */
#define HTTP_UNPARKED_MAX 64u

static uint64_t now_us(void)
{
    struct timespec t = {0};

    (void)clock_gettime(CLOCK_MONOTONIC, &t); /* it is always there */
    return (uint64_t)t.tv_sec * 1000000u + (uint64_t)t.tv_nsec / 1000u;
}

static void drop_body(struct exchange *x)
{
    x->http->body_bytes -= x->body.len;
    op_buffer_done(&x->body);
    x->request.body = (struct slice){0};
}

void exchange_free(struct exchange *x)
{
    x->socket->exchange = NULL;
    x->http->owed -= x->handed;
    x->http->answer_bytes -= x->answer_len;
    drop_body(x);
    op_buffer_done(&x->out);
    arena_done(&x->request.arena);
    if (x->response != NULL) {
        MHD_destroy_response(x->response);
    }
    free(x);
}

/* ---- waiting connections ---- */

void exchange_lose_client(struct exchange *x)
{
    x->request.gone = true;
    if (x->answered) {
        exchange_resume(x); /* a stream, which ends now */
    }
}

void exchange_suspend(struct exchange *x)
{
    x->suspended = true;
    MHD_suspend_connection(x->connection);
    if (x->socket->hung_up) {
        exchange_lose_client(x);
    }
}

void exchange_resume(struct exchange *x)
{
    x->suspended = false;
    x->http->resumed = true;
    MHD_resume_connection(x->connection);
}

/* ---- the library's callbacks ---- */

/* A request begins with its target, before anything of it is decoded. */
static void *on_target(void *ctx, const char *target, struct MHD_Connection *connection)
{
    struct http_socket *socket =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)
            ->socket_context;
    struct exchange *x = socket != NULL ? calloc(1, sizeof *x) : NULL;

    if (x == NULL) {
        return NULL;
    }
    x->http = ctx;
    x->connection = connection;
    x->socket = socket;
    socket->exchange = x;
    arena_init(&x->request.arena, HTTP_ARENA_BYTES);
    x->request.target = arena_copy(&x->request.arena, target, strlen(target) + 1);
    return x;
}

static bool exchange_begin(struct exchange *x, const char *path, const char *method)
{
    x->request.path = arena_copy(&x->request.arena, path, strlen(path) + 1);
    x->request.method = arena_copy(&x->request.arena, method, strlen(method) + 1);
    return x->request.target != NULL && x->request.path != NULL &&
           x->request.method != NULL;
}

static enum MHD_Result exchange_send(struct exchange *x)
{
    return MHD_queue_response(x->connection, x->code, x->response);
}

static void refuse_body(struct exchange *x)
{
    static const char large[] = "{\"status\":\"TooLarge\",\"message\":\"the request is "
                                "longer than this port takes\"}\n";
    static const char many[] =
        "{\"status\":\"RateLimited\",\"message\":\"too much is being sent and not read "
        "here: try again in a moment\"}\n";
    struct op_buffer body = {0};

    op_buffer_append(&body, x->too_large ? large : many,
                     x->too_large ? sizeof large - 1 : sizeof many - 1);
    http_answer(&x->request, x->too_large ? 413 : 429, "application/json", &body);
}

/* Keep what came of the body, within all bounds. What is refused is read to its end, so that
 * its client hears why. False: out of memory. */
static bool take_body(struct exchange *x, const char *data, size_t len)
{
    struct http *h = x->http;

    x->too_large = x->too_large || len > HTTP_BODY_BYTES - x->body.len;
    x->too_many = x->too_many || h->body_bytes + len > HTTP_BODIES_BYTES;
    if (x->too_large || x->too_many) {
        drop_body(x);
        return true;
    }
    op_buffer_append(&x->body, data, len);
    h->body_bytes += x->body.failed ? 0 : len;
    return !x->body.failed;
}

/* Without any, it asks for metrics or health: those answers are short, and needed most
 * when much is going on. */
static bool has_parameters(const struct exchange *x)
{
    return x->body.len > 0 || MHD_get_connection_values(
                                  x->connection, MHD_GET_ARGUMENT_KIND, NULL, NULL) > 0;
}

/* Such a client reads the refusal before it sends its body. */
static bool asks_to_send_too_much(const struct http_request *request)
{
    const char *expect = http_header(request, "Expect");
    const char *length;

    if (expect == NULL || strcasecmp(expect, "100-continue") != 0) {
        return false;
    }
    length = http_header(request, "Content-Length"); /* the library has checked it */
    return length != NULL && strtoull(length, NULL, 10) > HTTP_BODY_BYTES;
}

/* The request is whole, or refused before its body. */
static void hand_over(struct exchange *x)
{
    const union MHD_ConnectionInfo *head =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);
    struct http *h = x->http;

    x->socket->request_bytes += (head != NULL ? head->header_size : 0) + x->body.len;
    x->handed = true;
    x->handed_us = now_us();
    h->owed++;
    h->pending++;
    x->request.body = slice_of(x->body.data, x->body.len);
    x->too_many =
        x->too_many || (h->answer_bytes > HTTP_ANSWERS_BYTES && has_parameters(x));
    if (x->too_large || x->too_many) {
        refuse_body(x);
    } else {
        h->config.handle(h->config.ctx, &x->request);
    }
    if (x->request.waits) {
        drop_body(x);
    }
}

static enum MHD_Result on_request(void *ctx, struct MHD_Connection *connection,
                                  const char *path, const char *method,
                                  const char *version, const char *data, size_t *len,
                                  void **state)
{
    struct http *h = ctx;
    struct exchange *x = *state;

    (void)connection;
    if (x == NULL) {
        return MHD_NO; /* out of memory */
    }
    if (x->request.path == NULL) {
        if (!exchange_begin(x, path, method)) {
            return MHD_NO;
        }
        x->too_large = asks_to_send_too_much(&x->request);
        if (!x->too_large) {
            return MHD_YES;
        }
    }
    if (*len > 0) {
        size_t came = *len;

        *len = 0;
        return take_body(x, data, came) ? MHD_YES : MHD_NO;
    }
    if (!x->handed) {
        hand_over(x);
    }
    if (x->answered) {
        return exchange_send(x);
    }
    if (x->suspended) {
        return MHD_YES;
    }
    if (x->request.waits && h->waiting - h->parked > HTTP_UNPARKED_MAX &&
        http_socket_park(x, version)) {
        *state = NULL;
        return MHD_NO; /* the library closes its descriptor without a word */
    }
    exchange_suspend(x);
    return MHD_YES;
}

/* A request that was handed out has been answered by now: until then its connection is
 * suspended, and the library ends no suspended one. */
static void on_completed(void *ctx, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode why)
{
    struct exchange *x = *state;

    (void)ctx;
    (void)connection;
    if (x != NULL) {
        CHECK(!x->handed || x->answered);
        if (x->streaming) {
            exchange_stream_over(x, why != MHD_REQUEST_TERMINATED_COMPLETED_OK);
        }
        exchange_free(x);
        *state = NULL;
    }
}

/* Connections inherit these from the socket that listens. The probes find a client that
 * vanished while it waits: nobody writes to it. */
static void set_socket_options(int listen_fd)
{
    const struct {
        int level, name, value;
    } options[] = {{IPPROTO_TCP, TCP_NODELAY, 1},
                   {SOL_SOCKET, SO_KEEPALIVE, 1},
                   {IPPROTO_TCP, TCP_KEEPIDLE, HTTP_KEEP_IDLE_S},
                   {IPPROTO_TCP, TCP_KEEPINTVL, HTTP_KEEP_INTERVAL_S},
                   {IPPROTO_TCP, TCP_KEEPCNT, HTTP_KEEP_COUNT}};

    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        /* A socket without them works. */
        (void)setsockopt(listen_fd, options[i].level, options[i].name,
                         &options[i].value, sizeof options[i].value);
    }
}

static void on_connection(void *ctx, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode what)
{
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        const union MHD_ConnectionInfo *info =
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);

        *state = http_socket_open(ctx, info->connect_fd);
    } else {
        http_socket_close(*state);
    }
}

/* The library's own bound does not count parked connections. */
static enum MHD_Result on_accept(void *ctx, const struct sockaddr *address,
                                 socklen_t len)
{
    const struct http *h = ctx;

    (void)address;
    (void)len;
    return h->connections < h->connections_max ? MHD_YES : MHD_NO;
}

static void on_error(void *ctx, const char *format, va_list args)
{
    (void)ctx; /* faults of clients; each ends its own connection */
    (void)format;
    (void)args;
}

/* ---- for the loop ---- */

/* As many descriptors as the system lets us have; how many of them clients may take. */
static unsigned connections_max(void)
{
    struct rlimit files = {0};

    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    if (getrlimit(RLIMIT_NOFILE, &files) != 0 ||
        files.rlim_cur >= HTTP_CONNECTIONS + HTTP_FILES_LEFT) {
        return HTTP_CONNECTIONS;
    }
    return files.rlim_cur > 2 * HTTP_FILES_LEFT
               ? (unsigned)files.rlim_cur - HTTP_FILES_LEFT
               : (unsigned)files.rlim_cur / 2;
}

int http_open(const struct http_config *config, struct http **out)
{
    struct MHD_OptionItem tls[HTTP_TLS_OPTIONS] = {{MHD_OPTION_END, 0, NULL}};
    const union MHD_DaemonInfo *info;
    struct http *h = calloc(1, sizeof *h);

    if (h == NULL) {
        return HF_E_MEMORY_LOW;
    }
    h->config = *config;
    h->connections_max = connections_max();
    TAILQ_INIT(&h->timed);
    set_socket_options(config->listen_fd);
    h->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (config->tls) {
        http_tls_options(tls);
    }
    /* Without TURBO the library calls shutdown(2), which would end a parked copy, too. */
    h->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG |
            (config->tls ? MHD_USE_TLS : MHD_USE_TURBO),
        0, on_accept, h, on_request, h, MHD_OPTION_EXTERNAL_LOGGER, on_error, NULL,
        MHD_OPTION_LISTEN_SOCKET, config->listen_fd, MHD_OPTION_CONNECTION_LIMIT,
        h->connections_max, MHD_OPTION_CONNECTION_TIMEOUT, HTTP_TIMEOUT_S,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HTTP_CONNECTION_BYTES,
        MHD_OPTION_URI_LOG_CALLBACK, on_target, h, MHD_OPTION_NOTIFY_COMPLETED,
        on_completed, h, MHD_OPTION_NOTIFY_CONNECTION, on_connection, h,
        MHD_OPTION_ARRAY, tls, MHD_OPTION_END);
    info = h->daemon == NULL ? NULL
                             : MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    h->library_fd = info == NULL ? -1 : info->epoll_fd;
    if (h->epoll_fd < 0 || h->library_fd < 0) {
        http_close(h);
        return HF_E_IO;
    }
    *out = h;
    return HF_OK;
}

void http_close(struct http *h)
{
    if (h == NULL) {
        return;
    }
    CHECK(h->pending == 0);
    http_sockets_expire(h, INT64_MAX);
    if (h->daemon != NULL) {
        MHD_stop_daemon(h->daemon);
    }
    if (h->epoll_fd >= 0) {
        (void)close(h->epoll_fd); /* nothing was written to it */
    }
    free(h);
}

void http_stop(struct http *h)
{
    MHD_socket fd = MHD_quiesce_daemon(h->daemon);

    h->stopping = true;
    if (fd != MHD_INVALID_SOCKET) {
        (void)close(fd); /* it only listened */
    }
    for (struct exchange *x = h->streams; x != NULL; x = x->next) {
        x->writer.stop(x->writer.ctx);
    }
}

size_t http_owed(const struct http *h)
{
    return h->owed;
}

size_t http_pending(const struct http *h)
{
    return h->pending;
}

size_t http_waiting(const struct http *h)
{
    return h->waiting;
}

size_t http_parked(const struct http *h)
{
    return h->parked;
}

size_t http_streams(const struct http *h)
{
    return h->stream_count;
}

size_t http_connections(const struct http *h)
{
    return h->connections;
}

static int library_timeout_ms(struct http *h)
{
    MHD_UNSIGNED_LONG_LONG timeout_ms;

    if (h->resumed) {
        return 0;
    }
    if (MHD_get_timeout(h->daemon, &timeout_ms) != MHD_YES) {
        return -1;
    }
    return timeout_ms < 60000 ? (int)timeout_ms : 60000;
}

int http_watch(struct http *h, struct pollfd fds[HTTP_DESCRIPTORS])
{
    int timeout_ms = library_timeout_ms(h);

    fds[0] = (struct pollfd){.fd = h->library_fd, .events = POLLIN};
    fds[1] = (struct pollfd){.fd = h->epoll_fd, .events = POLLIN};
    /* A parked socket may expire a second late. */
    return !TAILQ_EMPTY(&h->timed) && (timeout_ms < 0 || timeout_ms > 1000)
               ? 1000
               : timeout_ms;
}

void http_notice(struct http *h, const struct pollfd fds[HTTP_DESCRIPTORS])
{
    if (fds[1].revents != 0) {
        http_sockets_turn(h);
    }
    http_sockets_expire(h, clock_mono_ms());
}

void http_turn(struct http *h, const struct pollfd fds[HTTP_DESCRIPTORS])
{
    /* At its bound the library stops listening, and begins again only when it runs. */
    bool crowded = h->connections >= h->connections_max;

    if (fds[0].revents != 0 || library_timeout_ms(h) == 0) {
        h->resumed = false;
        (void)MHD_run(h->daemon); /* fails only without epoll */
        h->resumed = h->resumed || (crowded && h->connections < h->connections_max);
    }
}

/* ---- for whoever answers ---- */

const char *http_header(const struct http_request *request, const char *name)
{
    return MHD_lookup_connection_value(exchange_of(request)->connection,
                                       MHD_HEADER_KIND, name);
}

const char *http_parameter(const struct http_request *request, const char *name)
{
    return MHD_lookup_connection_value(exchange_of(request)->connection,
                                       MHD_GET_ARGUMENT_KIND, name);
}

/* Borrows both texts until the answer. */
static void add_header(struct exchange *x, const char *name, const char *value)
{
    CHECK(x->headers < HTTP_HEADERS);
    x->names[x->headers] = name;
    x->values[x->headers++] = value;
}

void http_add_header(struct http_request *request, const char *name, const char *value)
{
    const char *copy = arena_copy(&request->arena, value, strlen(value) + 1);

    if (copy != NULL) { /* a header that finds no memory is left out */
        add_header(exchange_of(request), name, copy);
    }
}

void http_wait(struct http_request *request)
{
    exchange_of(request)->http->waiting += !request->waits;
    request->waits = true;
}

const bool *http_stops(const struct http_request *request)
{
    return &exchange_of(request)->http->stopping;
}

void http_answer_text(struct http_request *request, unsigned code, const char *text)
{
    struct op_buffer body = {0};

    op_buffer_append(&body, text, strlen(text));
    op_buffer_append(&body, "\n", 1);
    http_answer(request, code, "text/plain; charset=utf-8", &body);
}

static void note_answer(struct exchange *x, unsigned code, const char *type)
{
    add_header(x, "Content-Type", type);
    add_header(x, "Cache-Control", "no-store");
    add_header(x, "X-Content-Type-Options", "nosniff");
    x->code = code;
    x->answered = true;
    x->http->pending--;
    x->http->waiting -= x->request.waits;
    x->http->config.answered(x->http->config.ctx, &x->request, x->code,
                             now_us() - x->handed_us);
}

void exchange_answer(struct exchange *x, unsigned code, const char *type,
                     struct MHD_Response *response)
{
    CHECK(response != NULL); /* some hundred bytes: the process is at its end */
    note_answer(x, code, type);
    x->response = response;
    for (unsigned i = 0; i < x->headers; i++) {
        /* A header that finds no memory is left out. */
        (void)MHD_add_response_header(response, x->names[i], x->values[i]);
    }
    if (x->suspended) {
        exchange_resume(x);
    }
}

void http_answer(struct http_request *request, unsigned code, const char *type,
                 struct op_buffer *body)
{
    static const char busy[] = "{\"status\":\"MemoryLow\"}\n";
    struct exchange *x = exchange_of(request);

    CHECK(x->handed && !x->answered);
    if (body->failed) {
        op_buffer_done(body);
        op_buffer_append(body, busy, sizeof busy - 1); /* or the code says it alone */
        code = MHD_HTTP_SERVICE_UNAVAILABLE;
    }
    x->answer_len = body->len;
    x->http->answer_bytes += body->len;
    if (x->connection == NULL) {
        note_answer(x, code, type);
        http_socket_answer(x, slice_of(body->data, body->len));
        op_buffer_done(body);
    } else {
        exchange_answer(x, code, type,
                        MHD_create_response_from_buffer(body->len, body->data,
                                                        MHD_RESPMEM_MUST_FREE));
        *body = (struct op_buffer){0};
    }
}
