/* subscriptions.c: subscribe queues and HTTP endpoints to a topic, change, show, end and list that.
 *
 * MNS knows a subscription by a name, Holdfast by its queue: the name is a label of it, as
 * the format of notices is (notice.h). One that was made without this door has the name of
 * its queue.
 *
 *     subscribe:  show the topic --> subscribe the queue
 *                  `-- the name is there: with the same fields?
 *
 * The queue subscribes with its labels, so that no publish finds it without its format.
 *
 * The cluster rejects a name that was taken since the topic was shown, which only a request
 * through another gateway can do (changes.h). The topic is then shown again.
 *
 * An HTTP endpoint first gets a queue of its own (endpoint.h). Its subscription has
 * PENDING_LABEL until that queue has its retry policy. While the label is there, a repeated
 * request sets the policy again. Afterwards it leaves it, because an operator may have tuned it. */
#include "broker/base/mns_queue.h"
#include "broker/gateway/doors/mns/endpoint.h"
#include "broker/gateway/doors/mns/listing.h"
#include "broker/gateway/doors/mns/notice.h"
#include "broker/gateway/doors/mns/operations.h"
#include "broker/gateway/codec/pairs.h"
#include "proto/encoding.h"
#include "proto/slice_ops.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define QUEUES         ":queues/" /* "acs:mns:REGION:ACCOUNT:queues/NAME" */
#define TAG_MAX        16u        /* characters */
#define NAME_MAX_BYTES 256u
#define PENDING_LABEL  "mns.pending"

struct subscription {
    struct slice queue;
    struct slice filter;
    struct slice format;   /* XML, JSON or SIMPLIFIED */
    struct slice strategy; /* has no effect on a queue */
    struct slice endpoint; /* empty: made without this door */
    int64_t since_ms;
    /* While it is stored: */
    struct endpoint *http; /* NULL: the endpoint is a queue */
    struct slice labels;
    call_reply_fn done;
};

/* ---- what is there ---- */

static struct slice label_of(const struct op_subscription *s, const char *name,
                             struct slice otherwise)
{
    struct pack_scalar value;

    return pairs_find(s->labels, name, &value) ? value.bytes : otherwise;
}

static struct subscription read_stored(const struct op_subscription *s)
{
    struct subscription out = {
        .queue = s->queue,
        .filter = s->filter,
        .endpoint = label_of(s, MNS_ENDPOINT_LABEL, slice_text("")),
        .format = label_of(s, NOTICE_FORMAT, slice_text("SIMPLIFIED")),
        .strategy = label_of(s, NOTICE_STRATEGY, slice_text("BACKOFF_RETRY"))};
    struct mns_refusal ignored;

    (void)mns_number(label_of(s, NOTICE_SINCE, (struct slice){0}), "", 0, INT64_MAX,
                     &out.since_ms, &ignored);
    return out;
}

/* Was its queue created for an HTTP endpoint? Labels alone must not get a queue deleted. */
static bool is_pushed(const struct mns_call *c, const struct op_subscription *s)
{
    char name[MNS_QUEUE_BYTES];

    return label_of(s, NOTICE_PUSHED, (struct slice){0}).len > 0 &&
           slice_equal(s->queue, mns_queue_name(c->name, c->subscription, name));
}

/* By its name; NULL: there is none. */
static const struct op_subscription *find(const struct op_topic_info *topic,
                                          struct slice name)
{
    for (uint32_t i = 0; i < topic->subscription_count; i++) {
        const struct op_subscription *s = &topic->subscriptions[i];

        if (slice_equal(label_of(s, NOTICE_NAME, s->queue), name)) {
            return s;
        }
    }
    return NULL;
}

static void show_topic(struct mns_call *c, call_reply_fn done)
{
    struct op_request show = {.op = OP_TOPIC_SHOW, .topic_show.topic = c->name};

    call_send(&c->call, &show, done);
}

static void refuse_missing(struct mns_call *c)
{
    mns_refuse_with(c, MNS_FAULT_SUBSCRIPTION_MISSING,
                    "the topic has no subscription with this name");
}

/* ---- what is asked for ---- */

