/* grpc_call.c: calls of gRPC: messages come whole, answers go as the client reads.
 *
 * A message on the wire has five bytes before it: 0 (it is not compressed) and its length.
 * An answer is headers, messages, and trailers that say how the call ended. */
#include "broker/gateway/net/grpc_inside.h"

#include "broker/gateway/net/warm.h"
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define HEADER_OVERHEAD_BYTES 32u /* that HTTP/2 counts for each header */
#define PREFIX_BYTES          5u
#define MESSAGE_BYTES         LIMIT_FRAME_BYTES
#define ARENA_BYTES           (64u << 20)
/* Ended calls that are kept for their arenas, if they used no more than these bytes. */
#define SPARES_MAX  1024u
#define SPARE_BYTES (8u << 10)

static struct h2_call *call_of(const struct grpc_call *call)
{
    return (struct h2_call *)(uintptr_t)call;
}

/* ---- calls ---- */

static void count_held(struct h2_call *x)
{
    const size_t buffered = x->in.capacity + x->message.capacity;

    x->port->config.listener->net->buffered_bytes += buffered - x->buffered;
    x->buffered = buffered;
    x->port->held += x->out.capacity - x->held;
    x->held = x->out.capacity;
}

static void call_destroy(struct h2_call *x)
{
    arena_done(&x->call.arena);
    free(x);
}

static void call_free(struct h2_call *x)
{
    struct grpc *g = x->port;

    op_buffer_done(&x->in);
    op_buffer_done(&x->message);
    op_buffer_done(&x->out);
    count_held(x);
    free(x->why);
    for (enum grpc_header h = 0; h < GRPC_HEADERS; h++) {
        nghttp2_rcbuf_decref(x->headers[h]);
    }
    if (g->spare_count == SPARES_MAX || x->call.arena.used_bytes > SPARE_BYTES) {
        call_destroy(x);
        return;
    }
    arena_reset(&x->call.arena);
    x->next = g->spare;
    g->spare = x;
    g->spare_count++;
}

void h2_call_free_spares(struct grpc *g)
{
    for (; g->spare != NULL; g->spare_count--) {
        struct h2_call *x = g->spare;

        g->spare = x->next;
        call_destroy(x);
    }
}

/* Zeroed but for its empty arena. */
static struct h2_call *call_blank(struct grpc *g)
{
    struct h2_call *x = g->spare;

    if (x != NULL) {
        g->spare = x->next;
        g->spare_count--;
        if (g->spare != NULL) {
            warm(g->spare->next, sizeof *x);
            warm(g->spare->call.arena.first, GRPC_USUAL_BYTES);
        }
        *x = (struct h2_call){.call.arena = x->call.arena};
        return x;
    }
    x = calloc(1, sizeof *x);
    if (x != NULL) {
        arena_init(&x->call.arena, ARENA_BYTES);
        (void)arena_get(&x->call.arena, GRPC_USUAL_BYTES); /* makes the first block */
        arena_reset(&x->call.arena);
    }
    return x;
}

static struct h2_call *call_new(struct h2_connection *c, int32_t id)
{
    struct h2_call *x = call_blank(c->port);

    if (x == NULL) {
        return NULL;
    }
    x->port = c->port;
    x->connection = c;
    x->id = id;
    x->call.opened_ms = clock_wall_ms();
    x->call.stopping = &c->port->config.listener->net->stopping;
    x->call.socket = net_stream_client(c->stream);
    DL_PREPEND(c->calls, x);
    return x;
}

static void stop_keeping(struct h2_call *x)
{
    void *kept = x->call.kept;

    if (kept != NULL) {
        x->call.kept = NULL;
        x->port->config.closed(kept);
    }
}

/* May the handler still use the message and the arena? */
static bool is_in_use(const struct h2_call *x)
{
    return x->owed || deferred_is_pending(&x->release);
}

