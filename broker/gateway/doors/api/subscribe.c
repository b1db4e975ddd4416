/* subscribe.c: see subscribe.h.
 *
 *   asked --accepted--> the answer has begun --client left, refused, stop--> ending
 *     `--refused: an answer of its own
 *
 * It is freed when both are over: the answer (http == NULL) and the subscription (off).
 *
 * The leader gets credit for as many messages as two limits allow: the client's `credit` of
 * unsettled messages, and about AHEAD_BYTES that the client has not read. The leader reports
 * each lease that ends, wherever it was settled. */
#include "broker/gateway/doors/api/subscribe.h"

#include "broker/gateway/doors/api/api.h"
#include "broker/gateway/doors/api/delivered.h"
#include "broker/json/json_fields.h"
#include "broker/gateway/codec/json_write.h"
#include "proto/check.h"
#include "proto/limits.h"

#include <stdlib.h>
#include <string.h>

/* Unread by the client, as far as sizes can be foreseen. */
#define AHEAD_BYTES (1u << 20)
#define AHEAD_FIRST 4u /* messages, before the first has told its size */

struct stream {
    struct http_request *http; /* NULL: nobody reads any more */
    struct hf_client *client;
    struct client_subscription subscription;
    char queue[LIMIT_QUEUE_NAME + 1];
    char filter[LIMIT_RECEIVE_FILTER + 1];
    char consumer[LIMIT_ACTOR + 1];
    uint8_t session[CLIENT_SESSION_BYTES];
    uint32_t credit;
    size_t line_bytes; /* of the largest so far */
    bool begun;
    bool off;
    struct delivered delivered;
};

/* ---- credit ---- */

static void note_read(struct stream *s)
{
    api_delivered_read(&s->delivered, s->http != NULL ? http_stream_taken(s->http) : 0);
}

/* Release the messages that the client has not read. With `all`, also those it has read. */
static void release_rest(struct stream *s, bool all)
{
    api_delivered_release(&s->delivered, s->client, slice_text(s->queue), all);
}

