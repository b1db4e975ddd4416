/* stream.c: see stream.h.
 *
 * Streams are closed only by net_flush and net_streams_close, and freed by libuv's close
 * callback. An owner may therefore finish any stream from within any event. A borrowed
 * stream is the exception: it is closed at once, and finished only outside of events. */
#include "broker/gateway/net/stream.h"

#include "broker/gateway/net/server_tls.h"
#include "broker/gateway/net/unserved.h"
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/tls.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <utlist.h>

#define READ_BYTES     (16u << 10)
#define READS_PER_TURN 32
#define KEPT_BYTES     4096u /* a larger output buffer is freed when it is empty */
#define TLS_FIRST_BYTE 0x16

struct net_stream {
    uv_poll_t poll;
    int fd;
    int polled; /* the events that libuv watches for */
    struct listener *listener;
    struct net_stream *prev, *next;
    struct net_stream *prev_woken, *next_woken; /* prev_woken is NULL unless woken */
    const struct net_stream_events *events;     /* NULL: finishing */
    void *ctx;
    struct visitor_socket client;

    struct tls *tls; /* NULL: plain text, or not known yet */
    struct op_buffer
        plaintext; /* output for TLS, so that small writes share a record */
    struct op_buffer out;
    size_t written;      /* of `out` */
    int64_t deadline_ms; /* by which the client must take more output; 0: none waits */

    bool borrowed;   /* libmicrohttpd owns the socket */
    bool heard;      /* the client has sent something */
    bool undecided;  /* the first byte will tell whether the client speaks TLS */
    bool paused;     /* by the owner */
    bool hung_up;    /* the client's FIN has arrived */
    bool ended;      /* and all input before it was read */
    bool shut_down;  /* our FIN was sent */
    bool expect_ack; /* output may be unacknowledged */
    bool flushing;   /* the owner's `flush` runs */
    bool failed;
    bool failure_told;
};

static void on_poll(uv_poll_t *poll, int status, int events);

static size_t unsent(const struct net_stream *s)
{
    return s->out.len - s->written + s->plaintext.len +
           (s->tls != NULL ? tls_out(s->tls)->len : 0);
}

static bool wants_input(const struct net_stream *s)
{
    /* A finishing stream discards input: closing with unread input would reset the
     * connection, and the client could lose the last output. */
    return !s->borrowed && !s->ended &&
           (s->events == NULL || (!s->paused && unsent(s) < NET_UNSENT_BYTES));
}

static void fail(struct net_stream *s)
{
    s->failed = true;
    net_stream_wake(s);
}

static void update_poll(struct net_stream *s)
{
    int events = wants_input(s) ? UV_READABLE : s->hung_up ? 0 : UV_DISCONNECT;

    events = s->failed ? 0 : events | (s->written < s->out.len ? UV_WRITABLE : 0);
    if (events != s->polled) {
        s->polled = events;
        CHECK(uv_poll_start(&s->poll, events, on_poll) == 0);
    }
}

/* ---- reading ---- */

static bool deliver(struct net_stream *s, const uint8_t *data, size_t len)
{
    return s->events == NULL || s->events->read(s->ctx, data, len);
}

static void end_input(struct net_stream *s)
{
    s->hung_up = true;
    s->ended = true;
    if (s->events != NULL) {
        s->events->ended(s->ctx);
    }
}

static bool decrypt(struct net_stream *s, const uint8_t *data, size_t len)
{
    uint8_t plain[READ_BYTES];
    bool more = true;
    size_t n;
    int rc;

    tls_feed(s->tls, data, len);
    while ((rc = tls_read(s->tls, plain, sizeof plain, &n)) == HF_OK && n > 0) {
        if (s->client.tls_version == NULL) {
            tls_agreed(s->tls, &s->client.tls_version, &s->client.tls_cipher);
        }
        more = deliver(s, plain, n);
    }
    if (rc == HF_E_CLOSED) {
        end_input(s);
    } else if (rc != HF_OK) {
        fail(s);
    }
    return more && rc == HF_OK;
}

