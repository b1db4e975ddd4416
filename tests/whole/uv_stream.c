/* uv_stream.c: connections and pipes of the simulated libuv; see loop.h. */
#include "tests/whole/uv_inside.h"

#include "proto/check.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define READS_MAX 32

struct write {
    struct write *next;
    uv_write_t *request;
    uv_write_cb done;
    size_t len, sent;
    uint8_t data[];
};

/* ---- streams ---- */

static void on_stream(void *ctx);

/* Something happened to its end of a connection. */
static void on_notify(void *ctx)
{
    struct handle *h = ctx;

    if (!h->posted && !h->closing) {
        h->posted = true;
        loop_post(h->uv->loop, on_stream, h);
    }
}

int uv_tcp_init(uv_loop_t *loop, uv_tcp_t *tcp)
{
    (void)handle_begin(loop, tcp, UV_TCP);
    tcp->write_queue_size = 0;
    return 0;
}

int uv_tcp_bind(uv_tcp_t *tcp, const struct sockaddr *address, unsigned flags)
{
    (void)flags;
    handle_of(tcp)->port =
        ntohs(((const struct sockaddr_in *)(const void *)address)->sin_port);
    return 0;
}

int uv_listen(uv_stream_t *stream, int backlog, uv_connection_cb run)
{
    struct handle *h = handle_of(stream);

    (void)backlog;
    h->on_connection = run;
    h->end = net_listen(h->port, on_notify, h);
    return 0;
}

int uv_accept(uv_stream_t *listener, uv_stream_t *client)
{
    struct handle *h = handle_of(client);
    struct handle *from = handle_of(listener);

    h->end = net_accept(from->end, on_notify, h);
    from->offered = false;
    if (net_readable(from->end)) {
        on_notify(from);
    }
    return h->end != NULL ? 0 : UV_EAGAIN;
}

int uv_tcp_connect(uv_connect_t *request, uv_tcp_t *tcp, const struct sockaddr *address,
                   uv_connect_cb run)
{
    struct handle *h = handle_of(tcp);
    const struct sockaddr_in *in = (const void *)address;

    request->handle = (uv_stream_t *)tcp;
    h->connect = request;
    h->on_connect = run;
    h->end = net_connect(loop_host(tcp->loop), ntohs(in->sin_port), on_notify, h);
    return 0;
}

int uv_read_start(uv_stream_t *stream, uv_alloc_cb room, uv_read_cb run)
{
    struct handle *h = handle_of(stream);

    if (h->closing) {
        return UV_EINVAL;
    }
    h->on_room = room;
    h->on_read = run;
    h->active = true;
    if (h->end != NULL && net_readable(h->end)) {
        on_notify(h);
    }
    return 0;
}

int uv_read_stop(uv_stream_t *stream)
{
    handle_of(stream)->active = false;
    return 0;
}

static void read_stream(struct handle *h)
{
    uv_stream_t *stream = (uv_stream_t *)h->uv;

    for (int i = 0; i < READS_MAX && h->active && !h->closing; i++) {
        uv_buf_t buf = uv_buf_init(NULL, 0);
        ssize_t n;

        if (!net_readable(h->end)) {
            return;
        }
        h->on_room(h->uv, 65536, &buf);
        if (buf.base == NULL || buf.len == 0) {
            h->on_read(stream, UV_ENOBUFS, &buf);
            return;
        }
        n = net_receive(h->end, buf.base, buf.len);
        if (n <= 0) {
            h->active = false;
            h->on_read(stream, n == 0 ? UV_EOF : n, &buf);
            return;
        }
        h->on_read(stream, n, &buf);
    }
    if (h->active && !h->closing && net_readable(h->end)) {
        on_notify(h);
    }
}

/* ---- the pipe to a job: a real one, which the job reads when it is its turn ---- */

static struct task *readers[64]; /* of jobs that found their pipe empty */

static void wake_readers(void)
{
    for (size_t i = 0; i < sizeof readers / sizeof readers[0]; i++) {
        if (readers[i] != NULL) {
            task_wake(readers[i]);
            readers[i] = NULL;
        }
    }
}

