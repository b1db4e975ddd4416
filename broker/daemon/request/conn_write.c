/* conn_write.c: the responses of a connection, on their way to its socket.
 *
 * Two buffers: `out` collects answers, `sending` is what libuv is writing. First a
 * write without waiting is tried, which nearly always takes all. With TLS there is a
 * third between them, tls_out; received bytes are decrypted at once, so that none
 * waits as ciphertext. */
#include "broker/daemon/request/conn_inside.h"
#include "proto/check.h"

/* A buffer up to this size is kept for the next answers. */
#define CONN_KEEP_BYTES (64u << 10)

void conn_unmark(struct conn *c)
{
    struct conn_set *set = c->set;

    if (!c->dirty) {
        return;
    }
    if (c->dirty_prev != NULL) {
        c->dirty_prev->dirty_next = c->dirty_next;
    } else {
        set->dirty = c->dirty_next;
    }
    if (c->dirty_next != NULL) {
        c->dirty_next->dirty_prev = c->dirty_prev;
    } else {
        set->dirty_last = c->dirty_prev;
    }
    set->dirty_count--;
    c->dirty = false;
}

size_t conn_unsent(const struct conn *c)
{
    if (c->kind == CONN_RELAYED) {
        return c->out.len + c->sending.len - c->sent_bytes;
    }
    return c->out.len + (c->tls != NULL ? tls_out(c->tls)->len : 0) +
           uv_stream_get_write_queue_size((const uv_stream_t *)&c->tcp);
}

/* Update this connection's part of the unsent bytes of all connections. */
void conn_recount(struct conn *c)
{
    size_t now = c->state == CONN_CLOSED ? 0 : conn_unsent(c);

    c->set->unsent += now;
    c->set->unsent -= c->counted;
    c->counted = now;
}

void conn_mark(struct conn *c)
{
    struct conn_set *set = c->set;

    if (c->dirty || c->state == CONN_CLOSED) {
        return;
    }
    c->dirty = true;
    c->dirty_next = NULL;
    c->dirty_prev = set->dirty_last;
    set->dirty_count++;
    if (set->dirty_last != NULL) {
        set->dirty_last->dirty_next = c;
    } else {
        set->dirty = c;
    }
    set->dirty_last = c;
}

/* Append one answer, with its times as dates. What is too large for a frame becomes a refusal that
 * says so. */
static int conn_encode(struct conn *c, const struct op_reply *reply)
{
    size_t begin = frame_begin(&c->out);
    int rc = op_encode_reply_shifted(reply, -dispatch_date_offset_ms(c->set->dispatch),
                                     &c->out);

    if (rc == HF_OK) {
        return frame_end(&c->out, begin);
    }
    frame_cancel(&c->out, begin);
    return rc;
}

void conn_on_reply(void *ctx, const struct op_reply *reply)
{
    struct conn *c = ctx;
    int rc;

    CHECK(c->state != CONN_CLOSED);
    rc = conn_encode(c, reply);
    if (rc == HF_E_TOO_LARGE) {
        struct op_reply refusal = {
            .id = reply->id, .op = reply->op, .stamp = reply->stamp};

        refusal.error.status = HF_E_TOO_LARGE;
        refusal.error.message =
            slice_text("the response would not fit into a frame: request fewer "
                       "messages");
        rc = conn_encode(c, &refusal);
    }
    if (rc != HF_OK) {
        /* A response is lost, so the connection must end. The flag makes the next flush close it,
         * because a session must not be closed from within its own callback. */
        c->out.failed = true;
    }
    conn_recount(c);
    conn_mark(c);
}

static void conn_on_written(uv_write_t *write, int status)
{
    struct conn *c = write->data;

    c->writing = false;
    c->set->metrics->bytes_sent += status == 0 ? c->sending.len - c->sent_bytes : 0;
    c->session.bytes_out += status == 0 ? c->sending.len - c->sent_bytes : 0;
    c->sending.len = 0;
    if (c->sending.capacity > CONN_KEEP_BYTES) {
        op_buffer_done(&c->sending);
    }
    if (c->state == CONN_CLOSED) {
        return;
    }
    if (status < 0) {
        conn_close(c, NULL); /* the peer is gone */
        return;
    }
    c->moved_ms = uv_now(c->set->loop);
    conn_recount(c);
    conn_mark(c); /* More responses may be waiting, and reading may resume. */
}