/* Its stream is closed. */
void h2_call_leave(struct h2_connection *c, struct h2_call *x)
{
    DL_DELETE(c->calls, x);
    c->waiting -= x->waits;
    x->connection = NULL;
    x->call.gone = true;
    gone_hook_run(&x->call.on_gone);
    stop_keeping(x);
    if (!is_in_use(x)) {
        call_free(x);
    }
}

/* ---- answers ---- */

#define HEADER(name, value, len)                                                       \
    {                                                                                  \
        (uint8_t *)(uintptr_t)(name), (uint8_t *)(uintptr_t)(value), sizeof(name) - 1, \
            (len), NGHTTP2_NV_FLAG_NO_COPY_NAME                                        \
    }

static int add_trailer(struct h2_call *x)
{
    char status[8] = "0";
    int len = x->status == GRPC_OK
                  ? 1
                  : snprintf(status, sizeof status, "%d", (int)x->status);
    const char *why = x->why != NULL ? x->why : "";
    const nghttp2_nv trailer[] = {HEADER("grpc-status", status, (size_t)len),
                                  HEADER("grpc-message", why, strlen(why))};

    return nghttp2_submit_trailer(x->connection->session, x->id, trailer,
                                  why[0] != '\0' ? 2 : 1);
}

/* The library asks for what to send next. */
static ssize_t read_answer(nghttp2_session *session, int32_t id, uint8_t *room,
                           size_t size, uint32_t *flags, nghttp2_data_source *source,
                           void *ctx)
{
    struct h2_call *x = source->ptr;
    size_t len = x->out.len - x->out_sent;

    (void)session;
    (void)id;
    (void)ctx;
    len = len < size ? len : size;
    if (len > 0) {
        memcpy(room, x->out.data + x->out_sent, len);
        x->out_sent += len;
    }
    if (x->out_sent < x->out.len) {
        return (ssize_t)len;
    }
    op_buffer_done(&x->out);
    x->out_sent = 0;
    count_held(x);
    if (!x->ended) {
        return len > 0 ? (ssize_t)len : NGHTTP2_ERR_DEFERRED;
    }
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return add_trailer(x) == 0 ? (ssize_t)len : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

/* There is more to send. */
static void answer(struct h2_call *x)
{
    static const nghttp2_nv head[] = {
        HEADER(":status", "200", 3),
        HEADER("content-type", "application/grpc", sizeof "application/grpc" - 1),
        HEADER("grpc-accept-encoding", "identity", sizeof "identity" - 1)};
    const nghttp2_data_provider from = {.source.ptr = x, .read_callback = read_answer};
    int rc = 0;

    if (x->connection == NULL) {
        return;
    }
    if (!x->answering) {
        /* Only the rejection of a compressed message needs the last header. */
        size_t count = x->status == GRPC_UNIMPLEMENTED ? 3 : 2;

        x->answering = true;
        rc = nghttp2_submit_response(x->connection->session, x->id, head, count, &from);
    } else {
        /* Fails when it is being read already. */
        (void)nghttp2_session_resume_data(x->connection->session, x->id);
    }
    x->connection->over = x->connection->over || rc != 0;
    net_stream_wake(x->connection->stream);
}

void h2_call_end(struct h2_call *x, enum grpc_status status, const char *why)
{
    if (x->ended) {
        return;
    }
    x->ended = true;
    stop_keeping(x);
    x->status = status;
    x->why = why != NULL ? strdup(why) : NULL; /* without memory the status must do */
    answer(x);
}

/* An HTTP client that does not know gRPC would take the usual status 200 for a success. */
static void reject_content_type(struct h2_call *x)
{
#define WHY "this port serves gRPC: content-type must be application/grpc"
    static const nghttp2_nv head[] = {HEADER(":status", "415", 3),
                                      HEADER("grpc-status", "3", 1),
                                      HEADER("grpc-message", WHY, sizeof WHY - 1)};
#undef WHY

    x->ended = true;
    x->answering = true;
    if (nghttp2_submit_response(x->connection->session, x->id, head, 3, NULL) != 0) {
        x->connection->over = true;
    }
}

/* ---- messages of clients ---- */

/* Take the next message out of what has come. False: it is not whole yet, or the call has
 * ended. */
static bool next_message(struct h2_call *x)
{
    const uint8_t *p = x->in.data + x->in_read;
    size_t left = x->in.len - x->in_read;
    size_t len;

    if (is_in_use(x) || x->ended || left < PREFIX_BYTES) {
        return false;
    }
    len = (size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4];
    if (p[0] != 0) {
        h2_call_end(x, GRPC_UNIMPLEMENTED, "compressed messages are not supported");
        return false;
    }
    if (len > MESSAGE_BYTES) {
        h2_call_end(x, GRPC_EXHAUSTED, "the message is too long");
        return false;
    }
    if (left < PREFIX_BYTES + len) {
        return false;
    }
    if (x->in_read == 0 && left == PREFIX_BYTES + len) { /* as nearly always */
        x->message = x->in;
        x->in = (struct op_buffer){0};
    } else {
        op_buffer_append(&x->message, p, PREFIX_BYTES + len);
        x->in_read += PREFIX_BYTES + len;
    }
    if (x->message.failed) {
        h2_call_end(x, GRPC_UNAVAILABLE, "out of memory");
        return false;
    }
    x->call.message = slice_of(x->message.data + PREFIX_BYTES, len);
    return true;
}

static void hand_over(struct h2_call *x)
{
    if (next_message(x)) {
        x->had_message = true;
        x->owed = true;
        x->port->owed++;
        x->port->config.handle(x->port->config.ctx, &x->call);
    }
    if (!x->heard_all || is_in_use(x)) {
        return;
    }
    if (x->in.len != x->in_read) {
        h2_call_end(x, GRPC_INVALID, "the message is incomplete");
    } else if (!x->had_message) {
        h2_call_end(x, GRPC_UNIMPLEMENTED, "the call has no message");
    } else {
        h2_call_end(x, GRPC_OK, NULL);
    }
}

/* "application/grpc", alone or before "+proto" or a parameter. */
static bool is_grpc_type(const char *type)
{
    const size_t len = strlen("application/grpc");

    return strncasecmp(type, "application/grpc", len) == 0 &&
           strchr("+; ", type[len]) != NULL;
}

static int64_t read_timeout(const char *text)
{
    static const struct {
        char unit;
        int64_t us;
    } units[] = {{'H', 3600000000}, {'M', 60000000}, {'S', 1000000},
                 {'m', 1000},       {'u', 1},        {'n', 0}};
    int64_t number = 0;
    int digits = 0;

    for (; *text >= '0' && *text <= '9' && digits < 8; text++, digits++) {
        number = number * 10 + (*text - '0');
    }
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (digits > 0 && text[0] == units[i].unit && text[1] == '\0') {
            return clock_mono_ms() + number * units[i].us / 1000;
        }
    }
    return 0;
}