static ssize_t write_pipe(struct handle *h, const void *data, size_t len)
{
    ssize_t n = write(h->pipe, data, len);

    wake_readers();
    if (n < 0 && errno == EAGAIN) {
        clockwork_after(1, on_notify, h); /* when it has been read */
        return 0;
    }
    return n < 0 ? -errno : n;
}

ssize_t __real_read(int fd, void *data, size_t len);
ssize_t __wrap_read(int fd, void *data, size_t len);
int __real_poll(struct pollfd *fds, nfds_t count, int timeout_ms);

ssize_t __wrap_read(int fd, void *data, size_t len)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};

    while (task_current() != NULL && __real_poll(&p, 1, 0) == 0) {
        size_t i = 0;

        while (readers[i] != NULL) {
            i++;
            CHECK(i < sizeof readers / sizeof readers[0]);
        }
        readers[i] = task_current();
        task_wait(INT64_MAX);
    }
    return __real_read(fd, data, len);
}

static void cancel_writes(struct handle *h, int status)
{
    while (h->writes != NULL) {
        struct write *w = h->writes;

        h->writes = w->next;
        w->done(w->request, status);
        free(w);
    }
    h->writes_end = &h->writes;
}

/* What the socket takes of what is queued. */
static void flush_stream(struct handle *h)
{
    uv_stream_t *stream = (uv_stream_t *)h->uv;

    while (h->writes != NULL && !h->closing) {
        struct write *w = h->writes;
        ssize_t n = 0;

        if (w->sent < w->len && h->pipe >= 0) {
            n = write_pipe(h, w->data + w->sent, w->len - w->sent);
        } else if (w->sent < w->len) {
            n = net_send(h->end, w->data + w->sent, w->len - w->sent);
        }
        if (n < 0) {
            cancel_writes(h, (int)n);
            return;
        }
        w->sent += (size_t)n;
        stream->write_queue_size -= (size_t)n;
        if (w->sent < w->len) {
            return;
        }
        h->writes = w->next;
        if (h->writes == NULL) {
            h->writes_end = &h->writes;
        }
        w->done(w->request, 0);
        free(w);
    }
    if (h->shutdown != NULL && h->writes == NULL && !h->closing) {
        uv_shutdown_t *shutdown = h->shutdown;

        h->shutdown = NULL;
        net_finish(h->end);
        h->on_shutdown(shutdown, 0);
    }
}

static void accept_stream(struct handle *h)
{
    while (!h->closing && !h->offered && net_readable(h->end)) {
        h->offered = true;
        h->on_connection((uv_stream_t *)h->uv, 0);
    }
}

static void on_stream(void *ctx)
{
    struct handle *h = ctx;

    h->posted = false;
    if (h->pipe >= 0 && !h->closing) {
        flush_stream(h);
        return;
    }
    if (h->closing || net_connecting(h->end)) {
        return;
    }
    if (h->on_connection != NULL) {
        accept_stream(h);
        return;
    }
    if (h->connect != NULL) {
        uv_connect_t *connect = h->connect;

        h->connect = NULL;
        h->on_connect(connect, -net_error(h->end));
    }
    flush_stream(h);
    read_stream(h);
}

int uv_try_write(uv_stream_t *stream, const uv_buf_t bufs[], unsigned count)
{
    struct handle *h = handle_of(stream);
    size_t sent = 0;

    if (h->writes != NULL || h->connect != NULL) {
        return UV_EAGAIN;
    }
    for (unsigned i = 0; i < count; i++) {
        ssize_t n = bufs[i].len > 0 ? net_send(h->end, bufs[i].base, bufs[i].len) : 0;

        if (n < 0) {
            return (int)n;
        }
        sent += (size_t)n;
        if ((size_t)n < bufs[i].len) {
            break;
        }
    }
    return sent > 0 ? (int)sent : UV_EAGAIN;
}

