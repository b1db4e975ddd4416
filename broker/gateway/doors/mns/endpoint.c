/* endpoint.c: see endpoint.h.
 *
 *     set the target --no queue--> create the queue --> set the target --> opened
 *           `-- the queue was there ----------------------------------------^
 *
 * The target is tried first: that checks the permissions before anything is created.
 *
 * Two gateways may subscribe one name to different endpoints at the same moment, and either may
 * die. So the cluster sets the target only while the queue does not subscribe, and subscribes it
 * only while the target has the caller's version. Only the winner changes the retry policy. */
#include "broker/gateway/doors/mns/endpoint.h"

#include "broker/base/creator.h"
#include "broker/base/log.h"
#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/mns/notice.h"
#include "proto/push_settings.h"
#include "proto/push_url.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define DEFAULT_PATH "/notifications"
#define TIMEOUT_MS   5000
#define LEASE_MS     10000
#define MAX_INFLIGHT 32
#define REOPEN_MAX   16

static bool begins_with(struct slice text, const char *start)
{
    return text.len >= strlen(start) &&
           strncasecmp((const char *)text.data, start, strlen(start)) == 0;
}

bool endpoint_is_http(struct slice text)
{
    return begins_with(text, "http://") || begins_with(text, "https://");
}

static bool has_plain_name(struct mns_call *c)
{
    const char *name = arena_print(c->call.arena, "%.*s", (int)c->subscription.len,
                                   (const char *)c->subscription.data);

    return name[0] != '\0' && is_word(name);
}

struct endpoint *endpoint_new(struct mns_call *c)
{
    struct endpoint *e = call_alloc(&c->call, sizeof *e);

    if (e != NULL) {
        e->call = c;
        e->queue = mns_queue_name(c->name, c->subscription, e->name);
    }
    return e;
}

static const char *url_with_path(struct arena *arena, struct slice text)
{
    const char *url =
        arena_print(arena, "%.*s", (int)text.len, (const char *)text.data);
    const char *host = strstr(url, "://");
    const char *rest = host != NULL ? host + 3 + strcspn(host + 3, "/?") : "/";

    return rest[0] == '/' ? url
                          : arena_print(arena, "%.*s" DEFAULT_PATH "%s",
                                        (int)(rest - url), url, rest);
}

bool endpoint_check(struct endpoint *e, struct slice text)
{
    struct mns_call *c = e->call;
    char why[sizeof e->refusal.message];
    const char *problem;

    if (!has_plain_name(c)) {
        mns_refuse_with(
            c, MNS_FAULT_SUBSCRIPTION_NAME,
            "the name of a subscription with an HTTP endpoint can have only "
            "letters, digits, - and _");
        return false;
    }
    e->url = url_with_path(c->call.arena, text);
    problem = push_url_problem(slice_text(e->url));
    if (problem == NULL &&
        !c->endpoints.permits(c->endpoints.ctx, e->queue, e->url, why, sizeof why)) {
        problem = why;
    }
    if (problem != NULL) {
        mns_refuse_with(c, MNS_FAULT_ENDPOINT, "%s", problem);
    }
    return problem == NULL;
}

/* ---- settings ---- */

static void add_strategy(struct pairs *attributes, struct slice strategy)
{
    const bool fixed = slice_equal(strategy, slice_text("BACKOFF_RETRY"));

    /* 3 retries after 10 to 20 s, or 176 after 1, 2, 4 ... 512, 512 ... s. */
    pairs_text(attributes, "retry", slice_text(fixed ? "fixed" : "exponential"));
    pairs_number(attributes, "retry_initial", fixed ? 15000 : 1000);
    pairs_number(attributes, "retry_multiplier", 2);
    pairs_number(attributes, "retry_max", 512000);
    pairs_number(attributes, "retry_jitter", fixed ? 33 : 0);
    pairs_number(attributes, "max_failures", fixed ? 4 : 177);
}

static void add_format(struct pairs *settings, struct slice format)
{
    static const enum push_format formats[] = {[NOTICE_SIMPLIFIED] =
                                                   PUSH_FORMAT_MNS_SIMPLIFIED,
                                               [NOTICE_XML] = PUSH_FORMAT_MNS_XML,
                                               [NOTICE_JSON] = PUSH_FORMAT_MNS_JSON};

    pairs_text(settings, "format",
               slice_text(push_format_name(formats[mns_notice_format(format)])));
}