/* Returns whether more input may be read in this turn. */
static bool take_input(struct net_stream *s, const uint8_t *data, size_t len)
{
    if (s->events == NULL) {
        return true;
    }
    if (!s->heard && !s->listener->remoting &&
        net_unserved(slice_of(data, len), s->listener->name, s->client.host, &s->out)) {
        s->ended = true;
        fail(s); /* the rejection is still written */
        return false;
    }
    s->heard = true;
    if (s->undecided) {
        if (data[0] == TLS_FIRST_BYTE) {
            s->tls = tls_open(server_tls_context(), TLS_ACCEPT, NULL);
        }
        if (s->tls == NULL && (data[0] == TLS_FIRST_BYTE || !s->listener->plain)) {
            s->ended = true;
            fail(s);
            return false;
        }
        s->undecided = false;
    }
    s->listener->had_input = true;
    return s->tls != NULL ? decrypt(s, data, len) : deliver(s, data, len);
}

static void read_input(struct net_stream *s)
{
    uint8_t data[READ_BYTES];

    for (int i = 0; (i < READS_PER_TURN || s->failed) && wants_input(s); i++) {
        ssize_t n = recv(s->fd, data, sizeof data, 0);

        if (n == 0 && !s->failed) {
            end_input(s);
        } else if (n < 0 && errno != EAGAIN && errno != EINTR) {
            fail(s);
        }
        if (n <= 0 || !take_input(s, data, (size_t)n) || (size_t)n < sizeof data) {
            return;
        }
    }
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct net_stream *s = poll->data;

    if (status < 0) {
        s->polled = 0; /* libuv has stopped the handle */
        fail(s);
    } else if ((events & UV_READABLE) != 0) {
        read_input(s);
    } else if ((events & UV_DISCONNECT) != 0) {
        s->hung_up = true;
        if (s->borrowed) {
            end_input(s);
        }
    }
    net_stream_wake(s);
}

/* ---- writing ---- */

static void encrypt_output(struct net_stream *s)
{
    struct op_buffer *records = tls_out(s->tls);

    if (s->plaintext.failed ||
        (s->plaintext.len > 0 &&
         tls_write(s->tls, s->plaintext.data, s->plaintext.len) != HF_OK)) {
        fail(s);
    }
    op_buffer_done(&s->plaintext);
    if (s->out.len == 0 && !s->out.failed && records->len > 0) {
        struct op_buffer empty = s->out;

        s->out = *records; /* saves a copy */
        *records = empty;
    }
    op_buffer_append(&s->out, records->data, records->len);
    op_buffer_done(records);
}

/* Drop what was written, so that a client that reads slowly cannot grow the buffer. */
static void compact_output(struct net_stream *s)
{
    if (s->written > s->out.len / 2) {
        s->out.len -= s->written;
        memmove(s->out.data, s->out.data + s->written, s->out.len);
        s->written = 0;
    }
    if (s->out.len == 0 && s->out.capacity > KEPT_BYTES) {
        op_buffer_done(&s->out);
    }
}

void net_stream_write(struct net_stream *s)
{
    bool was_full = unsent(s) >= NET_UNSENT_BYTES;
    ssize_t n;

    if (s->tls != NULL) {
        encrypt_output(s);
    }
    if (s->out.failed) {
        op_buffer_done(&s->out);
        s->written = 0;
        (void)shutdown(s->fd, SHUT_WR); /* later output must not follow the gap */
        fail(s);
    }
    if (s->written == s->out.len) {
        return;
    }
    n = send(s->fd, s->out.data + s->written, s->out.len - s->written, MSG_NOSIGNAL);
    if (n > 0) {
        s->written += (size_t)n;
        s->expect_ack = true;
        s->deadline_ms = 0;
        compact_output(s);
    } else if (errno != EAGAIN && errno != EINTR && !s->failed) {
        fail(s);
    }
    if (was_full && unsent(s) < NET_UNSENT_BYTES) {
        net_stream_wake(s);
    }
}

void net_stream_add(struct net_stream *s, const void *data, size_t len)
{
    CHECK(s->events != NULL);
    CHECK(!s->borrowed);
    op_buffer_append(s->tls != NULL ? &s->plaintext : &s->out, data, len);
    if (!s->flushing) {
        net_stream_wake(s);
    }
}

/* ---- opening and closing ---- */