static uint32_t smaller(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

/* How many messages the client has room for, judged by what it has not read. It grows by half a
 * window at a time, which costs few requests. */
static uint32_t room_to_read(const struct stream *s)
{
    uint32_t given = s->subscription.credit;
    uint32_t window = AHEAD_FIRST;
    uint32_t room;

    if (s->line_bytes > 0) {
        window =
            s->line_bytes < AHEAD_BYTES ? (uint32_t)(AHEAD_BYTES / s->line_bytes) : 1;
    }
    window = smaller(window, s->credit);
    room = window - smaller(s->delivered.unread, window);
    return s->delivered.unread > 0 && room < given + (window + 1) / 2
               ? smaller(room, given)
               : room;
}

static void give_credit(struct stream *s)
{
    struct client_subscription *subscription = &s->subscription;

    note_read(s);
    subscription->held = s->delivered.held;
    if (!subscription->kept) {
        return; /* it ends */
    }
    subscription->keep =
        smaller(room_to_read(s), s->credit - smaller(subscription->held, s->credit));
    client_subscription_step(s->client, subscription, subscription->keep,
                             client_now_ms());
}

static void list_held(void *ctx, struct op_buffer *receipts)
{
    const struct stream *s = ctx;

    api_delivered_list(&s->delivered, receipts);
}

static void on_leases_ended(void *ctx, struct slice receipts)
{
    struct stream *s = ctx;

    api_delivered_end(&s->delivered, receipts);
    give_credit(s);
}

/* ---- lines ---- */

/* Takes json; NULL: out of memory. */
static void add_line(struct stream *s, json_t *json)
{
    struct op_buffer line = {0};

    json_write(&line, json);
    op_buffer_append(&line, "\n", 1);
    if (line.failed) {
        http_stream_fail(s->http);
    } else {
        http_stream_add(s->http, line.data, line.len);
        s->line_bytes = line.len > s->line_bytes ? line.len : s->line_bytes;
    }
    op_buffer_done(&line);
    json_decref(json);
}

static void count_visit(const struct stream *s, const struct op_receive_reply *got)
{
    const struct op_request request = {.op = OP_SUBSCRIBE,
                                       .subscribe.queue = slice_text(s->queue)};

    if (s->http != NULL) {
        visitor_note(&s->http->visitor, client_user(s->client), &request, got);
    }
}

static void on_messages(void *ctx, struct hf_messages *messages)
{
    struct stream *s = ctx;
    const struct op_subscribe_reply *got = &client_reply_of(messages)->subscribe;

    for (uint32_t i = 0; i < got->count; i++) {
        if (s->http != NULL) {
            add_line(s, api_json_of_message(&got->messages[i]));
        }
        /* Without memory it is not counted, and its lease is left to expire. */
        (void)api_delivered_add(&s->delivered, &got->messages[i],
                                s->http != NULL ? http_stream_added(s->http) : 0);
    }
    count_visit(
        s, &(struct op_receive_reply){.messages = got->messages, .count = got->count});
    hf_messages_free(messages);
    if (s->http == NULL) {
        release_rest(s, false); /* of the others it may still settle some */
    } else {
        give_credit(s);
    }
}

/* ---- its life ---- */

static void free_if_over(struct stream *s)
{
    if (s->http == NULL && s->off) {
        client_subscription_close(s->client, &s->subscription);
        api_delivered_done(&s->delivered);
        free(s);
    }
}

static void on_ended(void *ctx)
{
    struct stream *s = ctx;
    struct http_request *http = s->http;
    struct hf_error error;

    s->off = true;
    if (http != NULL && !s->begun) {
        s->http = NULL;
        (void)client_error(&error, HF_E_UNAVAILABLE, "the gateway is stopping");
        api_refuse(http, &error);
    }
    free_if_over(s);
}

/* No more messages. It may be freed on return. */
static void end_subscription(struct stream *s)
{
    s->subscription.kept = false;
    if (s->off) {
        free_if_over(s);
    } else {
        client_subscription_end(s->client, &s->subscription);
    }
}

static void on_client_left(void *ctx, bool gone)
{
    struct stream *s = ctx;

    note_read(s);
    release_rest(s, gone);
    s->http = NULL;
    end_subscription(s);
}

static void on_taken(void *ctx)
{
    give_credit(ctx);
}

/* Proxies close a connection that stays silent. A space is the only sign of life that every
 * reader of JSON lines skips: an empty line or an object would be taken for a message. */
static void on_quiet(void *ctx)
{
    const struct stream *s = ctx;

    http_stream_add(s->http, " ", 1);
}

static void on_stop(void *ctx)
{
    struct stream *s = ctx;

    http_stream_end(s->http);
    end_subscription(s);
}

static void on_accepted(void *ctx)
{
    struct stream *s = ctx;
    const struct http_writer writer = {.taken = on_taken,
                                       .quiet = on_quiet,
                                       .stop = on_stop,
                                       .ended = on_client_left,
                                       .ctx = s};

    if (!s->begun) {
        s->begun = true;
        count_visit(s, NULL);
        http_stream(s->http, "application/x-ndjson", &writer);
    }
}

/* What passes by itself is tried again by the client library; of the rest, and before the
 * answer has begun, its client has to know. */
static void on_refused(void *ctx, const struct hf_error *error)
{
    struct stream *s = ctx;
    struct http_request *http = s->http;
    enum status_class class = status_class(error->status);

    if (http == NULL || (s->begun && (class == STATUS_CLASS_RETRIABLE ||
                                      class == STATUS_CLASS_REDIRECT))) {
        return;
    }
    if (s->begun) {
        add_line(s, api_refusal(error));
        on_stop(s);
        return;
    }
    s->http = NULL;
    end_subscription(s);
    api_refuse(http, error);
}

void api_subscribe(struct hf_client *cluster, struct http_request *http,
                   const struct op_subscribe *request)
{
    struct stream *s = calloc(1, sizeof *s);
    struct hf_error error;

    if (s == NULL) {
        (void)client_out_of_memory(&error);
        api_refuse(http, &error);
        return;
    }
    CHECK(request->queue.len < sizeof s->queue);
    CHECK(request->filter.len < sizeof s->filter);
    memcpy(s->queue, request->queue.data, request->queue.len);
    if (request->filter.data != NULL) {
        memcpy(s->filter, request->filter.data, request->filter.len);
    }
    if (request->session.data != NULL) {
        CHECK(request->session.len == sizeof s->session);
        memcpy(s->session, request->session.data, sizeof s->session);
        s->subscription.session = slice_of(s->session, sizeof s->session);
    }
    if (request->consumer.len > 0) {
        CHECK(request->consumer.len < sizeof s->consumer);
        memcpy(s->consumer, request->consumer.data, request->consumer.len);
        s->subscription.consumer = slice_of(s->consumer, request->consumer.len);
    } else {
        s->subscription.consumer = visitor_consumer(&http->visitor, s->consumer);
    }
    s->http = http;
    s->client = client_lane(cluster);
    s->credit = request->credit;
    s->subscription.queue = s->queue;
    s->subscription.filter = s->filter;
    s->subscription.lease = request->lease;
    s->subscription.on_messages = on_messages;
    s->subscription.on_refused = on_refused;
    s->subscription.on_accepted = on_accepted;
    s->subscription.on_ended = on_ended;
    s->subscription.list_held = list_held;
    s->subscription.on_leases_ended = on_leases_ended;
    s->subscription.ctx = s;
    s->subscription.kept = true;
    client_subscription_open(s->client, &s->subscription);
    give_credit(s);
}