/* ---- the library's callbacks ---- */

static int on_begin(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct h2_connection *c = ctx;
    struct h2_call *x;

    if (frame->hd.type != NGHTTP2_HEADERS ||
        frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    x = call_new(c, frame->hd.stream_id);
    if (x == NULL) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    return nghttp2_session_set_stream_user_data(session, x->id, x);
}

/* NULL: it has none. Most frames are of the newest call, which needs no search. */
static struct h2_call *call_of_stream(const struct h2_connection *c, int32_t id)
{
    return c->calls != NULL && c->calls->id == id
               ? c->calls
               : nghttp2_session_get_stream_user_data(c->session, id);
}

static struct slice text_of(nghttp2_rcbuf *buffer)
{
    nghttp2_vec text = nghttp2_rcbuf_get_buf(buffer); /* it ends with a zero */

    return slice_of(text.base, text.len);
}

/* Values are not copied: most lie in the connection's table of headers, for all calls. */
static int on_header(nghttp2_session *session, const nghttp2_frame *frame,
                     nghttp2_rcbuf *name_buffer, nghttp2_rcbuf *value_buffer,
                     uint8_t flags, void *ctx)
{
#define NAME(text)                                                                     \
    {                                                                                  \
        (const uint8_t *)(text), sizeof(text) - 1                                      \
    }
    static const struct slice names[GRPC_HEADERS] = {
        [GRPC_PATH] = NAME(":path"),
        [GRPC_AUTHORIZATION] = NAME("authorization"),
        [GRPC_CLIENT_ID] = NAME("x-mq-client-id"),
        [GRPC_DATE_TIME] = NAME("x-mq-date-time"),
        [GRPC_NAMESPACE] = NAME("x-mq-namespace")};
    struct h2_call *x = call_of_stream(ctx, frame->hd.stream_id);
    struct slice name = text_of(name_buffer), value = text_of(value_buffer);

    (void)session;
    (void)flags;
    if (x == NULL) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    x->header_bytes += name.len + value.len + HEADER_OVERHEAD_BYTES;
    if (x->header_bytes > GRPC_HEADERS_BYTES) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    if (slice_equal(name, slice_text("grpc-timeout"))) {
        x->call.deadline_ms = read_timeout((const char *)value.data);
    } else if (slice_equal(name, slice_text("content-type"))) {
        x->is_grpc = is_grpc_type((const char *)value.data);
    } else if (slice_equal(name, slice_text(":method"))) {
        x->is_post = slice_equal(value, slice_text("POST"));
    }
    for (enum grpc_header h = 0; h < GRPC_HEADERS; h++) {
        /* The first of a name counts: the call may be using it when trailers come. */
        if (x->headers[h] == NULL && slice_equal(name, names[h])) {
            if (nghttp2_check_header_value(value.data, value.len) == 0) {
                return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
            }
            nghttp2_rcbuf_incref(value_buffer);
            x->headers[h] = value_buffer;
            x->call.headers[h] = (const char *)value.data;
        }
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id,
                   const uint8_t *data, size_t len, void *ctx)
{
    struct h2_call *x = call_of_stream(ctx, id);

    (void)session;
    (void)flags;
    if (x == NULL || x->ended) {
        return 0;
    }
    if (x->in_read > x->in.len / 2) {
        x->in.len -= x->in_read;
        memmove(x->in.data, x->in.data + x->in_read, x->in.len);
        x->in_read = 0;
    }
    op_buffer_append(&x->in, data, len);
    count_held(x);
    if (x->in.failed || x->port->held > NET_BUFFERED_BYTES ||
        !net_has_room(x->port->config.listener->net, x->in.len) ||
        x->in.len > MESSAGE_BYTES + PREFIX_BYTES + GRPC_WINDOW_BYTES) {
        op_buffer_done(&x->in);
        count_held(x);
        x->in_read = 0;
        h2_call_end(x, GRPC_EXHAUSTED,
                    "the gateway is overloaded: try again in a moment");
    } else {
        hand_over(x);
    }
    return 0;
}

static void check_headers(struct h2_call *x)
{
    if (!x->is_grpc && !x->answering) {
        reject_content_type(x);
    } else if (!x->is_post) {
        h2_call_end(x, GRPC_UNIMPLEMENTED, "the method must be POST");
    } else if (*x->call.stopping) {
        h2_call_end(x, GRPC_UNAVAILABLE, "the gateway is stopping");
    }
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct h2_call *x =
        frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA
            ? call_of_stream(ctx, frame->hd.stream_id)
            : NULL;

    (void)session;
    h2_watch_frame(ctx, frame);
    if (x == NULL) {
        return 0;
    }
    if (frame->hd.type == NGHTTP2_HEADERS) {
        check_headers(x);
    }
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        x->heard_all = true;
        hand_over(x);
    }
    return 0;
}

/* A call that ended before its client had said all is over for that one, too. */
static int on_sent(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    const struct h2_call *x;

    if (frame->hd.type != NGHTTP2_HEADERS ||
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) {
        return 0;
    }
    h2_watch_sent(ctx, frame->hd.stream_id);
    x = call_of_stream(ctx, frame->hd.stream_id);
    if (x != NULL && !x->heard_all) {
        return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE,
                                         frame->hd.stream_id, NGHTTP2_NO_ERROR);
    }
    return 0;
}