static void set_strategy(struct endpoint *e, call_done_fn done)
{
    struct op_request request = {.op = OP_QUEUE_SET, .queue_set.queue = e->queue};
    struct pairs attributes = {0};

    add_strategy(&attributes, e->strategy);
    if (call_keep_pairs(&e->call->call, &attributes, &request.queue_set.attributes)) {
        call_try(&e->call->call, &request, done, e);
    }
}

/* With e->url, only while the queue does not subscribe. Without it, only the format changes. */
static void set_target(struct endpoint *e, call_done_fn done)
{
    struct op_request request = {.op = OP_PUSH_SET, .push_set.queue = e->queue};
    struct pairs settings = {0};

    add_format(&settings, e->format);
    if (e->url != NULL) {
        request.push_set.topic = e->call->name;
        request.push_set.unique_label = slice_text(NOTICE_NAME);
        pairs_text(&settings, "url", slice_text(e->url));
        pairs_number(&settings, "timeout", TIMEOUT_MS);
    }
    if (call_keep_pairs(&e->call->call, &settings, &request.push_set.attributes)) {
        call_try(&e->call->call, &request, done, e);
    }
}

/* ---- open ---- */

static void on_abandoned(void *ctx, const struct op_error *error,
                         const struct op_reply *reply)
{
    struct endpoint *e = ctx;

    (void)error; /* the queue stays as a leftover */
    (void)reply;
    mns_refuse(e->call, &e->refusal);
}

void endpoint_abandon(struct endpoint *e, const struct op_error *error)
{
    const struct op_request request = {.op = OP_QUEUE_DELETE,
                                       .queue_delete.queue = e->queue};
    const enum error_kind kind = error_kind_of(error->status);

    /* After an error that may pass, a repeat of this call may be using the queue already. */
    if (!e->created || kind == ERROR_THROTTLED || kind == ERROR_OVERLOADED ||
        kind == ERROR_UNAVAILABLE || kind == ERROR_TIMEOUT || kind == ERROR_INTERNAL) {
        call_refuse(&e->call->call, error);
        return;
    }
    (void)mns_fault_from(&e->refusal, error);
    call_try(&e->call->call, &request, on_abandoned, e);
}

static void on_opened(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct endpoint *e = ctx;

    if (reply == NULL) {
        endpoint_abandon(e, error);
    } else {
        e->opened(e->call);
    }
}

static void on_target_set(void *ctx, const struct op_error *error,
                          const struct op_reply *reply)
{
    struct endpoint *e = ctx;

    if (reply != NULL) {
        e->version = reply->push_set.version;
        e->opened(e->call);
    } else if (error->status == HF_E_IN_USE) {
        e->lost(e->call);
    } else {
        endpoint_abandon(e, error);
    }
}

static void on_created(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct endpoint *e = ctx;

    if (reply == NULL && error->status != HF_E_QUEUE_EXISTS) {
        call_refuse(&e->call->call, error);
        return;
    }
    e->created = reply != NULL && !reply->queue_create.existed;
    set_target(e, on_target_set);
}

static void create_queue(struct endpoint *e)
{
    struct op_request request = {.op = OP_QUEUE_CREATE, .queue_create.queue = e->queue};
    struct pairs attributes = {0}, labels = {0};

    add_strategy(&attributes, e->strategy);
    pairs_number(&attributes, "lease", LEASE_MS);
    pairs_number(&attributes, "max_inflight", MAX_INFLIGHT);
    /* A copy that is too large would fail the publish for all subscriptions. */
    pairs_number(&attributes, "max_message_bytes", LIMIT_MESSAGE_BYTES);
    if (!call_keep_pairs(&e->call->call, &attributes,
                         &request.queue_create.attributes)) {
        return;
    }
    pairs_text(&labels, CREATOR_LABEL, slice_text(CREATOR_MNS));
    if (call_keep_pairs(&e->call->call, &labels, &request.queue_create.labels)) {
        call_try(&e->call->call, &request, on_created, e);
    }
}

static void on_tried(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct endpoint *e = ctx;

    if (reply == NULL && error->status == HF_E_QUEUE_NOT_FOUND) {
        create_queue(e);
    } else {
        on_target_set(e, error, reply);
    }
}

void endpoint_open(struct endpoint *e)
{
    set_target(e, on_tried);
}

void endpoint_reopen(struct endpoint *e, const struct op_error *error)
{
    e->created = false; /* The other request uses the queue too. */
    if (e->reopened++ < REOPEN_MAX) {
        endpoint_open(e);
    } else {
        call_refuse(&e->call->call, error);
    }
}