int uv_write(uv_write_t *request, uv_stream_t *stream, const uv_buf_t bufs[],
             unsigned count, uv_write_cb done)
{
    struct handle *h = handle_of(stream);
    struct write *w;
    size_t len = 0;

    for (unsigned i = 0; i < count; i++) {
        len += bufs[i].len;
    }
    w = malloc(sizeof *w + len);
    CHECK(w != NULL);
    *w = (struct write){.request = request, .done = done};
    request->handle = stream;
    for (unsigned i = 0; i < count; i++) {
        if (bufs[i].len > 0) {
            memcpy(w->data + w->len, bufs[i].base, bufs[i].len);
        }
        w->len += bufs[i].len;
    }
    stream->write_queue_size += len;
    *h->writes_end = w;
    h->writes_end = &w->next;
    on_notify(h);
    return 0;
}

int uv_pipe_init(uv_loop_t *loop, uv_pipe_t *pipe, int ipc)
{
    (void)ipc;
    (void)handle_begin(loop, pipe, UV_NAMED_PIPE);
    pipe->write_queue_size = 0;
    return 0;
}

int uv_pipe_open(uv_pipe_t *pipe, uv_file file)
{
    CHECK(fcntl(file, F_SETFL, O_NONBLOCK) == 0);
    handle_of(pipe)->pipe = file;
    return 0;
}

int uv_shutdown(uv_shutdown_t *request, uv_stream_t *stream, uv_shutdown_cb done)
{
    struct handle *h = handle_of(stream);

    request->handle = stream;
    h->shutdown = request;
    h->on_shutdown = done;
    on_notify(h);
    return 0;
}

size_t uv_stream_get_write_queue_size(const uv_stream_t *stream)
{
    return stream->write_queue_size;
}

/* ---- the end ---- */

void stream_cancel(struct handle *h)
{
    if (h->connect != NULL) {
        uv_connect_t *connect = h->connect;

        h->connect = NULL;
        h->on_connect(connect, UV_ECANCELED);
    }
    cancel_writes(h, UV_ECANCELED);
    if (h->shutdown != NULL) {
        uv_shutdown_t *shutdown = h->shutdown;

        h->shutdown = NULL;
        h->on_shutdown(shutdown, UV_ECANCELED);
    }
}

void stream_close(struct handle *h)
{
    if (h->end != NULL) {
        net_close(h->end);
    }
    if (h->pipe >= 0) {
        CHECK(close(h->pipe) == 0);
        h->pipe = -1;
        wake_readers();
    }
}

/* ---- names and options ---- */

int uv_tcp_nodelay(uv_tcp_t *tcp, int on)
{
    (void)tcp;
    (void)on;
    return 0;
}

int uv_tcp_keepalive(uv_tcp_t *tcp, int on, unsigned delay_s)
{
    (void)tcp;
    (void)on;
    (void)delay_s;
    return 0;
}

int uv_fileno(const uv_handle_t *handle, uv_os_fd_t *fd)
{
    (void)handle;
    (void)fd;
    return UV_EBADF; /* options of sockets: net.c has its own */
}

int uv_tcp_getpeername(const uv_tcp_t *tcp, struct sockaddr *name, int *len)
{
    struct sockaddr_in in = {.sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    (void)tcp;
    CHECK(*len >= (int)sizeof in);
    memcpy(name, &in, sizeof in);
    *len = sizeof in;
    return 0;
}

int uv_ip4_addr(const char *ip, int port, struct sockaddr_in *out)
{
    *out =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    return inet_pton(AF_INET, ip, &out->sin_addr) == 1 ? 0 : UV_EINVAL;
}

int uv_ip6_addr(const char *ip, int port, struct sockaddr_in6 *out)
{
    (void)ip;
    (void)port;
    (void)out;
    return UV_EINVAL;
}

int uv_ip4_name(const struct sockaddr_in *in, char *out, size_t size)
{
    return inet_ntop(AF_INET, &in->sin_addr, out, (socklen_t)size) != NULL ? 0
                                                                           : UV_ENOSPC;
}

int uv_ip6_name(const struct sockaddr_in6 *in, char *out, size_t size)
{
    (void)in;
    (void)out;
    (void)size;
    return UV_EINVAL;
}
