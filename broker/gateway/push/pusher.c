/* pusher.c: see pusher.h. */
#include "broker/gateway/push/inside.h"

#include "broker/base/log.h"

#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#define STOP_MS    10000 /* how long a stop waits for open requests */
#define RELEASE_MS 1000  /* and then for the releases of the aborted ones */

/* The machine's name, as the address of the HTTP port is often the same on every machine. */
static void choose_name(struct pusher *p)
{
    const char *port = strrchr(p->config.listen[0], ':');
    char host[HOST_NAME_MAX + 1] = "gateway";

    (void)gethostname(host, sizeof host - 1); /* the default will do */
    (void)snprintf(p->name, sizeof p->name, "%s%.6s", host, port != NULL ? port : "");
}

static struct pusher *cannot_start(struct config_error *error, const char *why)
{
    *error = (struct config_error){.what = "the gateway cannot start",
                                   .remedy = "check its memory and its libcurl"};
    (void)snprintf(error->why, sizeof error->why, "%s", why);
    return NULL;
}

struct pusher *pusher_open(const struct pusher_config *config,
                           struct config_error *error)
{
    struct pusher *p = calloc(1, sizeof *p);

    if (p == NULL) {
        return cannot_start(error, "out of memory");
    }
    p->config = *config;
    p->permit.path = config->allow_path;
    p->permit.key_secret = config->key_secret;
    p->permit.mns_key = config->mns_key;
    p->resolver.loop = config->loop;
    p->own.resolver = &p->resolver;
    choose_name(p);
    if (config->allow_path == NULL) {
        return p;
    }
    p->permit.list = allow_list_load(config->allow_path, error);
    if (p->permit.list == NULL) {
        pusher_close(p);
        return NULL;
    }
    p->transfers = transfers_open(&p->resolver, &p->own.known, config->requests_max);
    if (p->transfers == NULL) {
        pusher_close(p);
        return cannot_start(error, "libcurl cannot be initialized");
    }
    return p;
}

void pusher_close(struct pusher *p)
{
    if (p == NULL) {
        return;
    }
    push_targets_sweep(p, UINT64_MAX);
    push_feeds_close(p);
    transfers_close(p->transfers);
    own_ports_done(&p->own);
    resolver_done(&p->resolver);
    allow_list_release(p->permit.list);
    free(p);
}

void pusher_reload(struct pusher *p)
{
    struct config_error error;
    struct allow_list *list;

    if (p->permit.list == NULL) {
        return;
    }
    list = allow_list_load(p->permit.path, &error);
    if (list == NULL) {
        log_line(LOG_ERROR, "push", "keeping the previous allow-list: %s: %s: %s",
                 error.what, error.why, error.remedy);
        return;
    }
    allow_list_release(p->permit.list);
    p->permit.list = list;
    push_targets_rejudge(p);
    log_line(LOG_INFO, "push", "allow-list reloaded");
}

int64_t pusher_turn(struct pusher *p)
{
    const int64_t now_ms = client_now_ms();
    int64_t feeds_ms;
    int64_t other_ms;

    if (p->abort_ms != 0 && now_ms >= p->abort_ms) {
        pusher_abort(p);
    }
    feeds_ms = push_feeds_turn(p, now_ms);
    if (p->abort_ms == 0) {
        other_ms = push_sync_turn(p, now_ms);
    } else if (p->end_ms == 0) {
        other_ms = p->abort_ms;
    } else {
        other_ms = now_ms < p->end_ms ? p->end_ms : INT64_MAX;
    }
    return feeds_ms < other_ms ? feeds_ms : other_ms;
}

void pusher_stop(struct pusher *p)
{
    if (p->abort_ms != 0) {
        return;
    }
    p->abort_ms = client_now_ms() + STOP_MS;
    push_sync_cancel(p);
    for (struct push_target *t = p->targets; t != NULL; t = t->hh.next) {
        push_target_touch(t);
    }
    (void)push_feeds_turn(p, client_now_ms()); /* retires them all */
}

void pusher_abort(struct pusher *p)
{
    if (p == NULL || p->end_ms != 0) {
        return;
    }
    pusher_stop(p);
    p->end_ms = client_now_ms() + RELEASE_MS;
    if (p->open_requests > 0) {
        log_line(LOG_WARN, "push", "aborting open requests count=%zu",
                 p->open_requests);
    }
    for (struct push_feed *f = p->retired; f != NULL; f = f->next) {
        push_deliveries_abort(f);
    }
}

bool pusher_is_busy(const struct pusher *p)
{
    return p->retired != NULL && (p->end_ms == 0 || client_now_ms() < p->end_ms);
}

const char *pusher_name(const struct pusher *p)
{
    return p->name;
}

const char *pusher_key_secret(const struct pusher *p)
{
    return p->permit.key_secret;
}

const struct push_history *pusher_history(const struct pusher *p, struct slice queue)
{
    const struct push_target *t;

    HASH_FIND(hh, p->targets, queue.data, queue.len, t);
    return t != NULL ? &t->history : NULL;
}