/* Hand the rest of `sending` to libuv. */
static void conn_write_rest(struct conn *c, size_t sent)
{
    uv_buf_t buf =
        uv_buf_init((char *)c->sending.data + sent, (unsigned)(c->sending.len - sent));

    c->sent_bytes = sent;
    c->write.data = c;
    c->moved_ms = uv_now(c->set->loop);
    if (uv_write(&c->write, (uv_stream_t *)&c->tcp, &buf, 1, conn_on_written) != 0) {
        c->broken = true;
        conn_mark(c);
        return;
    }
    c->writing = true;
}

/* Send the contents of `from`, unless a write is in progress. */
static void conn_put(struct conn *c, struct op_buffer *from)
{
    struct op_buffer swap = c->sending;
    uv_buf_t buf;
    int sent;

    if (c->writing || from->len == 0) {
        return;
    }
    c->sending = *from;
    *from = swap;
    from->len = 0;
    buf = uv_buf_init((char *)c->sending.data, (unsigned)c->sending.len);
    sent = uv_try_write((uv_stream_t *)&c->tcp, &buf, 1);
    if (sent < 0 && sent != UV_EAGAIN) {
        c->broken = true;
        conn_mark(c);
        return;
    }
    if (sent > 0) {
        c->set->metrics->bytes_sent += (uint64_t)sent;
        c->session.bytes_out += (uint64_t)sent;
    }
    if (sent == UV_EAGAIN || (size_t)sent < c->sending.len) {
        conn_write_rest(c, sent > 0 ? (size_t)sent : 0);
        return;
    }
    c->sending.len = 0;
    if (c->sending.capacity > CONN_KEEP_BYTES) {
        op_buffer_done(&c->sending);
    }
}

/* Encrypt the responses. All pieces but the last are sent at once, while the socket takes them. */
static void conn_seal(struct conn *c)
{
    if (c->out.len == 0 || !tls_established(c->tls)) {
        return;
    }
    for (size_t at = 0; at < c->out.len && !c->broken; at += TLS_PIECE_BYTES) {
        size_t left = c->out.len - at;

        if (tls_write(c->tls, c->out.data + at,
                      left < TLS_PIECE_BYTES ? left : TLS_PIECE_BYTES) != HF_OK) {
            c->broken = true;
            conn_mark(c);
        } else if (left > TLS_PIECE_BYTES) {
            conn_put(c, tls_out(c->tls));
        }
    }
    c->out.len = 0;
    if (c->out.capacity > CONN_KEEP_BYTES) {
        op_buffer_done(&c->out);
    }
}

/* What the tunnel does not take stays in `sending`. */
static void conn_put_tunnel(struct conn *c)
{
    while (conn_unsent(c) > 0) {
        size_t sent;

        if (!c->writing) {
            struct op_buffer swap = c->sending;

            c->sending = c->out;
            c->out = swap;
        }
        sent = tunnel_write(c->tunnel, c->sending.data + c->sent_bytes,
                            c->sending.len - c->sent_bytes);
        c->moved_ms = sent > 0 || !c->writing ? uv_now(c->set->loop) : c->moved_ms;
        c->set->metrics->bytes_sent += sent;
        c->session.bytes_out += sent;
        c->sent_bytes += sent;
        c->writing = c->sent_bytes < c->sending.len;
        if (c->writing) {
            return;
        }
        c->sending.len = c->sent_bytes = 0;
        if (c->sending.capacity > CONN_KEEP_BYTES) {
            op_buffer_done(&c->sending);
        }
    }
}

void conn_send(struct conn *c)
{
    if (c->kind == CONN_RELAYED) {
        conn_put_tunnel(c);
        return;
    }
    if (!c->writing && c->tls != NULL) {
        conn_seal(c);
    }
    conn_put(c, c->tls != NULL ? tls_out(c->tls) : &c->out);
}

bool conn_set_is_tight(const struct conn_set *set)
{
    return set->unsent_max != 0 && set->unsent > set->unsent_max / 4 * 3;
}

/* Whether too many responses are unsent to add a large one. Half of the hard limit is reserved
 * for responses that cannot be rejected. */
bool conn_is_full(void *ctx)
{
    struct conn *c = ctx;

    if (conn_unsent(c) > LIMIT_OUT_HARD_BYTES / 2 &&
        dispatch_may_send(c->set->dispatch)) {
        /* One turn can produce this much even for a client that reads promptly, so try to send
         * first. */
        conn_send(c);
    }
    return conn_unsent(c) > LIMIT_OUT_HARD_BYTES / 2 ||
           (c->writing && conn_set_is_tight(c->set)) ||
           (c->set->unsent_max != 0 && c->set->unsent > c->set->unsent_max);
}
