/* resolver.c: see resolver.h. */
#include "broker/gateway/push/resolver.h"

#include "broker/gateway/call/threads.h"
#include "proto/check.h"
#include "proto/clock.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#define KEEP_MS     30000
#define REFRESH_MS  20000
#define STALE_MS    600000
#define REMEMBER_MS 600000 /* the standing of a name that is not in use */

struct resolver_name {
    UT_hash_handle hh;
    struct resolver *resolver;
    struct resolver_name *prev, *next; /* in `queued` */
    enum resolver_standing standing;
    bool looking;          /* it is queued, or has a lookup */
    struct lookup *lookup; /* NULL while it is queued */
    int64_t asked_ms;
    int64_t found_ms;
    int64_t expires_ms;
    struct resolved result;
    struct resolver_wait *waits;
    char host[];
};

/* Shared by the loop and one thread. Whichever lets go of it last frees it. */
struct lookup {
    uv_async_t ended; /* its data is the name */
    pthread_mutex_t lock;
    unsigned owners;
    bool abandoned; /* `ended` is closed */
    int status;     /* of getaddrinfo */
    struct resolved result;
    char host[];
};

static int64_t now_of(const struct resolver *r)
{
    return r->now_ms != NULL ? r->now_ms() : clock_mono_ms();
}

/* ---- one lookup ---- */

static void let_go(struct lookup *l)
{
    bool last;

    CHECK(pthread_mutex_lock(&l->lock) == 0);
    last = --l->owners == 0;
    CHECK(pthread_mutex_unlock(&l->lock) == 0);
    if (last) {
        CHECK(pthread_mutex_destroy(&l->lock) == 0);
        free(l);
    }
}

static void *run_lookup(void *ctx)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct lookup *l = ctx;
    struct resolved result = {0};
    struct addrinfo *list = NULL;
    const int status = getaddrinfo(l->host, NULL, &hints, &list);

    for (const struct addrinfo *a = list;
         a != NULL && result.count < RESOLVER_ADDRESSES_MAX; a = a->ai_next) {
        result.count +=
            push_address_from_socket(a->ai_addr, &result.addresses[result.count]);
    }
    if (list != NULL) {
        freeaddrinfo(list);
    }
    CHECK(pthread_mutex_lock(&l->lock) == 0);
    l->status = status;
    l->result = result;
    if (!l->abandoned) {
        CHECK(uv_async_send(&l->ended) == 0);
    }
    CHECK(pthread_mutex_unlock(&l->lock) == 0);
    let_go(l);
    return NULL;
}

static void on_closed(uv_handle_t *handle)
{
    let_go((struct lookup *)(void *)handle);
}

/* The thread no longer writes to it afterwards, if it has signalled its end. */
static void abandon(struct lookup *l)
{
    CHECK(pthread_mutex_lock(&l->lock) == 0);
    l->abandoned = true;
    CHECK(pthread_mutex_unlock(&l->lock) == 0);
    uv_close((uv_handle_t *)&l->ended, on_closed);
}

/* If the thread cannot be started, the lookup fails. */
static void start_thread(struct lookup *l)
{
    pthread_t thread;

    if (threads_create(&thread, run_lookup, l)) {
        CHECK(pthread_detach(thread) == 0);
    } else {
        l->owners = 1;
        l->status = EAI_MEMORY;
        CHECK(uv_async_send(&l->ended) == 0);
    }
}

/* ---- names ---- */

static void on_ended(uv_async_t *ended);

/* Without memory, a name stays queued until the next call. */
static void start_queued(struct resolver *r, enum resolver_standing standing)
{
    while (r->queued[standing] != NULL && r->running[standing] < RESOLVER_LOOKUPS_MAX) {
        struct resolver_name *name = r->queued[standing];
        struct lookup *l = calloc(1, sizeof *l + strlen(name->host) + 1);

        if (l == NULL || uv_async_init(r->loop, &l->ended, on_ended) != 0) {
            free(l);
            return;
        }
        CHECK(pthread_mutex_init(&l->lock, NULL) == 0);
        memcpy(l->host, name->host, strlen(name->host) + 1);
        l->ended.data = name;
        l->owners = 2;
        DL_DELETE(r->queued[standing], name);
        r->running[standing]++;
        name->lookup = l;
        start_thread(l);
    }
}