/* The region and the account in it are those of a host name: they mean nothing. */
static struct slice queue_of(struct slice endpoint)
{
    static const char acs[] = "acs:mns:";
    const uint8_t *at =
        endpoint.len > sizeof acs && memcmp(endpoint.data, acs, sizeof acs - 1) == 0
            ? memmem(endpoint.data, endpoint.len, QUEUES, strlen(QUEUES))
            : NULL;

    return at != NULL
               ? slice_of(at + strlen(QUEUES),
                          (size_t)(endpoint.data + endpoint.len - at) - strlen(QUEUES))
               : (struct slice){0};
}

static bool is_one_of(struct slice text, const char *const *words)
{
    for (; *words != NULL; words++) {
        if (slice_equal(text, slice_text(*words))) {
            return true;
        }
    }
    return text.len == 0;
}

/* Fields that the request has replace those of `s`. */
static bool read_fields(const struct mns_call *c, struct subscription *s,
                        struct mns_refusal *refusal)
{
    static const char *const formats[] = {"XML", "JSON", "SIMPLIFIED", NULL};
    static const char *const strategies[] = {"BACKOFF_RETRY", "EXPONENTIAL_DECAY_RETRY",
                                             NULL};
    struct slice format = xml_find_text(c->input, "NotifyContentFormat");
    struct slice strategy = xml_find_text(c->input, "NotifyStrategy");
    struct slice tag = xml_find_text(c->input, "FilterTag");

    if (!is_one_of(format, formats) || !is_one_of(strategy, strategies)) {
        return mns_fault_set(refusal, MNS_FAULT_ARGUMENT,
                             "NotifyContentFormat must be XML, JSON or SIMPLIFIED, "
                             "and NotifyStrategy BACKOFF_RETRY or "
                             "EXPONENTIAL_DECAY_RETRY");
    }
    if (encoding_utf8_count(tag) > TAG_MAX ||
        (tag.len > 0 && (memchr(tag.data, '|', tag.len) != NULL ||
                         memchr(tag.data, '*', tag.len) != NULL))) {
        return mns_fault_set(refusal, MNS_FAULT_ARGUMENT,
                             "FilterTag can have at most %u characters, and no | or *",
                             TAG_MAX);
    }
    s->format = format.len > 0 ? format : s->format;
    s->strategy = strategy.len > 0 ? strategy : s->strategy;
    s->filter = tag.len > 0 ? tag : s->filter;
    return true;
}

static bool is_same(const struct subscription *a, const struct subscription *b)
{
    return slice_equal(a->queue, b->queue) && slice_equal(a->filter, b->filter) &&
           slice_equal(a->format, b->format) && slice_equal(a->strategy, b->strategy) &&
           (b->http == NULL || slice_equal(a->endpoint, b->endpoint));
}

/* ---- store ---- */

static void subscribed(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;

    (void)reply;
    http_add_header(c->call.http, "Location", mns_subscription_url(c, c->subscription));
    mns_done(c, 201);
}

static bool is_new_endpoint(const struct subscription *s)
{
    return s->http != NULL && s->http->url != NULL;
}

static void clear_pending(struct mns_call *c)
{
    const struct subscription *s = c->state;
    struct op_request request = {.op = OP_TOPIC_LABEL,
                                 .topic_label = {.topic = c->name, .queue = s->queue}};
    struct pairs labels = {0};

    pairs_nil(&labels, PENDING_LABEL);
    if (call_keep_pairs(&c->call, &labels, &request.topic_label.labels)) {
        call_send(&c->call, &request, s->done);
    }
}

static void shown_after_loss(void *ctx, const struct op_reply *reply);

static void lost(struct mns_call *c)
{
    show_topic(c, shown_after_loss);
}

static void on_stored(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct subscription *s = c->state;

    if (reply != NULL && is_new_endpoint(s)) {
        endpoint_complete(s->http, clear_pending);
    } else if (reply != NULL) {
        s->done(c, reply);
    } else if (error->status == HF_E_IN_USE) {
        lost(c);
    } else if (error->status == HF_E_PUSH_TARGET_CHANGED && s->http != NULL) {
        endpoint_reopen(s->http, error);
    } else if (s->http != NULL) {
        endpoint_abandon(s->http, error);
    } else {
        call_refuse(&c->call, error);
    }
}

