/* feed.c: a consumer for each target that may be delivered, within the gateway's limits.
 *
 * A consumer cannot be stopped from one of the client's callbacks. So events only touch the
 * target, and the next turn brings its feed in line with it.
 *
 * Near the limits on open requests and their bodies, a target gets only a few requests. So
 * endpoints that hang cannot take all of them from the others. */
#include "broker/gateway/push/inside.h"

#include "broker/base/log.h"
#include "broker/gateway/call/logins.h"
#include "proto/check.h"

#include <stdlib.h>
#include <utlist.h>

#define BODY_BYTES_MAX (256u << 20)
#define FEW_REQUESTS   2u
#define NARROW_MS      1000 /* after a message found no room, no feed is widened */
#define RETRY_MS       100  /* of a target that waits for room or for memory */

/* ---- how many messages a target may take ---- */

/* Three quarters of a limit are in use. */
static bool is_crowded(const struct pusher *p)
{
    return p->open_requests >= p->config.requests_max / 4 * 3 ||
           p->open_bytes >= (size_t)BODY_BYTES_MAX / 4 * 3;
}

static bool has_room(const struct push_target *t, size_t bytes)
{
    const struct pusher *p = t->pusher;

    return p->open_requests < p->config.requests_max &&
           p->open_bytes + bytes <= BODY_BYTES_MAX &&
           (t->history.open < FEW_REQUESTS || !is_crowded(p));
}

static unsigned width_of(const struct push_target *t)
{
    if (t->breaker.steps_back > 0) {
        return 1;
    }
    if (t->concurrency > FEW_REQUESTS &&
        (is_crowded(t->pusher) || client_now_ms() < t->pusher->narrow_until_ms)) {
        return FEW_REQUESTS;
    }
    return t->concurrency;
}

static bool is_served(const struct push_target *t)
{
    return !t->removed && t->route->line != NULL && t->pusher->abort_ms == 0;
}

static bool may_go_on(const struct push_feed *f, int64_t now_ms)
{
    const struct push_target *t = f->target;

    return is_served(t) && f->version == t->route->version && !t->crowded &&
           now_ms >= t->breaker.until_ms;
}

static void widen(struct push_feed *f)
{
    if (f->concurrency < width_of(f->target)) {
        f->concurrency = width_of(f->target);
        client_consumer_widen(f->consumer, f->concurrency);
    }
}

/* ---- the consumer's callbacks ---- */

static enum hf_outcome on_message(void *ctx, struct hf_consumer *consumer,
                                  const struct hf_message *message)
{
    struct push_feed *f = ctx;
    struct push_target *t = f->target;

    (void)consumer;
    if (!t->crowded && !has_room(t, message->body.len)) {
        log_line(LOG_WARN, "push",
                 "near the limit of open requests: queue=%s waits open=%zu", t->queue,
                 t->pusher->open_requests);
        t->crowded = true;
        t->pusher->narrow_until_ms = client_now_ms() + NARROW_MS;
        push_target_touch(t);
    }
    if (may_go_on(f, client_now_ms())) {
        widen(f);
        push_delivery_begin(f, message);
    } else {
        push_delivery_decline(f, message);
    }
    return HF_OUTCOME_LATER;
}

static void on_lost(void *ctx, struct hf_id id, struct hf_bytes receipt)
{
    (void)id;
    push_delivery_lost(ctx, receipt);
}

static void on_error(void *ctx, const struct hf_error *error)
{
    const struct push_feed *f = ctx;

    if (error->status == HF_E_PUSH_TARGET_CHANGED ||
        error->status == HF_E_QUEUE_NOT_FOUND) {
        f->target->pusher->sync.list_ms = 0;
    } else if (error->status != HF_E_NO_LEADER && error->status != HF_E_PAUSED &&
               error->status != HF_E_FROZEN) {
        log_line(LOG_WARN, "push", "cannot receive queue=%s: %s", f->target->queue,
                 error->sentence);
    }
}

/* ---- opening and retiring ---- */

/* Without memory the target stays without a feed. */
static void open_feed(struct push_target *t)
{
    struct push_feed *f = calloc(1, sizeof *f);
    const struct hf_consumer_options options = {.concurrency = width_of(t),
                                                .on_message = on_message,
                                                .on_lost = on_lost,
                                                .on_error = on_error,
                                                .ctx = f};

    if (f == NULL) {
        return;
    }
    f->client = logins_consumer_lane(t->pusher->config.logins);
    if (f->client == NULL ||
        hf_consumer_open(f->client, t->queue, &options, &f->consumer, NULL) != HF_OK) {
        free(f);
        return;
    }
    f->target = t;
    f->version = t->route->version;
    f->concurrency = options.concurrency;
    client_consumer_push(f->consumer, f->version);
    t->feed = f;
    t->feeds++;
}

static void retire(struct push_target *t)
{
    DL_APPEND(t->pusher->retired, t->feed);
    t->feed = NULL;
}

static void free_retired(struct pusher *p, struct push_feed *f)
{
    CHECK(f->deliveries == NULL);
    DL_DELETE(p->retired, f);
    f->target->feeds--;
    push_target_touch(f->target);
    free(f);
}

/* Returns when to look at the target again; INT64_MAX: when it is touched. */
static int64_t adjust(struct push_target *t, int64_t now_ms)
{
    if (t->feed != NULL &&
        (!may_go_on(t->feed, now_ms) || t->feed->concurrency > t->concurrency)) {
        client_consumer_retire(t->feed->consumer);
        retire(t);
    }
    t->crowded = false;
    if (!is_served(t)) {
        return INT64_MAX;
    }
    if (now_ms < t->breaker.until_ms) {
        return t->breaker.until_ms;
    }
    if (t->feed == NULL && has_room(t, LIMIT_MESSAGE_BYTES)) {
        open_feed(t);
    }
    if (t->feed == NULL) {
        return now_ms + RETRY_MS;
    }
    widen(t->feed);
    return INT64_MAX;
}

void push_target_touch(struct push_target *t)
{
    if (!t->touched) {
        t->touched = true;
        DL_APPEND2(t->pusher->touched, t, touched_prev, touched_next);
    }
    t->pusher->touched_ms = 0;
}

static void untouch(struct pusher *p, struct push_target *t)
{
    t->touched = false;
    DL_DELETE2(p->touched, t, touched_prev, touched_next);
    if (t->removed && t->feeds == 0) {
        push_target_free(t);
    }
}

static void adjust_touched(struct pusher *p, int64_t now_ms)
{
    struct push_target *next;

    p->touched_ms = INT64_MAX;
    for (struct push_target *t = p->touched; t != NULL; t = next) {
        int64_t again_ms = adjust(t, now_ms);

        next = t->touched_next;
        if (again_ms == INT64_MAX) {
            untouch(p, t);
        } else if (again_ms < p->touched_ms) {
            p->touched_ms = again_ms;
        }
    }
}

int64_t push_feeds_turn(struct pusher *p, int64_t now_ms)
{
    struct push_feed *next;

    if (now_ms >= p->touched_ms) {
        adjust_touched(p, now_ms);
    }
    for (struct push_feed *f = p->retired; f != NULL; f = next) {
        next = f->next;
        if (f->deliveries == NULL && !client_consumer_is_busy(f->consumer)) {
            CHECK(hf_consumer_close(f->consumer, 0) == HF_OK); /* it does not wait */
            free_retired(p, f);
        }
    }
    return p->touched_ms;
}

void push_feeds_close(struct pusher *p)
{
    while (p->retired != NULL) {
        free_retired(p, p->retired);
    }
    while (p->touched != NULL) {
        untouch(p, p->touched);
    }
}