static int on_closed(nghttp2_session *session, int32_t id, uint32_t code, void *ctx)
{
    struct h2_call *x = nghttp2_session_get_stream_user_data(session, id);

    (void)code;
    if (x != NULL) {
        h2_call_leave(ctx, x);
    }
    return 0;
}

void h2_call_set_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin);
    nghttp2_session_callbacks_set_on_header_callback2(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_closed);
}

/* ---- for the handler ---- */

void grpc_warm(const struct grpc_call *call)
{
    warm(call, sizeof(struct h2_call));
}

bool grpc_wait(struct grpc_call *call)
{
    struct h2_call *x = call_of(call);

    if (x->connection != NULL && !x->waits) {
        if (x->connection->waiting == GRPC_WAITS_MAX) {
            return false;
        }
        x->connection->waiting++;
        x->waits = true;
    }
    return true;
}

static uint8_t *add_message(struct h2_call *x, size_t len)
{
    const uint8_t prefix[PREFIX_BYTES] = {0, (uint8_t)(len >> 24), (uint8_t)(len >> 16),
                                          (uint8_t)(len >> 8), (uint8_t)len};
    uint8_t *room;

    if (x->call.gone || x->ended) {
        return NULL;
    }
    room = op_buffer_reserve(&x->out, PREFIX_BYTES + len);
    if (room == NULL) {
        op_buffer_done(&x->out);
        x->out_sent = 0;
        h2_call_end(x, GRPC_UNAVAILABLE, "out of memory");
        return NULL;
    }
    memcpy(room, prefix, PREFIX_BYTES);
    x->out.len += PREFIX_BYTES + len;
    count_held(x);
    return room + PREFIX_BYTES;
}