static void subscribe(struct mns_call *c)
{
    const struct subscription *s = c->state;
    struct op_request request = {.op = OP_TOPIC_SUBSCRIBE,
                                 .topic_subscribe = {.topic = c->name,
                                                     .queue = s->queue,
                                                     .filter = s->filter,
                                                     .labels = s->labels,
                                                     .force = true}};

    if (s->filter.data == NULL) { /* Otherwise an earlier filter would stay. */
        request.topic_subscribe.filter = slice_text("*");
    }
    if (s->done == subscribed) { /* A change keeps its name. */
        request.topic_subscribe.unique_label = slice_text(NOTICE_NAME);
    }
    if (s->http != NULL) {
        request.topic_subscribe.version = s->http->version;
    }
    call_try(&c->call, &request, on_stored, c);
}

/* It copies the queue and the filter of `s`, which may be from a reply. */
static void store(struct mns_call *c, const struct subscription *s, call_reply_fn done)
{
    struct subscription *kept = call_alloc(&c->call, sizeof *kept);
    struct pairs labels = {0};

    if (kept == NULL) {
        return;
    }
    *kept = *s;
    kept->done = done;
    pairs_text(&labels, NOTICE_NAME, c->subscription);
    pairs_text(&labels, NOTICE_FORMAT, s->format);
    pairs_text(&labels, NOTICE_STRATEGY, s->strategy);
    pairs_text(&labels, MNS_ENDPOINT_LABEL, s->endpoint);
    pairs_text(&labels, NOTICE_SINCE,
               slice_text(arena_print(c->call.arena, "%" PRId64, s->since_ms)));
    if (s->http != NULL) {
        pairs_text(&labels, NOTICE_PUSHED, slice_text("yes"));
    }
    if (is_new_endpoint(s)) {
        pairs_text(&labels, PENDING_LABEL, slice_text("yes"));
    }
    if (!call_keep_pairs(&c->call, &labels, &kept->labels) ||
        !call_keep(&c->call, &kept->queue) || !call_keep(&c->call, &kept->filter)) {
        return;
    }
    c->state = kept;
    if (is_new_endpoint(s)) {
        endpoint_open(s->http);
    } else {
        subscribe(c);
    }
}

/* ---- subscribe ---- */

/* False: the call was refused. */
static bool want_http(struct mns_call *c, struct subscription *wanted)
{
    struct endpoint *e = endpoint_new(c);

    if (e == NULL || !endpoint_check(e, wanted->endpoint)) {
        return false;
    }
    e->format = wanted->format;
    e->strategy = wanted->strategy;
    e->opened = subscribe;
    e->lost = lost;
    wanted->queue = e->queue;
    wanted->http = e;
    return true;
}

static void answer_same(struct mns_call *c)
{
    http_add_header(c->call.http, "Location", mns_subscription_url(c, c->subscription));
    mns_done(c, 204);
}

static void resumed(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    answer_same(ctx);
}

/* Complete the subscription that an equal request has left pending. */
static void resume(struct mns_call *c)
{
    struct subscription *s = c->state;

    s->done = resumed;
    endpoint_complete(s->http, clear_pending);
}

static void refuse_taken(struct mns_call *c)
{
    mns_refuse_with(c, MNS_FAULT_SUBSCRIPTION_EXISTS,
                    "a subscription with this name already exists with different "
                    "attributes");
}

static void refuse_queue_taken(struct mns_call *c)
{
    mns_refuse_with(c, MNS_FAULT_SUBSCRIPTION_EXISTS,
                    "the queue already subscribes to this topic under "
                    "another name: it can subscribe only once");
}

/* End a request whose name belongs to the subscription `there`. */
static void answer_taken(struct mns_call *c, const struct op_subscription *there)
{
    const struct subscription *wanted = c->state;
    const struct subscription stored = read_stored(there);
    const bool is_pending = label_of(there, PENDING_LABEL, (struct slice){0}).len > 0;

    if (!is_same(&stored, wanted)) {
        refuse_taken(c);
    } else if (wanted->http != NULL && is_pending) {
        resume(c);
    } else {
        answer_same(c);
    }
}

