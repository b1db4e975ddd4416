/* http_stream.c: streamed responses: the producer adds lines, and the client takes them. */
#include "broker/gateway/net/http_inside.h"

#include "proto/check.h"
#include "proto/clock.h"

#include <string.h>
#include <utlist.h>

#define STREAM_BLOCK 4096u
/* The kernel's buffer for a stream is small, because messages in it are leased to a client
 * that has not seen them. */
#define STREAM_SENT_BYTES (32 << 10)
/* At a stop, the time for a client to read the rest of a streamed response. What it has not
 * read by then is released while the cluster can still be asked. */
#define STREAM_GRACE_MS 2000
/* With a tick each second, a quiet stream sends something every three seconds. */
#define STREAM_QUIET_MS 2500

void exchange_stream_over(struct exchange *x, bool gone)
{
    DL_DELETE(x->http->streams, x);
    x->http->counts.streams--;
    x->streaming = false;
    x->ending = true;
    x->writer.ended(x->writer.ctx, gone);
}

/* libmicrohttpd asks for the next bytes. Without any, the connection is suspended. */
static ssize_t stream_read(void *ctx, uint64_t at, char *room, size_t size)
{
    struct exchange *x = ctx;
    size_t len = x->out.len - x->out_taken;

    (void)at;
    if (x->out.failed) {
        /* libmicrohttpd would close the socket only at its next event. */
        net_stream_abort(x->client->stream);
    }
    if (x->request.gone || x->out.failed) {
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    if (len == 0 && x->ending) {
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    if (len == 0) {
        exchange_suspend(x);
        return 0;
    }
    len = len < size ? len : size;
    memcpy(room, x->out.data + x->out_taken, len);
    x->out_taken += len;
    net_stream_expect_ack(x->client->stream);
    if (x->out_taken == x->out.len) {
        x->taken += x->out_taken;
        x->out_taken = 0;
        op_buffer_done(&x->out); /* an idle stream holds no buffer */
    }
    if (x->streaming) {
        x->writer.taken(x->writer.ctx);
    }
    return (ssize_t)len;
}

void exchange_stream_cut(struct exchange *x)
{
    bool gone = x->request.gone;

    x->request.gone = true;
    exchange_stream_over(x, gone);
    if (x->suspended) {
        exchange_resume(x);
    }
}

/* A streamed response can also begin after the stop, so that is checked at every tick. */
void exchange_stream_tick(struct exchange *x, int64_t now_ms)
{
    if (!*http_stops(&x->request)) {
        if (!x->ending && x->out.len == 0 && now_ms - x->added_ms >= STREAM_QUIET_MS) {
            x->writer.quiet(x->writer.ctx);
        }
        return;
    }
    if (x->cut_ms == 0) {
        x->cut_ms = now_ms + STREAM_GRACE_MS;
    }
    if (!x->ending) {
        x->writer.stop(x->writer.ctx);
    } else if (now_ms >= x->cut_ms) {
        exchange_stream_cut(x);
    }
}

void http_abort(struct http *h)
{
    h->aborted = true;
    while (h->streams != NULL) {
        exchange_stream_cut(h->streams);
    }
}

void http_stream(struct http_request *request, const char *type,
                 const struct http_writer *writer)
{
    struct exchange *x = exchange_of(request);

    CHECK(x->handed && !x->answered);
    net_stream_limit_buffer(x->client->stream, STREAM_SENT_BYTES);
    /* Otherwise nginx keeps the lines until its buffer is full. */
    http_add_header(request, "X-Accel-Buffering", "no");
    x->streaming = true;
    x->added_ms = clock_mono_ms();
    x->writer = *writer;
    DL_APPEND(x->http->streams, x);
    x->http->counts.streams++;
    exchange_answer(x, 200, type,
                    MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, STREAM_BLOCK,
                                                      stream_read, x, NULL));
}

void http_stream_add(struct http_request *request, const void *data, size_t len)
{
    struct exchange *x = exchange_of(request);

    if (x->out_taken > x->out.len / 2) {
        x->out.len -= x->out_taken;
        memmove(x->out.data, x->out.data + x->out_taken, x->out.len);
        x->taken += x->out_taken;
        x->out_taken = 0;
    }
    op_buffer_append(&x->out, data, len);
    x->added_ms = clock_mono_ms();
    if (x->suspended) {
        exchange_resume(x);
    }
}

uint64_t http_stream_added(const struct http_request *request)
{
    const struct exchange *x = exchange_of(request);

    return x->taken + x->out.len;
}

uint64_t http_stream_taken(const struct http_request *request)
{
    const struct exchange *x = exchange_of(request);

    return x->taken + x->out_taken;
}

void http_stream_end(struct http_request *request)
{
    struct exchange *x = exchange_of(request);

    x->ending = true;
    if (x->suspended) {
        exchange_resume(x);
    }
}

void http_stream_fail(struct http_request *request)
{
    exchange_of(request)->out.failed = true;
    http_stream_end(request);
}
