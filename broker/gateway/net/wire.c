/* wire.c: see wire.h. */
#include "broker/gateway/net/wire.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#define READ_BYTES (16u << 10)
#define TLS_FIRST  0x16

void wire_open(struct wire *w, int fd, struct tls_context *context, bool plain)
{
    *w = (struct wire){.fd = fd, .context = context, .plain = plain};
}

void wire_close(struct wire *w)
{
    tls_close(w->tls);
    op_buffer_done(&w->unsealed);
    op_buffer_done(&w->out);
    (void)close(w->fd); /* whatever was not sent is lost anyway */
}

/* The first byte of TLS is that of its handshake; HTTP/2 begins with a P. */
static int hear(struct wire *w, uint8_t first)
{
    w->heard = true;
    if (first != TLS_FIRST) {
        return w->plain ? HF_OK : HF_E_PROTOCOL;
    }
    w->tls = tls_open(w->context, TLS_ACCEPT, NULL);
    return w->tls != NULL ? HF_OK : HF_E_MEMORY_LOW;
}

static int take_tls(struct wire *w, const uint8_t *data, size_t len, wire_take_fn take,
                    void *ctx)
{
    uint8_t room[READ_BYTES];
    size_t n;
    int rc;

    tls_feed(w->tls, data, len);
    do {
        rc = tls_read(w->tls, room, sizeof room, &n);
        if (rc == HF_OK && n > 0 && !take(ctx, room, n)) {
            rc = HF_E_PROTOCOL;
        }
    } while (rc == HF_OK && n > 0);
    return rc;
}

int wire_read(struct wire *w, wire_take_fn take, void *ctx, bool *more)
{
    uint8_t room[READ_BYTES];
    ssize_t n = recv(w->fd, room, sizeof room, 0);
    int rc;

    *more = n == (ssize_t)sizeof room;
    if (n <= 0) {
        return n < 0 && (errno == EAGAIN || errno == EINTR) ? HF_OK : HF_E_CLOSED;
    }
    rc = w->heard ? HF_OK : hear(w, room[0]);
    if (rc != HF_OK) {
        return rc;
    }
    if (w->tls != NULL) {
        return take_tls(w, room, (size_t)n, take, ctx);
    }
    return take(ctx, room, (size_t)n) ? HF_OK : HF_E_PROTOCOL;
}

bool wire_ready(const struct wire *w)
{
    return w->heard && (w->tls == NULL || tls_established(w->tls));
}

int wire_add(struct wire *w, const void *data, size_t len)
{
    struct op_buffer *to = w->tls != NULL ? &w->unsealed : &w->out;

    op_buffer_append(to, data, len);
    return to->failed ? HF_E_MEMORY_LOW : HF_OK;
}

size_t wire_unsent(const struct wire *w)
{
    return w->out.len - w->written + w->unsealed.len +
           (w->tls != NULL ? tls_out(w->tls)->len : 0);
}

int wire_write(struct wire *w)
{
    if (w->unsealed.len > 0) {
        int rc = tls_write(w->tls, w->unsealed.data, w->unsealed.len);

        op_buffer_done(&w->unsealed);
        if (rc != HF_OK) {
            return rc;
        }
    }
    while (wire_unsent(w) > 0) {
        ssize_t n;

        if (w->written == w->out.len) {
            op_buffer_done(&w->out);
            w->written = 0;
            w->out = *tls_out(w->tls);
            *tls_out(w->tls) = (struct op_buffer){0};
        }
        n = send(w->fd, w->out.data + w->written, w->out.len - w->written,
                 MSG_NOSIGNAL);
        if (n < 0) {
            return errno == EAGAIN || errno == EINTR ? HF_OK : HF_E_CLOSED;
        }
        w->written += (size_t)n;
    }
    op_buffer_done(&w->out); /* many connections wait for long */
    w->written = 0;
    return HF_OK;
}