/* Another request has won. */
static void shown_after_loss(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_subscription *there =
        find(&reply->topic_list.topics[0], c->subscription);

    if (there == NULL) {
        refuse_queue_taken(c);
    } else {
        answer_taken(c, there);
    }
}

static void topic_shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_topic_info *topic = &reply->topic_list.topics[0];
    const struct op_subscription *there = find(topic, c->subscription);
    struct subscription wanted = {.queue =
                                      queue_of(xml_find_text(c->input, "Endpoint")),
                                  .endpoint = xml_find_text(c->input, "Endpoint"),
                                  .filter = slice_text("*"),
                                  .format = slice_text("XML"),
                                  .strategy = slice_text("BACKOFF_RETRY"),
                                  .since_ms = (int64_t)time(NULL) * 1000};
    struct mns_refusal refusal;
    struct subscription *kept;

    if (!read_fields(c, &wanted, &refusal)) {
        mns_refuse(c, &refusal);
        return;
    }
    if (endpoint_is_http(wanted.endpoint) && !want_http(c, &wanted)) {
        return;
    }
    for (uint32_t i = 0; i < topic->subscription_count && there == NULL; i++) {
        const struct op_subscription *s = &topic->subscriptions[i];

        if (slice_equal(s->queue, wanted.queue) &&
            label_of(s, NOTICE_NAME, (struct slice){0}).len > 0) {
            refuse_queue_taken(c);
            return;
        }
    }
    if (there == NULL || (wanted.http == NULL &&
                          label_of(there, NOTICE_NAME, (struct slice){0}).len == 0)) {
        store(c, &wanted, subscribed);
        return;
    }
    kept = call_alloc(&c->call, sizeof *kept);
    if (kept != NULL) {
        *kept = wanted;
        c->state = kept;
        answer_taken(c, there);
    }
}

void mns_subscribe(struct mns_call *c)
{
    const struct slice endpoint = xml_find_text(c->input, "Endpoint");

    if (!endpoint_is_http(endpoint) && !op_queue_name_valid(queue_of(endpoint))) {
        mns_refuse_with(c, MNS_FAULT_ENDPOINT,
                        "the Endpoint must be an http:// or https:// URL, or a queue: "
                        "acs:mns:REGION:ACCOUNT:queues/NAME");
        return;
    }
    if (c->subscription.len > NAME_MAX_BYTES) {
        mns_refuse_with(c, MNS_FAULT_ARGUMENT,
                        "a subscription name can have at most %u bytes",
                        NAME_MAX_BYTES);
        return;
    }
    show_topic(c, topic_shown);
}

static void http_changed(void *ctx, const struct op_reply *reply)
{
    const struct mns_call *c = ctx;
    const struct subscription *s = c->state;

    (void)reply;
    endpoint_change(s->http);
}

static void change_http(struct mns_call *c, struct subscription *wanted)
{
    wanted->http = endpoint_new(c);
    if (wanted->http != NULL) {
        wanted->http->format = xml_find_text(c->input, "NotifyContentFormat");
        wanted->http->strategy = xml_find_text(c->input, "NotifyStrategy");
        store(c, wanted, http_changed);
    }
}

/* Clients send the whole subscription back with a change, so the same endpoint is no error. */
static bool changes_endpoint(const struct mns_call *c,
                             const struct subscription *stored)
{
    const struct slice endpoint = xml_find_text(c->input, "Endpoint");

    return endpoint.len > 0 && !slice_equal(endpoint, stored->endpoint) &&
           !slice_equal(queue_of(endpoint), stored->queue);
}

static void change_shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_subscription *there =
        find(&reply->topic_list.topics[0], c->subscription);
    struct mns_refusal refusal;
    struct subscription wanted;

    if (there == NULL) {
        refuse_missing(c);
        return;
    }
    wanted = read_stored(there);
    if (!read_fields(c, &wanted, &refusal)) {
        mns_refuse(c, &refusal);
    } else if (changes_endpoint(c, &wanted)) {
        mns_refuse_with(
            c, MNS_FAULT_ARGUMENT,
            "the Endpoint cannot be changed: unsubscribe, and subscribe again");
    } else if (is_pushed(c, there)) {
        change_http(c, &wanted);
    } else {
        store(c, &wanted, mns_answer_empty);
    }
}