uint8_t *grpc_add(struct grpc_call *call, size_t len)
{
    CHECK(call_of(call)->owed);
    return add_message(call_of(call), len);
}

uint8_t *grpc_push(struct grpc_call *call, size_t len)
{
    struct h2_call *x = call_of(call);
    uint8_t *room;

    CHECK(call->kept != NULL);
    /* The stream may never be empty, so drop what was sent. */
    if (x->out_sent > x->out.len / 2) {
        x->out.len -= x->out_sent;
        memmove(x->out.data, x->out.data + x->out_sent, x->out.len);
        x->out_sent = 0;
    }
    room = add_message(x, len);
    answer(x); /* the bytes are read at the next flush */
    return room;
}

size_t grpc_unsent_bytes(const struct grpc_call *call)
{
    return call_of(call)->out.len - call_of(call)->out_sent;
}

static void release_message(void *ctx)
{
    struct h2_call *x = ctx;

    op_buffer_done(&x->message);
    x->call.message = (struct slice){0};
    count_held(x);
    if (x->connection == NULL) {
        call_free(x);
    } else if (!x->ended) {
        arena_done(&x->call.arena);
        hand_over(x);
    }
}

static void settle(struct h2_call *x)
{
    CHECK(x->owed);
    x->owed = false;
    x->port->owed--;
    deferred_add(&x->release, release_message, x);
}

void grpc_next(struct grpc_call *call)
{
    struct h2_call *x = call_of(call);

    answer(x);
    if (*x->call.stopping) {
        h2_call_end(x, GRPC_OK, NULL);
    }
    settle(x);
}

void grpc_end(struct grpc_call *call, enum grpc_status status, const char *why)
{
    h2_call_end(call_of(call), status, why);
    settle(call_of(call));
}