static void take_result(struct resolver_name *name, int status, struct resolved *result)
{
    if (result->count > 0) {
        name->result = *result;
        name->found_ms = now_of(name->resolver);
        name->expires_ms = name->found_ms + KEEP_MS;
        name->standing = RESOLVER_WORKED;
        return;
    }
    result->error = gai_strerror(status != 0 ? status : EAI_NODATA);
    name->standing = RESOLVER_FAILED;
    if (status == EAI_NONAME || status == EAI_NODATA) { /* a name server has said so */
        name->expires_ms = name->found_ms + KEEP_MS;
    }
}

static void on_ended(uv_async_t *ended)
{
    struct resolver_name *name = ended->data;
    struct lookup *l = name->lookup;
    struct resolved result;

    abandon(l); /* it is freed in a later phase of the loop */
    result = l->result;
    name->lookup = NULL;
    name->looking = false;
    name->resolver->running[name->standing]--;
    start_queued(name->resolver, name->standing);
    take_result(name, l->status, &result);
    while (name->waits != NULL) {
        struct resolver_wait *wait = name->waits;

        resolver_cancel(wait);
        wait->done(wait->ctx, &result);
    }
}

static void look_up(struct resolver *r, struct resolver_name *name, int64_t now_ms)
{
    if (now_ms < name->expires_ms) {
        name->expires_ms = name->found_ms + STALE_MS;
    }
    name->looking = true;
    name->asked_ms = now_ms;
    DL_APPEND(r->queued[name->standing], name);
    start_queued(r, name->standing);
}

/* NULL: out of memory. */
static struct resolver_name *find_or_add(struct resolver *r, const char *host)
{
    struct resolver_name *name;

    HASH_FIND_STR(r->names, host, name);
    if (name != NULL) {
        return name;
    }
    name = calloc(1, sizeof *name + strlen(host) + 1);
    if (name == NULL) {
        return NULL;
    }
    name->resolver = r;
    memcpy(name->host, host, strlen(host) + 1);
    HASH_ADD_KEYPTR(hh, r->names, name->host, strlen(host), name);
    if (name->hh.tbl == NULL) {
        free(name);
        return NULL;
    }
    return name;
}

bool resolver_find(struct resolver *r, const char *host, struct resolver_wait *wait,
                   struct resolved *out)
{
    const int64_t now_ms = now_of(r);
    struct resolver_name *name;

    CHECK(wait->name == NULL);
    *out = (struct resolved){0};
    if (push_address_parse(host, 0, &out->addresses[0])) {
        out->count = 1;
        return true;
    }
    name = find_or_add(r, host);
    if (name == NULL) {
        out->error = "out of memory";
        return true;
    }
    if (!name->looking &&
        (now_ms >= name->expires_ms || now_ms - name->asked_ms >= REFRESH_MS)) {
        look_up(r, name, now_ms);
    }
    if (now_ms < name->expires_ms) {
        *out = name->result;
    } else {
        wait->name = name;
        DL_APPEND(name->waits, wait);
    }
    return wait->name == NULL;
}

void resolver_cancel(struct resolver_wait *wait)
{
    if (wait->name != NULL) {
        DL_DELETE(wait->name->waits, wait);
        wait->name = NULL;
    }
}

static void forget(struct resolver *r, struct resolver_name *name)
{
    CHECK(name->waits == NULL);
    CHECK(r->names != NULL);
    HASH_DEL(r->names, name);
    if (name->lookup != NULL) {
        abandon(name->lookup);
    }
    free(name);
}

void resolver_sweep(struct resolver *r)
{
    const int64_t now_ms = now_of(r);
    struct resolver_name *next;

    for (enum resolver_standing standing = 0; standing < RESOLVER_STANDINGS;
         standing++) {
        start_queued(r, standing);
    }
    for (struct resolver_name *name = r->names; name != NULL; name = next) {
        next = name->hh.next;
        if (!name->looking && now_ms - name->asked_ms >= REMEMBER_MS) {
            forget(r, name);
        }
    }
}

void resolver_done(struct resolver *r)
{
    while (r->names != NULL) {
        forget(r, r->names);
    }
}
