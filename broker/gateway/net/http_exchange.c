/* http_exchange.c: one HTTP request, from its first line to its response. See http.h. */
#include "broker/gateway/net/http_inside.h"

#include "proto/check.h"
#include "proto/clock.h"
#include "proto/limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Base64 takes a third more. */
#define HTTP_BODY_BYTES (LIMIT_FRAME_BYTES / 3 * 4)
/* Answers that are not written yet: above it there are no further ones. */
#define HTTP_ANSWERS_BYTES (256u << 20)
#define HTTP_ARENA_BYTES   (64u << 20)
/* Of a connection's memory, the rest is kept for the headers of the response. */
#define REQUEST_HEADERS_BYTES (HTTP_CONNECTION_BYTES - (4u << 10))
#define FIELD_BYTES           64u /* libmicrohttpd's record of a header, cookie or parameter */

static void drop_body(struct exchange *x)
{
    x->http->config.listener->net->buffered_bytes -= x->body.len;
    op_buffer_done(&x->body);
    x->request.body = (struct slice){0};
}

static void exchange_free(struct exchange *x)
{
    x->client->exchange = NULL;
    x->client->since_ms = clock_mono_ms();
    x->client->heard_ms = x->client->since_ms;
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

/* If the parameters of a query do not fit its buffer, libmicrohttpd 0.9.75 never reports the
 * end of the request, although it has reported its target. */
void exchange_drop_unparsed(struct http_connection *client)
{
    if (client->exchange != NULL) {
        CHECK(!client->exchange->handed);
        exchange_free(client->exchange);
    }
}

/* ---- waiting connections ---- */

void exchange_lose_client(struct exchange *x)
{
    x->request.gone = true;
    gone_hook_run(&x->request.on_gone);
    if (x->answered) {
        exchange_resume(x); /* a stream, which ends now */
    }
}

void exchange_suspend(struct exchange *x)
{
    x->suspended = true;
    MHD_suspend_connection(x->connection);
    if (x->client->hung_up) {
        exchange_lose_client(x);
    }
}

void exchange_resume(struct exchange *x)
{
    x->suspended = false;
    x->http->due = true;
    MHD_resume_connection(x->connection);
}

/* ---- the library's callbacks ---- */

/* A request begins with its target, before anything of it is decoded. */
void *exchange_on_target(void *ctx, const char *target,
                         struct MHD_Connection *connection)
{
    struct http_connection *client =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)
            ->socket_context;
    struct exchange *x = client != NULL ? calloc(1, sizeof *x) : NULL;

    if (x == NULL) {
        return NULL;
    }
    x->http = ctx;
    x->connection = connection;
    x->client = client;
    client->exchange = x;
    client->since_ms = clock_mono_ms();
    client->heard_ms = client->since_ms;
    arena_init(&x->request.arena, HTTP_ARENA_BYTES);
    x->request.target = arena_copy(&x->request.arena, target, strlen(target) + 1);
    return x;
}

static bool exchange_begin(struct exchange *x, const char *method)
{
    x->request.method = arena_copy(&x->request.arena, method, strlen(method) + 1);
    return x->request.target != NULL && x->request.method != NULL && exchange_locate(x);
}

static enum MHD_Result exchange_send(struct exchange *x)
{
    /* Closing the connection is better than a response that lacks a header. */
    return x->header_lost ? MHD_NO
                          : MHD_queue_response(x->connection, x->code, x->response);
}

static void refuse(struct exchange *x)
{
    const struct http_config *config = &x->http->config;
    char why[128] = "the gateway has too much data buffered: try again in a moment";

    if (x->header_cut) {
        config->reject(config->ctx, &x->request, 400,
                       "a header contains a NUL byte, or continues on another line");
        return;
    }
    if (x->headers_too_large) {
        (void)snprintf(why, sizeof why,
                       "the request headers are longer than the limit of %u bytes; "
                       "cookies count twice",
                       REQUEST_HEADERS_BYTES);
        config->reject(config->ctx, &x->request, 431, why);
        return;
    }
    if (x->too_large) {
        (void)snprintf(why, sizeof why,
                       "the request body is longer than the limit of %zu bytes",
                       (size_t)HTTP_BODY_BYTES);
    }
    config->reject(config->ctx, &x->request, x->too_large ? 413 : 429, why);
}

/* Buffer a part of the body, within the limits. A rejected body is still read to its end, so
 * that its client gets the error. False: out of memory. */
static bool take_body(struct exchange *x, const char *data, size_t len)
{
    struct net *net = x->http->config.listener->net;

    x->client->heard_ms = clock_mono_ms();
    x->too_large = x->too_large || len > HTTP_BODY_BYTES - x->body.len;
    x->too_many = x->too_many || !net_has_room(net, x->body.len + len);
    if (x->too_large || x->too_many) {
        drop_body(x);
        return true;
    }
    op_buffer_append(&x->body, data, len);
    net->buffered_bytes += x->body.failed ? 0 : len;
    return !x->body.failed;
}

/* A request without parameters asks for metrics or health. Those responses are short, and
 * are needed most when the server is overloaded. */
static bool has_parameters(const struct exchange *x)
{
    return x->body.len > 0 || MHD_get_connection_values(
                                  x->connection, MHD_GET_ARGUMENT_KIND, NULL, NULL) > 0;
}

/* A client that expects 100 Continue reads the error before it sends its body. */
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