void mns_subscription_change(struct mns_call *c)
{
    show_topic(c, change_shown);
}

/* ---- unsubscribe ---- */

static void ending_shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_subscription *there =
        find(&reply->topic_list.topics[0], c->subscription);
    struct op_request request = {.op = OP_TOPIC_UNSUBSCRIBE,
                                 .topic_unsubscribe.topic = c->name};

    if (there == NULL || is_pushed(c, there)) {
        endpoint_delete(c, there != NULL);
        return;
    }
    request.topic_unsubscribe.queue = there->queue;
    if (call_keep(&c->call, &request.topic_unsubscribe.queue)) {
        call_send(&c->call, &request, mns_answer_empty);
    }
}

void mns_unsubscribe(struct mns_call *c)
{
    show_topic(c, ending_shown);
}

/* ---- show and list ---- */

static void write_subscription(struct mns_call *c, const struct op_subscription *there,
                               struct op_buffer *body)
{
    struct subscription s = read_stored(there);

    xml_text(body, "SubscriptionName", label_of(there, NOTICE_NAME, there->queue));
    xml_text(body, "TopicName", c->name);
    xml_text(body, "TopicOwner", slice_text(MNS_OWNER));
    if (s.endpoint.len == 0) {
        s.endpoint =
            slice_text(arena_print(c->call.arena, "acs:mns:0:0" QUEUES "%.*s",
                                   (int)s.queue.len, (const char *)s.queue.data));
    }
    xml_text(body, "Endpoint", s.endpoint);
    xml_text(body, "NotifyStrategy", s.strategy);
    xml_text(body, "NotifyContentFormat", s.format);
    if (!slice_equal(s.filter, slice_text("*"))) {
        xml_text(body, "FilterTag", s.filter);
    }
    xml_number(body, "CreateTime", s.since_ms / 1000);
    xml_number(body, "LastModifyTime", s.since_ms / 1000);
}

static void one_shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_subscription *there =
        find(&reply->topic_list.topics[0], c->subscription);
    struct op_buffer body = {0};

    if (there == NULL) {
        refuse_missing(c);
        return;
    }
    mns_open(&body, "Subscription");
    write_subscription(c, there, &body);
    xml_close(&body, "Subscription");
    mns_answer(c, 200, &body);
}

void mns_subscription_show(struct mns_call *c)
{
    show_topic(c, one_shown);
}

static int by_name(const void *a, const void *b)
{
    const struct op_subscription *x = a;
    const struct op_subscription *y = b;

    return slice_compare(label_of(x, NOTICE_NAME, x->queue),
                         label_of(y, NOTICE_NAME, y->queue));
}

static void all_shown(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct op_topic_info *topic = &reply->topic_list.topics[0];
    const struct listing *l = c->state;
    struct op_buffer body = {0};
    struct slice last = {0};
    int64_t count = 0;

    if (topic->subscription_count > 0) {
        qsort(topic->subscriptions, topic->subscription_count,
              sizeof *topic->subscriptions, by_name);
    }
    mns_open(&body, "Subscriptions");
    for (uint32_t i = 0; i < topic->subscription_count; i++) {
        const struct op_subscription *s = &topic->subscriptions[i];
        struct slice name = label_of(s, NOTICE_NAME, s->queue);

        if (slice_compare(name, l->after) <= 0 || !slice_starts_with(name, l->prefix)) {
            continue;
        }
        if (count++ == l->limit) {
            xml_text(&body, "NextMarker", last);
            break;
        }
        xml_open(&body, "Subscription");
        xml_text(&body, "SubscriptionURL", slice_text(mns_subscription_url(c, name)));
        write_subscription(c, s, &body);
        xml_close(&body, "Subscription");
        last = name;
    }
    xml_close(&body, "Subscriptions");
    mns_answer(c, 200, &body);
}

void mns_subscription_list(struct mns_call *c)
{
    struct listing *l = call_alloc(&c->call, sizeof *l);

    if (l != NULL && mns_listing_read(c, l)) {
        c->state = l;
        show_topic(c, all_shown);
    }
}