struct net_stream *net_stream_open(struct listener *listener, int fd,
                                   const struct net_stream_events *events, void *ctx)
{
    struct net_stream *s = calloc(1, sizeof *s);

    if (s == NULL || uv_poll_init(listener->net->loop, &s->poll, fd) != 0) {
        free(s);
        return NULL;
    }
    s->poll.data = s;
    s->fd = fd;
    s->listener = listener;
    s->events = events;
    s->ctx = ctx;
    s->borrowed = events->read == NULL;
    s->undecided = listener->tls;
    visitor_socket_init(&s->client, fd);
    DL_APPEND(listener->streams, s);
    listener->connections++;
    update_poll(s);
    return s;
}

static void unwake(struct net_stream *s)
{
    DL_DELETE2(s->listener->net->woken, s, prev_woken, next_woken);
    s->prev_woken = NULL;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void stream_close(struct net_stream *s)
{
    CHECK(s->events == NULL);
    if (s->prev_woken != NULL) {
        unwake(s);
    }
    DL_DELETE(s->listener->streams, s);
    s->listener->connections--;
    uv_close((uv_handle_t *)&s->poll, on_closed);
    if (!s->borrowed) {
        (void)close(s->fd); /* the output was delivered, or cannot be */
    }
    tls_close(s->tls);
    op_buffer_done(&s->plaintext);
    op_buffer_done(&s->out);
    net_resume(s->listener->net);
}

/* Bytes that the kernel has taken and the client has not acknowledged. */
static int unacknowledged(const struct net_stream *s)
{
    int bytes = 0;

    return ioctl(s->fd, SIOCOUTQ, &bytes) == 0 ? bytes : 0;
}

/* libmicrohttpd closes a socket as soon as the kernel has the output. A stop waits until the
 * client has it, so a copy of the socket finishes like any other stream. */
static void finish_copy(const struct net_stream *s)
{
    static const struct net_stream_events none = {0};
    int fd = fcntl(s->fd, F_DUPFD_CLOEXEC, 0);
    struct net_stream *copy =
        fd >= 0 ? net_stream_open(s->listener, fd, &none, NULL) : NULL;

    if (copy != NULL) {
        copy->borrowed = false;
        copy->events = NULL;
        net_stream_wake(copy);
    } else if (fd >= 0) {
        (void)close(fd); /* the kernel still tries to deliver */
    }
}

void net_stream_finish(struct net_stream *s)
{
    if (s == NULL) {
        return;
    }
    CHECK(s->events != NULL);
    s->events = NULL;
    visitor_socket_done(&s->client);
    if (s->borrowed) {
        if (s->listener->net->stopping && !s->failed && unacknowledged(s) > 0) {
            finish_copy(s);
        }
        stream_close(s); /* libuv must forget the descriptor before it is closed */
    } else {
        net_stream_wake(s);
    }
}

/* Returns whether a finishing stream can be closed without losing output. */
static bool drain(struct net_stream *s)
{
    if (s->failed || (unsent(s) == 0 && (s->ended || unacknowledged(s) == 0))) {
        return true;
    }
    if (unsent(s) == 0 && !s->shut_down) {
        s->shut_down = true;
        (void)shutdown(s->fd, SHUT_WR); /* an error shows at the next poll */
    }
    return false;
}

/* ---- the end of a turn ---- */

static void report_failure(struct net_stream *s)
{
    s->failure_told = true;
    /* Requests that arrived before the connection broke still count. */
    if (s->tls == NULL) {
        read_input(s);
    }
    if (s->events != NULL) {
        s->events->failed(s->ctx);
    }
}

static void flush(struct net_stream *s)
{
    unwake(s);
    if (s->events != NULL && s->events->flush != NULL && !s->failed) {
        s->flushing = true;
        s->events->flush(s->ctx);
        s->flushing = false;
    }
    net_stream_write(s); /* also after a failure: a TLS alert tells the client why */
    if (s->events != NULL && s->failed && !s->failure_told) {
        report_failure(s);
    }
    if (s->events == NULL && drain(s)) {
        stream_close(s);
    } else {
        update_poll(s);
    }
}

void net_flush(struct net *net)
{
    while (net->woken != NULL) {
        flush(net->woken);
    }
}

void net_stream_wake(struct net_stream *s)
{
    if (s->prev_woken == NULL) {
        DL_APPEND2(s->listener->net->woken, s, prev_woken, next_woken);
    }
}

/* ---- timeouts ---- */

/* The kernel sends no keep-alive probes while output is unacknowledged, and retransmits
 * for a quarter of an hour. TCP_USER_TIMEOUT would end that, but would give a client that
 * only reads slowly the same short time. */
static bool has_vanished(struct net_stream *s)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;

    s->expect_ack = s->expect_ack && unacknowledged(s) > 0;
    return s->expect_ack &&
           getsockopt(s->fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           info.tcpi_retransmits > 1 &&
           info.tcpi_last_ack_recv >= s->listener->net->timeout_ms / 2;
}

static bool has_stalled(struct net_stream *s, int64_t now_ms)
{
    /* The kernel reports a writable socket only when much of its buffer is free. */
    net_stream_write(s);
    if (unsent(s) == 0 && s->events != NULL) {
        return false;
    }
    net_stream_wake(s);
    if (s->deadline_ms == 0) {
        s->deadline_ms = now_ms + s->listener->net->timeout_ms;
    }
    return now_ms >= s->deadline_ms;
}

void net_stream_abort(struct net_stream *s)
{
    (void)shutdown(s->fd, SHUT_RDWR); /* libmicrohttpd learns of it this way, too */
    fail(s);
}

void net_streams_tick(struct net *net)
{
    int64_t now_ms = clock_mono_ms();

    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        for (struct net_stream *s = l->streams; s != NULL; s = s->next) {
            if (!s->failed && (has_vanished(s) || has_stalled(s, now_ms))) {
                net_stream_abort(s);
            } else if (s->events != NULL && s->events->tick != NULL) {
                s->events->tick(s->ctx, now_ms);
            }
        }
    }
}

