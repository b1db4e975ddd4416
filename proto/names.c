/* names.c: see names.h. */
#include "proto/names.h"

#include "proto/check.h"
#include "proto/clock.h"
#include "proto/limits.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define NAMES_MAX 256U
/* Callers within this time share a result. It is short, because a restarted node may have moved. */
#define FRESH_MS 200
/* An older request was abandoned, and must not accept an equally old result. */
#define ABANDONED_MS 3000

struct name {
    char host[LIMIT_ADDRESS + 1];
    bool running; /* A thread reads `host`, so the entry cannot be reused. */
    int status;   /* of the last lookup */
    int64_t started_ms;
    int64_t ended_ms;
    struct addresses last; /* of the last lookup that succeeded */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct name names[NAMES_MAX];
static unsigned name_count;

/* ---- addresses ---- */

socklen_t socket_address_size(const union socket_address *address)
{
    return address->any.sa_family == AF_INET ? sizeof address->v4 : sizeof address->v6;
}

static void set_port(union socket_address *address, uint16_t port)
{
    *(address->any.sa_family == AF_INET ? &address->v4.sin_port
                                        : &address->v6.sin6_port) = htons(port);
}

bool socket_address_is_local(union socket_address address)
{
    int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool local;

    if (fd < 0) {
        return errno != EAFNOSUPPORT;
    }
    set_port(&address, 0);
    /* EINVAL: a link-local address without its interface. */
    local = bind(fd, &address.any, socket_address_size(&address)) == 0 ||
            (errno != EADDRNOTAVAIL && errno != EINVAL);
    (void)close(fd);
    return local;
}

void socket_address_unmap(struct sockaddr_storage *address)
{
    struct sockaddr_in6 v6;

    memcpy(&v6, address, sizeof v6);
    if (v6.sin6_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr)) {
        struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = v6.sin6_port};

        memcpy(&v4.sin_addr, v6.sin6_addr.s6_addr + 12, sizeof v4.sin_addr);
        memcpy(address, &v4, sizeof v4);
    }
}

static bool contains(const struct addresses *list, const union socket_address *address)
{
    for (unsigned i = 0; i < list->count; i++) {
        if (memcmp(&list->at[i], address, socket_address_size(address)) == 0) {
            return true;
        }
    }
    return false;
}

static int resolve(const char *host, uint16_t port, int flags, struct addresses *out)
{
    const struct addrinfo hints = {.ai_flags = flags, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list;
    int status = getaddrinfo(host, NULL, &hints, &list);

    *out = (struct addresses){.numeric = flags == AI_NUMERICHOST};
    if (status != 0) {
        return status;
    }
    for (const struct addrinfo *a = list; a != NULL && out->count < NAMES_ADDRESSES_MAX;
         a = a->ai_next) {
        union socket_address *next = &out->at[out->count];

        CHECK(a->ai_addrlen <= sizeof *next);
        memcpy(next, a->ai_addr, a->ai_addrlen);
        set_port(next, port);
        out->count += !contains(out, next);
    }
    freeaddrinfo(list);
    return 0;
}

int names_to_listen(const char *host, uint16_t port, struct addresses *out)
{
    int status = resolve(host, port, 0, out);
    unsigned kept = 0;

    if (status == 0 && strcmp(host, "::") == 0 &&
        !socket_address_is_local(out->at[0])) {
        return resolve("0.0.0.0", port, 0, out);
    }
    if (out->count > 1) {
        for (unsigned i = 0; i < out->count; i++) {
            if (socket_address_is_local(out->at[i])) {
                out->at[kept++] = out->at[i];
            }
        }
        out->count = kept > 0 ? kept : 1;
    }
    return status;
}

/* ---- lookups in threads ---- */

static void lock(void)
{
    CHECK(pthread_mutex_lock(&mutex) == 0);
}

static void unlock(void)
{
    CHECK(pthread_mutex_unlock(&mutex) == 0);
}

static void forget_threads(void)
{
    for (unsigned i = 0; i < name_count; i++) {
        names[i].running = false;
    }
    unlock();
}

static void watch_forks(void)
{
    CHECK(pthread_atfork(lock, unlock, forget_threads) == 0);
}

static void *look_up(void *ctx)
{
    struct name *name = ctx;
    struct addresses found;
    int status = resolve(name->host, 0, 0, &found);
    bool changed;

    lock();
    /* Callers try the addresses in turn, so a name server that shuffles them must change nothing. */
    changed = found.count != name->last.count;
    for (unsigned i = 0; i < found.count; i++) {
        changed |= !contains(&name->last, &found.at[i]);
    }
    if (status == 0 && changed) {
        name->last = found;
    }
    name->status = status;
    name->ended_ms = clock_mono_ms();
    name->running = false;
    unlock();
    return NULL;
}

/* The thread takes none of the program's signals. A process that can have no thread has to wait. */
static void start_lookup(struct name *name)
{
    sigset_t all;
    sigset_t before;
    pthread_t thread;
    int rc;

    CHECK(sigfillset(&all) == 0 && pthread_sigmask(SIG_BLOCK, &all, &before) == 0);
    rc = pthread_create(&thread, NULL, look_up, name);
    CHECK(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
    if (rc == 0) {
        CHECK(pthread_detach(thread) == 0);
    } else {
        (void)look_up(name);
    }
}

/* NULL: every entry is being looked up. */
static struct name *find_or_add(const char *host)
{
    struct name *spare = NULL;

    for (struct name *name = names; name < names + name_count; name++) {
        if (strcmp(name->host, host) == 0) {
            return name;
        }
        if (!name->running && (spare == NULL || name->ended_ms < spare->ended_ms)) {
            spare = name;
        }
    }
    if (name_count < NAMES_MAX) {
        spare = &names[name_count++];
    }
    if (spare != NULL) {
        *spare = (struct name){.ended_ms = INT64_MIN};
        (void)snprintf(spare->host, sizeof spare->host, "%s", host);
    }
    return spare;
}

int names_find(const char *host, uint16_t port, int64_t *asked_ms,
               struct addresses *out)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    int status = EAI_INPROGRESS;
    struct name *name;
    bool start = false;
    int64_t now_ms;

    if (resolve(host, port, AI_NUMERICHOST, out) == 0) {
        return 0;
    }
    now_ms = clock_mono_ms();
    if (*asked_ms == 0 || now_ms - *asked_ms > ABANDONED_MS) {
        *asked_ms = now_ms;
    }
    CHECK(pthread_once(&once, watch_forks) == 0);
    lock();
    name = find_or_add(host);
    if (name != NULL) {
        bool fresh = name->ended_ms >= *asked_ms - FRESH_MS;

        start = !fresh && !name->running;
        if (start) {
            name->running = true;
            name->started_ms = now_ms;
        }
        if (fresh ||
            (name->last.count > 0 && now_ms - name->started_ms >= NAMES_WAIT_MS)) {
            *out = name->last;
            status = out->count > 0 ? 0 : name->status;
            *asked_ms = 0;
        }
    }
    unlock();
    if (start) {
        start_lookup(name);
    }
    for (unsigned i = 0; i < out->count; i++) {
        set_port(&out->at[i], port);
    }
    return status;
}
