/* subscribe.c: see subscribe.h.
 *
 *   asked --accepted--> the answer has begun --client left, refused, stop--> ending
 *     `--refused: an answer of its own
 *
 * It is freed when both are over: the answer (http == NULL) and the subscription (off).
 *
 * `ahead` has the messages that were handed out here, in their order: those that the client
 * has not read yet, for the credit, and those whose leases have not run out, to be given
 * back when it leaves. That others settle them is not seen here; to give such a one back is
 * refused, and does no harm. */
#include "broker/gateway/doors/api/subscribe.h"

#include "broker/gateway/call/release.h"
#include "broker/gateway/doors/api/api.h"
#include "broker/gateway/doors/api/json_fields.h"
#include "broker/gateway/codec/json_write.h"
#include "proto/check.h"
#include "proto/limits.h"

#include <stdlib.h>
#include <string.h>

#define AHEAD_BYTES                                                                    \
    (1u << 20)             /* unread by the client, as far as sizes can be foreseen */
#define AHEAD_FIRST 4u     /* messages, before the first has told its size */
#define AHEAD_MAX   16384u /* remembered; of more the leases run out by themselves */

struct handed {
    uint64_t end; /* where its line ends in the answer */
    int64_t until_ms;
    uint8_t receipt[RECEIPT_BYTES];
};

struct stream {
    struct http_request *http; /* NULL: nobody reads any more */
    struct hf_client *client;
    struct client_subscription subscription;
    char queue[LIMIT_QUEUE_NAME + 1];
    char filter[LIMIT_FILTER + 1];
    uint8_t session[CLIENT_SESSION_BYTES];
    uint32_t credit;
    size_t line_bytes; /* of the largest so far */
    bool begun;
    bool off;
    /* A ring; its size is a power of two, or 0. */
    struct handed *ahead;
    uint32_t first, count, size;
    uint32_t unread; /* the last so many */
};

static struct handed *handed_at(const struct stream *s, uint32_t i)
{
    return &s->ahead[(s->first + i) & (s->size - 1)];
}

/* Release the messages that the client has not read. With `all`, also those it has read. */
static void release_rest(struct stream *s, bool all)
{
    struct release *r = release_open(s->client);

    while (s->unread > 0 || (all && s->count > 0)) {
        bool unread = s->unread > 0;

        s->unread -= unread;
        release_add(r, slice_text(s->queue),
                    slice_of(handed_at(s, --s->count)->receipt, RECEIPT_BYTES),
                    unread ? RELEASE_UNSEEN : RELEASE_SEEN);
    }
    release_close(r, NULL, NULL);
}

/* ---- what was handed out ---- */

/* Forget what was read and whose lease is over. */
static void forget(struct stream *s)
{
    uint64_t taken = s->http != NULL ? http_stream_taken(s->http) : 0;

    while (s->unread > 0 && handed_at(s, s->count - s->unread)->end <= taken) {
        s->unread--;
    }
    while (s->count > s->unread &&
           (s->count == AHEAD_MAX ||
            handed_at(s, 0)->until_ms <= s->client->stamp.cluster_ms)) {
        s->first = (s->first + 1) & (s->size - 1);
        s->count--;
    }
}

static bool make_room(struct stream *s)
{
    uint32_t size = s->size == 0 ? 16 : s->size * 2;
    struct handed *larger;

    if (s->count < s->size) {
        return true;
    }
    larger = calloc(size, sizeof *larger);
    if (larger == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < s->count; i++) {
        larger[i] = *handed_at(s, i);
    }
    free(s->ahead);
    s->ahead = larger;
    s->first = 0;
    s->size = size;
    return true;
}

/* Without memory its lease runs out by itself. */
static void remember(struct stream *s, const struct op_message *m)
{
    struct handed *h;

    if (m->receipt.len != RECEIPT_BYTES || !make_room(s)) {
        return;
    }
    h = handed_at(s, s->count++);
    h->end = s->http != NULL ? http_stream_added(s->http) : 0;
    h->until_ms = m->next_visible_at;
    memcpy(h->receipt, m->receipt.data, RECEIPT_BYTES);
    s->unread++;
}

/* How many may come now. Half a window at a time, so that it costs few requests. */
static void give_credit(struct stream *s)
{
    uint32_t given = s->subscription.credit;
    uint32_t window = AHEAD_FIRST;

    forget(s);
    if (!s->subscription.kept) {
        return; /* it ends */
    }
    if (s->line_bytes > 0) {
        window =
            s->line_bytes < AHEAD_BYTES ? (uint32_t)(AHEAD_BYTES / s->line_bytes) : 1;
    }
    window = window < s->credit ? window : s->credit;
    s->subscription.keep = window > s->unread ? window - s->unread : 0;
    if (s->begun && s->subscription.keep < given + (window + 1) / 2) {
        s->subscription.keep =
            s->subscription.keep < given ? s->subscription.keep : given;
    }
    client_subscription_step(s->client, &s->subscription, s->subscription.keep,
                             client_now_ms());
}

/* ---- lines ---- */

/* Takes json; NULL: out of memory. False: it could not be written. */
static bool add_line(struct stream *s, json_t *json)
{
    struct op_buffer line = {0};
    bool whole;

    json_write(&line, json);
    op_buffer_append(&line, "\n", 1);
    whole = !line.failed;
    if (whole) {
        http_stream_add(s->http, line.data, line.len);
        s->line_bytes = line.len > s->line_bytes ? line.len : s->line_bytes;
    }
    op_buffer_done(&line);
    json_decref(json);
    return whole;
}

static void count_visit(const struct stream *s, const struct op_receive_reply *got)
{
    const struct op_request request = {.op = OP_SUBSCRIBE,
                                       .subscribe.queue = slice_text(s->queue)};

    if (s->http != NULL) {
        visitor_note(&s->http->visitor, visitor_user(s->client), &request, got);
    }
}

static void on_messages(void *ctx, struct hf_messages *messages)
{
    struct stream *s = ctx;
    struct client_answer *answer = (struct client_answer *)(void *)messages;
    struct op_subscribe_reply *got = &answer->reply.subscribe;

    for (uint32_t i = 0; i < got->count; i++) {
        if (s->http != NULL) {
            (void)add_line(
                s, api_json_of_message(&got->messages[i])); /* else it comes again */
        }
        remember(s, &got->messages[i]);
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
        free(s->ahead);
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
        (void)client_error(&error, HF_E_UNAVAILABLE, "the gateway stops");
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

    forget(s);
    release_rest(s, gone);
    s->http = NULL;
    end_subscription(s);
}

static void on_taken(void *ctx)
{
    give_credit(ctx);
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
    const struct http_writer writer = {
        .taken = on_taken, .stop = on_stop, .ended = on_client_left, .ctx = s};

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
        (void)add_line(s, api_refusal(error)); /* it ends all the same */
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
    s->subscription.ctx = s;
    s->subscription.kept = true;
    client_subscription_open(s->client, &s->subscription);
    give_credit(s);
}