void net_streams_drain(struct net *net)
{
    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        for (struct net_stream *s = l->streams; s != NULL; s = s->next) {
            if (s->events != NULL && s->events->drain != NULL) {
                s->events->drain(s->ctx);
            }
        }
    }
}

void net_streams_stop(struct net *net)
{
    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        for (struct net_stream *s = l->streams; s != NULL; s = s->next) {
            if (s->events != NULL && s->events->stop != NULL) {
                s->events->stop(s->ctx);
            }
        }
    }
}

bool net_is_busy(const struct net *net)
{
    for (const struct listener *l = net->listeners; l != NULL; l = l->next) {
        for (const struct net_stream *s = l->streams; s != NULL; s = s->next) {
            if (!s->borrowed || (!s->failed && unacknowledged(s) > 0)) {
                return true;
            }
        }
    }
    return false;
}

void net_streams_close(struct net *net)
{
    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        while (l->streams != NULL) {
            net_stream_write(l->streams);
            stream_close(l->streams);
        }
    }
}

/* ---- for the owner ---- */

void net_stream_pause(struct net_stream *s, bool paused)
{
    if (s->paused != paused) {
        s->paused = paused;
        net_stream_wake(s);
    }
}

void net_stream_expect_ack(struct net_stream *s)
{
    s->expect_ack = true;
}

void net_stream_limit_buffer(struct net_stream *s, int bytes)
{
    /* The default size works too. */
    (void)setsockopt(s->fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
}

bool net_stream_is_writable(const struct net_stream *s)
{
    return !s->undecided && (s->tls == NULL || tls_established(s->tls)) &&
           unsent(s) < NET_UNSENT_BYTES;
}

size_t net_stream_unsent_bytes(const struct net_stream *s)
{
    return unsent(s);
}

void net_stream_local_address(const struct net_stream *s, struct net_address *out)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } a = {.v6 = {0}};
    socklen_t len = sizeof a;
    char host[INET6_ADDRSTRLEN] = "";

    (void)getsockname(s->fd, &a.any, &len); /* it stays all zeros */
    *out = (struct net_address){.ip_len = 4, .port = ntohs(a.v4.sin_port)};
    if (a.any.sa_family != AF_INET6) {
        memcpy(out->ip, &a.v4.sin_addr, 4);
    } else {
        out->ip_len = IN6_IS_ADDR_V4MAPPED(&a.v6.sin6_addr) ? 4 : 16;
        memcpy(out->ip, a.v6.sin6_addr.s6_addr + 16 - out->ip_len, out->ip_len);
    }
    (void)inet_ntop(out->ip_len == 4 ? AF_INET : AF_INET6, out->ip, host, sizeof host);
    (void)snprintf(out->text, sizeof out->text, out->ip_len == 4 ? "%s:%u" : "[%s]:%u",
                   host, out->port);
}

struct visitor_socket *net_stream_client(struct net_stream *s)
{
    return &s->client;
}
