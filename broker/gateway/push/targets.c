/* targets.c: the table of targets that the cluster has listed. */
#include "broker/gateway/push/inside.h"

#include "broker/base/log.h"
#include "proto/check.h"

#include <stdlib.h>

#define CONCURRENCY_MAX 256u /* of a consumer */
/* `holdfast push set` may still be waiting for the report on a target of this age. */
#define FRESH_MS 10000

static void report_again(struct push_target *t)
{
    t->reported = false;
    t->pusher->sync.has_news = true;
}

/* ---- can its host be reached? ---- */

/* `why` may be NULL. */
static void set_doubt(struct push_target *t, const char *why)
{
    free(t->doubt);
    t->doubt = why != NULL ? strdup(why) : NULL;
    t->unresolved = false;
    report_again(t);
}

static void on_resolved(void *ctx, const struct resolved *found)
{
    struct push_target *t = ctx;
    const struct push_route *r = t->route;
    char why[PARSED_HOST_BYTES + PUSH_REASON_BYTES];

    if (found->error != NULL) {
        (void)snprintf(why, sizeof why, "cannot resolve %s: %s", r->url.host,
                       found->error);
    }
    for (size_t i = 0; i < found->count; i++) {
        const struct push_address a = {.ip = found->addresses[i].ip,
                                       .port = r->url.port};
        enum push_verdict verdict =
            push_address_judge(&a, r->line->addresses, &t->pusher->own.known);

        if (verdict == PUSH_ADDRESS_OK) {
            set_doubt(t, NULL);
            return;
        }
        push_address_explain(&a, verdict, why, sizeof why);
    }
    set_doubt(t, why);
    t->unresolved = found->error != NULL;
}

/* Only for the report. Looking up the names of all targets at a start would delay the lookups
 * that requests wait for. */
static void check_host(struct push_target *t, bool by_lookup)
{
    const struct push_route *r = t->route;
    struct push_address literal;
    struct resolved found;

    resolver_cancel(&t->lookup);
    if (r->line == NULL || r->line->proxy.handle != NULL ||
        (!by_lookup && !push_address_parse(r->url.host, 0, &literal))) {
        set_doubt(t, NULL);
    } else if (resolver_find(&t->pusher->resolver, r->url.host, &t->lookup, &found)) {
        on_resolved(t, &found);
    }
}

void push_targets_recheck(struct pusher *p)
{
    for (struct push_target *t = p->targets; t != NULL; t = t->hh.next) {
        if (t->doubt != NULL) {
            check_host(t, true);
        }
    }
}

void push_target_unreachable(struct push_target *t, const char *why)
{
    free(t->outage);
    t->outage = strdup(why);
    report_again(t);
}

static void end_outage(struct push_target *t)
{
    free(t->outage);
    t->outage = NULL;
    report_again(t);
}

void push_target_connected(struct push_target *t)
{
    if (t->breaker.steps_back > 0) {
        log_line(LOG_INFO, "push", "the endpoint is reachable again queue=%s",
                 t->queue);
        breaker_connected(&t->breaker);
        end_outage(t);
        push_target_touch(t);
    }
    if (t->doubt != NULL) {
        set_doubt(t, NULL);
    }
}

/* ---- the table ---- */

/* Takes `route`. */
static void set_route(struct push_target *t, struct push_route *route, bool fresh)
{
    if (route->refusal != NULL &&
        (t->route == NULL || t->route->refusal == NULL || fresh)) {
        log_line(LOG_WARN, "push", "this gateway does not deliver queue=%s: %s",
                 t->queue, route->refusal);
    }
    push_route_release(t->route);
    t->route = route;
    t->breaker = (struct breaker){0};
    t->keep_alive_s = 0;
    end_outage(t);
    check_host(t, fresh || t->doubt != NULL);
    push_target_touch(t);
}

/* NULL: out of memory. The caller gives it a route. */
static struct push_target *add(struct pusher *p, struct slice queue)
{
    struct push_target *t = calloc(1, sizeof *t);

    if (t == NULL) {
        return NULL;
    }
    t->pusher = p;
    t->lookup = (struct resolver_wait){.done = on_resolved, .ctx = t};
    memcpy(t->queue, queue.data, queue.len);
    HASH_ADD_STR(p->targets, queue, t);
    if (t->hh.tbl == NULL) {
        free(t);
        return NULL;
    }
    return t;
}

bool push_target_listed(struct pusher *p, const struct op_push_target *listed,
                        int64_t cluster_ms)
{
    const unsigned concurrency =
        listed->max_inflight == 0 || listed->max_inflight > CONCURRENCY_MAX
            ? CONCURRENCY_MAX
            : (unsigned)listed->max_inflight;
    struct push_target *t;

    if (listed->queue.len == 0 || listed->queue.len > LIMIT_QUEUE_NAME) {
        return true;
    }
    HASH_FIND(hh, p->targets, listed->queue.data, listed->queue.len, t);
    if (t == NULL || t->route->version != listed->version) {
        struct push_route *route = push_route_open(listed, &p->permit);

        t = t == NULL && route != NULL ? add(p, listed->queue) : t;
        if (t == NULL || route == NULL) {
            push_route_release(route);
            return false;
        }
        set_route(t, route, cluster_ms - listed->changed_at < FRESH_MS);
    }
    if (t->concurrency != concurrency) {
        t->concurrency = concurrency;
        push_target_touch(t);
    }
    t->listing = p->sync.listing;
    return true;
}

static void take_out(struct pusher *p, struct push_target *t)
{
    CHECK(p->targets != NULL);
    HASH_DEL(p->targets, t);
    resolver_cancel(&t->lookup);
    t->removed = true;
    push_target_touch(t);
}

void push_targets_sweep(struct pusher *p, uint64_t listing)
{
    struct push_target *next;

    for (struct push_target *t = p->targets; t != NULL; t = next) {
        next = t->hh.next;
        if (t->listing != listing) {
            take_out(p, t);
        }
    }
}

void push_targets_rejudge(struct pusher *p)
{
    struct push_target *next;

    for (struct push_target *t = p->targets; t != NULL; t = next) {
        struct push_route *route =
            push_route_reopen(t->route, slice_text(t->queue), &p->permit);

        next = t->hh.next;
        if (route != NULL) {
            set_route(t, route, false);
        } else { /* a complete listing brings it back */
            take_out(p, t);
            p->sync.version = 0;
            p->sync.first_version = 0;
        }
    }
}

void push_target_free(struct push_target *t)
{
    CHECK(t->removed);
    CHECK(t->feeds == 0);
    push_route_release(t->route);
    push_history_done(&t->history);
    free(t->doubt);
    free(t->outage);
    free(t);
}
