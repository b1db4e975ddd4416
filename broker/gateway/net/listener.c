/* listener.c: see listener.h. */
#include "broker/gateway/net/listener.h"

#include "broker/base/log.h"
#include "broker/gateway/net/stream.h"
#include "proto/check.h"
#include "proto/status.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utlist.h>

#define BACKLOG          1024
#define ACCEPTS_PER_TURN 16
/* Descriptors kept for the cluster and for files: a quarter of all, at most this many. */
#define FILES_RESERVED 1024u
/* Each port can always use an eighth of the budget. */
#define PORT_SHARE       8u
#define TICK_MS          1000
#define STOPPING_TICK_MS 20
#define KEEPALIVE_PROBES 3

static size_t connection_budget(void)
{
    struct rlimit files = {0};
    size_t reserved;

    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files); /* the old limit works too */
    }
    CHECK(getrlimit(RLIMIT_NOFILE, &files) == 0);
    reserved = files.rlim_cur / 4;
    return files.rlim_cur - (reserved < FILES_RESERVED ? reserved : FILES_RESERVED);
}

static bool has_capacity(const struct listener *l)
{
    size_t share = l->net->connections_max / PORT_SHARE;
    size_t taken = l->connections;

    for (const struct listener *o = l->net->listeners; o != NULL; o = o->next) {
        if (o != l) {
            taken += o->connections > share ? o->connections : share;
        }
    }
    return l->connections < l->connections_max && taken < l->net->connections_max;
}

static void pause_accepting(struct listener *l, const char *why)
{
    log_line(LOG_WARN, "gateway",
             "the %s port is not accepting connections: %s connections=%zu", l->name,
             why, l->connections);
    l->paused = true;
    for (unsigned i = 0; i < l->sockets.count; i++) {
        CHECK(uv_poll_stop(&l->polls[i]) == 0);
    }
}

/* Packets with a smaller TTL are dropped. */
static void set_minimum_ttl(int fd, int ttl)
{
    /* One of them fails, depending on the address family. */
    (void)setsockopt(fd, IPPROTO_IP, IP_MINTTL, &ttl, sizeof ttl);
    (void)setsockopt(fd, IPPROTO_IPV6, IPV6_MINHOPCOUNT, &ttl, sizeof ttl);
}

/* False: see errno. */
static bool accept_one(struct listener *l, int listening)
{
    int fd = accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd < 0) {
        return false;
    }
    if (l->held_off) {
        set_minimum_ttl(fd, 0); /* it was inherited */
    }
    if (!l->accepted(l->ctx, fd)) {
        (void)close(fd); /* nothing was written to it */
    }
    return true;
}

/* Only the first round knows that a client is waiting, so only it pauses the port. */
static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct listener *l = poll->data;

    (void)events;
    if (status < 0) {
        pause_accepting(l, uv_strerror(status));
        return;
    }
    if (!has_capacity(l)) {
        pause_accepting(l, "it is at its connection limit");
        return;
    }
    for (int i = 0; i < ACCEPTS_PER_TURN && has_capacity(l); i++) {
        if (!accept_one(l, l->sockets.fd[poll - l->polls])) {
            if (i == 0 && (errno == EMFILE || errno == ENFILE || errno == ENOBUFS ||
                           errno == ENOMEM)) {
                pause_accepting(l, strerror(errno));
            }
            return;
        }
    }
}

static void start_accepting(struct listener *l)
{
    l->paused = false;
    for (unsigned i = 0; i < l->sockets.count; i++) {
        CHECK(uv_poll_start(&l->polls[i], UV_READABLE, on_readable) == 0);
    }
}

void net_resume(struct net *net)
{
    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        if (l->paused && has_capacity(l)) {
            start_accepting(l);
        }
    }
}

/* Connections inherit these options from the listening socket. Keep-alive probes find a
 * client that vanished while nothing is being sent to it. */
