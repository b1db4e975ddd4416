/* resolver.c: see resolver.h. */
#include "broker/gateway/push/resolver.h"

#include "proto/check.h"
#include "proto/clock.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#define KEEP_MS 30000
/* A name in use is looked up again early, so that its requests never wait for a lookup. */
#define REFRESH_MS 20000

struct resolver_name {
    UT_hash_handle hh;
    uv_getaddrinfo_t lookup;
    bool looking;
    bool orphan; /* the resolver is gone */
    int64_t asked_ms;
    int64_t expires_ms;
    struct resolved result;
    struct resolver_wait *waits;
    char host[];
};

static void on_lookup(uv_getaddrinfo_t *lookup, int status, struct addrinfo *list)
{
    struct resolver_name *name = lookup->data;
    struct resolved result = {0};

    for (const struct addrinfo *a = list;
         a != NULL && result.count < RESOLVER_ADDRESSES_MAX; a = a->ai_next) {
        result.count +=
            push_address_from_socket(a->ai_addr, &result.addresses[result.count]);
    }
    uv_freeaddrinfo(list);
    if (name->orphan) {
        free(name);
        return;
    }
    name->looking = false;
    if (result.count == 0) {
        result.error = uv_strerror(status != 0 ? status : UV_EAI_NODATA);
    } else {
        name->result = result;
        name->expires_ms = clock_mono_ms() + KEEP_MS;
    }
    while (name->waits != NULL) {
        struct resolver_wait *wait = name->waits;

        resolver_cancel(wait);
        wait->done(wait->ctx, &result);
    }
}

/* The first lookup may create libuv's threads, which must not take signals: see hasher.c. */
static int look_up(struct resolver *r, struct resolver_name *name)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    sigset_t all;
    sigset_t before;
    int rc;

    CHECK(sigfillset(&all) == 0);
    CHECK(pthread_sigmask(SIG_BLOCK, &all, &before) == 0);
    name->lookup.data = name;
    rc = uv_getaddrinfo(r->loop, &name->lookup, on_lookup, name->host, NULL, &hints);
    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
    name->looking = rc == 0;
    name->asked_ms = clock_mono_ms();
    return rc;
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
    const int64_t now_ms = clock_mono_ms();
    struct resolver_name *name;
    int rc = 0;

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
        rc = look_up(r, name);
    }
    if (now_ms < name->expires_ms) {
        *out = name->result;
    } else if (rc != 0) {
        out->error = uv_strerror(rc);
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
    if (name->looking) {
        name->orphan = true;
        (void)uv_cancel((uv_req_t *)&name->lookup); /* on_lookup runs in any case */
    } else {
        free(name);
    }
}

void resolver_sweep(struct resolver *r)
{
    const int64_t now_ms = clock_mono_ms();
    struct resolver_name *next;

    for (struct resolver_name *name = r->names; name != NULL; name = next) {
        next = name->hh.next;
        if (!name->looking && now_ms >= name->expires_ms) {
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
