/* http_stream.c: answers that go on: lines are added, and sent as the client reads. */
#include "broker/gateway/net/http_socket.h"

#include "proto/check.h"

#include <string.h>
#include <sys/socket.h>

#define STREAM_BLOCK 4096u
/* What the system takes of a stream before its client reads: messages that lie there are
 * leased to somebody who has not seen them. */
#define STREAM_SENT_BYTES (32 << 10)

static void stream_link(struct exchange *x)
{
    struct http *h = x->http;

    x->next = h->streams;
    if (x->next != NULL) {
        x->next->prev = x;
    }
    h->streams = x;
    h->stream_count++;
}

/* Its writer hears of it no more. */
void exchange_stream_over(struct exchange *x, bool gone)
{
    struct http *h = x->http;

    if (x->prev != NULL) {
        x->prev->next = x->next;
    } else {
        h->streams = x->next;
    }
    if (x->next != NULL) {
        x->next->prev = x->prev;
    }
    h->stream_count--;
    x->streaming = false;
    x->ending = true;
    x->writer.ended(x->writer.ctx, gone);
}

/* The library asks for what to send next; until there is something, it shall not ask. */
static ssize_t stream_read(void *ctx, uint64_t at, char *room, size_t size)
{
    struct exchange *x = ctx;
    size_t len = x->out.len - x->out_taken;

    (void)at;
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
    if (x->out_taken == x->out.len) {
        x->taken += x->out_taken;
        x->out_taken = 0;
        op_buffer_done(&x->out); /* many wait for long */
    }
    if (x->streaming) {
        x->writer.taken(x->writer.ctx);
    }
    return (ssize_t)len;
}

void http_drop_streams(struct http *h)
{
    while (h->streams != NULL) {
        struct exchange *x = h->streams;

        x->request.gone = true;
        exchange_stream_over(x, true);
        if (x->suspended) {
            exchange_resume(x);
        }
    }
}

void http_stream(struct http_request *request, const char *type,
                 const struct http_writer *writer)
{
    struct exchange *x = exchange_of(request);
    const int sent = STREAM_SENT_BYTES;

    CHECK(x->handed && !x->answered);
    (void)setsockopt(x->socket->fd, SOL_SOCKET, SO_SNDBUF, &sent, sizeof sent);
    x->streaming = true;
    x->writer = *writer;
    stream_link(x);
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