void endpoint_complete(struct endpoint *e, void (*completed)(struct mns_call *c))
{
    if (e->created) {
        completed(e->call);
    } else {
        e->opened = completed;
        set_strategy(e, on_opened);
    }
}

/* ---- change ---- */

static void on_changed(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct endpoint *e = ctx;

    if (reply == NULL) {
        call_refuse(&e->call->call, error);
    } else {
        mns_done(e->call, 204);
    }
}

static void on_strategy_changed(void *ctx, const struct op_error *error,
                                const struct op_reply *reply)
{
    struct endpoint *e = ctx;

    if (reply != NULL && e->format.len > 0) {
        set_target(e, on_changed);
    } else {
        on_changed(e, error, reply);
    }
}

void endpoint_change(struct endpoint *e)
{
    if (e->strategy.len > 0) {
        set_strategy(e, on_strategy_changed);
    } else if (e->format.len > 0) {
        set_target(e, on_changed);
    } else {
        mns_done(e->call, 204);
    }
}

/* ---- delete ---- */

static void delete_queue(struct mns_call *c, struct slice queue, call_done_fn done)
{
    const struct op_request request = {.op = OP_QUEUE_DELETE,
                                       .queue_delete = {.queue = queue, .force = true}};

    call_try(&c->call, &request, done, c);
}

static void on_deleted(void *ctx, const struct op_error *error,
                       const struct op_reply *reply)
{
    struct mns_call *c = ctx;

    if (reply != NULL || error->status == HF_E_QUEUE_NOT_FOUND) {
        mns_done(c, 204);
    } else {
        call_refuse(&c->call, error);
    }
}

/* A user who has only queue subscriptions needs no permission on these names. */
static void on_leftover_deleted(void *ctx, const struct op_error *error,
                                const struct op_reply *reply)
{
    if (reply == NULL && error->status == HF_E_ACCESS_DENIED) {
        mns_done(ctx, 204);
    } else {
        on_deleted(ctx, error, reply);
    }
}

void endpoint_delete(struct mns_call *c, bool subscribed)
{
    struct endpoint *e = endpoint_new(c);

    if (e == NULL) {
        return;
    }
    if (subscribed || has_plain_name(c)) {
        delete_queue(c, e->queue, subscribed ? on_deleted : on_leftover_deleted);
    } else {
        mns_done(c, 204);
    }
}

struct sweep {
    struct op_queue_list list;
    char prefix[MNS_QUEUE_BYTES];
    char last[MNS_QUEUE_BYTES];
};

static void find_next(struct mns_call *c);

static void on_swept(void *ctx, const struct op_error *error,
                     const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    const struct sweep *s = c->state;

    if (reply == NULL && error->status == HF_E_ACCESS_DENIED) {
        log_line(LOG_WARN, "mns",
                 "the user who deleted a topic may not delete its subscription's queue "
                 "queue=%s",
                 s->last);
    } else if (reply == NULL && error->status != HF_E_QUEUE_NOT_FOUND) {
        call_refuse(&c->call, error);
        return;
    }
    find_next(c);
}

static void on_found(void *ctx, const struct op_reply *reply)
{
    struct mns_call *c = ctx;
    struct sweep *s = c->state;
    struct slice name;

    if (reply == NULL || reply->queue_list.count == 0) {
        mns_done(c, 204);
        return;
    }
    name = reply->queue_list.queues[0].name;
    (void)snprintf(s->last, sizeof s->last, "%.*s", (int)name.len,
                   (const char *)name.data);
    s->list.after = slice_text(s->last);
    if (mns_queue_prefix_len(name) == s->list.prefix.len) {
        delete_queue(c, s->list.after, on_swept);
    } else { /* of a topic whose own name begins with the prefix */
        find_next(c);
    }
}

static void find_next(struct mns_call *c)
{
    const struct sweep *s = c->state;
    const struct op_request request = {.op = OP_QUEUE_LIST, .queue_list = s->list};

    call_expect(&c->call, &request, HF_E_ACCESS_DENIED, on_found);
}

void endpoint_delete_all(struct mns_call *c)
{
    struct sweep *s = call_alloc(&c->call, sizeof *s);

    if (s != NULL) {
        s->list.prefix = mns_queue_name(c->name, (struct slice){0}, s->prefix);
        s->list.limit = 1;
        c->state = s;
        find_next(c);
    }
}