static void set_socket_options(int fd, int64_t timeout_ms)
{
    int vanished_s = (int)(timeout_ms / 2000);
    int interval_s = vanished_s >= 6 ? vanished_s / 6 : 1;
    int idle_s = vanished_s - KEEPALIVE_PROBES * interval_s;
    const struct {
        int level, name, value;
    } options[] = {{IPPROTO_TCP, TCP_NODELAY, 1},
                   {SOL_SOCKET, SO_KEEPALIVE, 1},
                   {IPPROTO_TCP, TCP_KEEPIDLE, idle_s > 0 ? idle_s : 1},
                   {IPPROTO_TCP, TCP_KEEPINTVL, interval_s},
                   {IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES}};

    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        /* The socket also works without them. */
        (void)setsockopt(fd, options[i].level, options[i].name, &options[i].value,
                         sizeof options[i].value);
    }
}

int listener_add(struct listener *l, const char *address, char *why, size_t size)
{
    struct sockets added = {0};
    int rc = address_bind(address, &added, why, size);

    CHECK(l->accepted == NULL);
    if (rc != HF_OK) {
        return rc;
    }
    if (l->sockets.count + added.count > NAMES_ADDRESSES_MAX) {
        (void)snprintf(why, size, "%s has too many addresses", address);
        sockets_close(&added);
        return HF_E_IO;
    }
    for (unsigned i = 0; i < added.count; i++) {
        set_socket_options(added.fd[i], l->net->timeout_ms);
        if (listen(added.fd[i], BACKLOG) != 0) {
            (void)snprintf(why, size, "%s", strerror(errno));
            sockets_close(&added);
            return HF_E_IO;
        }
    }
    for (unsigned i = 0; i < added.count; i++) {
        const unsigned place = l->sockets.count++;

        l->sockets.fd[place] = added.fd[i];
        CHECK(uv_poll_init(l->net->loop, &l->polls[place], added.fd[i]) == 0);
        l->polls[place].data = l;
    }
    return HF_OK;
}

int listener_open(struct listener *l, struct net *net, const char *address, char *why,
                  size_t size)
{
    int rc;

    l->net = net;
    rc = listener_add(l, address, why, size);
    if (rc == HF_OK) {
        LL_PREPEND(net->listeners, l);
    }
    return rc;
}

void listener_start(struct listener *l, bool (*accepted)(void *ctx, int fd), void *ctx)
{
    CHECK(l->accepted == NULL);
    l->accepted = accepted;
    l->ctx = ctx;
    start_accepting(l);
}

static void close_listeners(struct net *net)
{
    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        for (unsigned i = 0; i < l->sockets.count; i++) {
            uv_close((uv_handle_t *)&l->polls[i], NULL);
        }
        sockets_close(&l->sockets);
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct net *net = timer->data;

    net_streams_tick(net);
    net_resume(net); /* after EMFILE, other code may have freed a descriptor */
}

void net_init(struct net *net, uv_loop_t *loop, int64_t timeout_ms)
{
    *net = (struct net){.loop = loop,
                        .timeout_ms = timeout_ms,
                        .idle_ms = timeout_ms + timeout_ms / 4,
                        .connections_max = connection_budget()};
    CHECK(uv_timer_init(loop, &net->tick) == 0);
    net->tick.data = net;
    CHECK(uv_timer_start(&net->tick, on_tick, TICK_MS, TICK_MS) == 0);
}

void net_drain(struct net *net)
{
    net->draining = true;
    net_streams_drain(net);
}

/* A minimum TTL is the one way to drop SYNs that needs no privilege. A client repeats its SYN
 * after a second, and is then refused. */
void net_hold_off(struct net *net)
{
    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        l->held_off = true;
        for (unsigned i = 0; i < l->sockets.count; i++) {
            set_minimum_ttl(l->sockets.fd[i], UINT8_MAX);
        }
    }
}

void net_stop(struct net *net)
{
    CHECK(!net->stopping);
    for (struct listener *l = net->listeners; l != NULL; l = l->next) {
        for (unsigned k = 0; k < l->sockets.count; k++) {
            for (int i = 0;
                 i < BACKLOG && has_capacity(l) && accept_one(l, l->sockets.fd[k]);
                 i++) {
            }
        }
    }
    net->draining = true;
    net->stopping = true;
    close_listeners(net);
    net_streams_stop(net);
    CHECK(uv_timer_start(&net->tick, on_tick, STOPPING_TICK_MS, STOPPING_TICK_MS) == 0);
}

void net_done(struct net *net)
{
    close_listeners(net);
    net_streams_close(net);
    uv_close((uv_handle_t *)&net->tick, NULL);
}