static size_t header_len(const struct exchange *x, const char *name)
{
    const char *value = http_header(&x->request, name);

    return value != NULL ? strlen(value) : 0;
}

/* Otherwise the request would be carried out, and its response would not fit. libmicrohttpd
 * copies the cookies, and a response may repeat the origin. */
static bool has_too_large_headers(const struct exchange *x)
{
    size_t bytes =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)
            ->header_size;
    int fields = MHD_get_connection_values(
        x->connection, MHD_HEADER_KIND | MHD_COOKIE_KIND | MHD_GET_ARGUMENT_KIND, NULL,
        NULL);

    return bytes + (size_t)fields * FIELD_BYTES + header_len(x, "Cookie") +
               header_len(x, "Origin") >
           REQUEST_HEADERS_BYTES;
}

/* A response has less time than an idle connection. That has a second, needed effect: when a
 * connection with its own timeout is resumed, libmicrohttpd asks for the response before it
 * reads. Otherwise it would close a half-closed connection without the response. */
static void set_timeout(const struct exchange *x, int64_t ms)
{
    /* It fails only for an unknown option. */
    (void)MHD_set_connection_option(x->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                    (unsigned)(ms / 1000));
}

/* The request is whole, or refused before its body. */
static void hand_over(struct exchange *x)
{
    struct http *h = x->http;

    x->handed = true;
    x->handed_us = clock_mono_us();
    set_timeout(x, h->config.listener->net->timeout_ms);
    h->owed++;
    h->counts.pending++;
    h->config.listener->had_input = true;
    x->request.body = slice_of(x->body.data, x->body.len);
    x->too_many =
        x->too_many || (h->answer_bytes > HTTP_ANSWERS_BYTES && has_parameters(x));
    if (x->too_large || x->too_many || x->headers_too_large || x->header_cut) {
        refuse(x);
    } else {
        h->config.handle(h->config.ctx, &x->request);
    }
    if (x->request.waits && !x->request.keeps_body) {
        drop_body(x);
    }
}

enum MHD_Result exchange_on_request(void *ctx, struct MHD_Connection *connection,
                                    const char *path, const char *method,
                                    const char *version, const char *data, size_t *len,
                                    void **state)
{
    struct http *h = ctx;
    struct exchange *x = *state;

    (void)connection;
    (void)path;
    (void)version;
    if (x == NULL || (h->aborted && !x->handed)) {
        return MHD_NO; /* out of memory, or too late: close the connection */
    }
    if (x->request.path == NULL) {
        if (!exchange_begin(x, method)) {
            return MHD_NO;
        }
        x->too_large = asks_to_send_too_much(&x->request);
        x->headers_too_large = has_too_large_headers(x);
        x->header_cut = exchange_has_cut_header(x, method);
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
    exchange_suspend(x);
    return MHD_YES;
}

/* A request that was handed out has been answered by now: until then its connection is
 * suspended, and the library ends no suspended one. */
void exchange_on_completed(void *ctx, struct MHD_Connection *connection, void **state,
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
        set_timeout(x, x->http->config.listener->net->idle_ms);
        exchange_free(x);
        *state = NULL;
    }
}

/* ---- for the handler ---- */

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

    /* A value that was printed into a failed arena is empty. */
    if (copy == NULL || (*copy == '\0' && request->arena.failed)) {
        exchange_of(request)->header_lost = true;
    } else if (*copy != '\0') {
        add_header(exchange_of(request), name, copy);
    }
}

void http_wait(struct http_request *request)
{
    exchange_of(request)->http->counts.waiting += !request->waits;
    request->waits = true;
}

const bool *http_stops(const struct http_request *request)
{
    return &exchange_of(request)->http->config.listener->net->stopping;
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
    if (code == MHD_HTTP_UNAUTHORIZED) {
        add_header(x, "WWW-Authenticate", "Bearer realm=\"holdfast\"");
    }
    if (x->http->config.listener->net->draining) {
        add_header(x, "Connection", "close");
    }
    net_stream_expect_ack(x->client->stream);
    x->code = code;
    x->answered = true;
    x->http->counts.pending--;
    x->http->counts.waiting -= x->request.waits;
    x->http->config.answered(x->http->config.ctx, &x->request, x->code,
                             (uint64_t)(clock_mono_us() - x->handed_us));
}

void exchange_answer(struct exchange *x, unsigned code, const char *type,
                     struct MHD_Response *response)
{
    note_answer(x, code, type);
    x->response = response;
    x->header_lost |= response == NULL;
    for (unsigned i = 0; response != NULL && i < x->headers; i++) {
        x->header_lost |=
            MHD_add_response_header(response, x->names[i], x->values[i]) != MHD_YES;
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
    /* After a failure in the arena, a text may be missing or the request may only seem wrong. */
    if (body->failed || x->header_lost || (request->arena.failed && code < 500)) {
        x->header_lost = false;
        type = "application/json";
        op_buffer_done(body);
        op_buffer_append(body, busy, sizeof busy - 1); /* or the code says it alone */
        code = MHD_HTTP_SERVICE_UNAVAILABLE;
    }
    x->answer_len = body->len;
    x->http->answer_bytes += body->len;
    exchange_answer(
        x, code, type,
        MHD_create_response_from_buffer(body->len, body->data, MHD_RESPMEM_MUST_FREE));
    if (x->response == NULL) {
        op_buffer_done(body);
    }
    *body = (struct op_buffer){0};
}
