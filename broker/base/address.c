/* address.c: see address.h. */
#include "broker/base/address.h"
#include "broker/base/log.h"
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/host_port.h"
#include "proto/limits.h"
#include "proto/status.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define WAIT_MS      60000
#define WAIT_STEP_MS 250

static int bind_one(const union socket_address *at, struct sockets *out)
{
    int fd = socket(at->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    const int on = 1;
    const int off = 0;

    if (fd < 0) {
        return -1;
    }
    out->fd[out->count++] = fd;
    (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off); /* fails for IPv4 */
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) {
        return -1;
    }
    return bind(fd, &at->any, socket_address_size(at));
}

void sockets_close(struct sockets *s)
{
    while (s->count > 0) {
        (void)close(s->fd[--s->count]); /* nothing was written to it */
    }
}

static int bind_to(const char *host, uint16_t port, struct sockets *out, char *why, size_t size)
{
    struct addresses list;
    int rc = names_to_listen(host, port, &list);

    *out = (struct sockets){0};
    if (rc != 0) {
        snprintf(why, size, "%s", gai_strerror(rc));
        return HF_E_IO;
    }
    for (unsigned i = 0; i < list.count; i++) {
        if (bind_one(&list.at[i], out) != 0) {
            snprintf(why, size, "%s", strerror(errno));
            sockets_close(out);
            return HF_E_IO;
        }
    }
    return HF_OK;
}

int address_bind(const char *address, struct sockets *out, char *why, size_t size)
{
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    CHECK(host_port_split(address, 0, host, sizeof host, &port));
    return bind_to(host, port, out, why, size);
}

/* False: the process was told to stop. It may block these signals, or have handlers for them. */
static bool pause_briefly(void)
{
    const struct timespec step = {.tv_nsec = WAIT_STEP_MS * 1000000L};
    sigset_t stop;

    CHECK(sigemptyset(&stop) == 0 && sigaddset(&stop, SIGTERM) == 0 && sigaddset(&stop, SIGINT) == 0);
    return sigtimedwait(&stop, NULL, &step) < 0;
}

bool address_wait(const char *option, const char *address)
{
    const int64_t until_ms = clock_mono_ms() + WAIT_MS;
    char host[LIMIT_ADDRESS + 1];
    char what[LIMIT_ADDRESS + 64];
    uint16_t port;

    if (!host_port_split(address, 0, host, sizeof host, &port)) {
        return true; /* "off" */
    }
    (void)snprintf(what, sizeof what, "cannot listen on %s (%s)", address, option);
    for (bool first = true;; first = false) {
        struct addresses list;
        int rc = names_to_listen(host, port, &list);
        const char *why = rc != 0 ? gai_strerror(rc) : "this machine does not have that address";

        if (rc == 0 && socket_address_is_local(list.at[0])) {
            return true;
        }
        if (first) {
            log_line(LOG_WARN, "server", "%s: %s; waiting up to %d s", what, why, WAIT_MS / 1000);
        }
        if (clock_mono_ms() >= until_ms || !pause_briefly()) {
            log_fatal(what, why, "correct the option; behind NAT, listen on 0.0.0.0");
            return false;
        }
    }
}

/* False unless the address is HOST:0, with room for the longest port. */
static bool split_port_0(const char *address, char host[LIMIT_ADDRESS + 1])
{
    char longest[LIMIT_ADDRESS + 1];
    size_t len = strlen(address);
    uint16_t port;

    return len > 2 && strcmp(address + len - 2, ":0") == 0 &&
           snprintf(longest, sizeof longest, "%.*s65535", (int)len - 1, address) <=
               (int)LIMIT_ADDRESS &&
           host_port_split(longest, 0, host, LIMIT_ADDRESS + 1, &port);
}

bool address_has_port_0(const char *address)
{
    char host[LIMIT_ADDRESS + 1];

    return split_port_0(address, host);
}

int address_reserve(char *address, char *why, size_t size)
{
    struct sockaddr_storage bound;
    socklen_t len = sizeof bound;
    char host[LIMIT_ADDRESS + 1];
    struct sockets s;

    CHECK(split_port_0(address, host));
    if (bind_to(host, 0, &s, why, size) != HF_OK) {
        return HF_E_IO;
    }
    CHECK(getsockname(s.fd[0], (struct sockaddr *)&bound, &len) == 0);
    CHECK(getnameinfo((struct sockaddr *)&bound, len, NULL, 0, strrchr(address, ':') + 1,
                      sizeof "65535", NI_NUMERICSERV) == 0);
    return HF_OK; /* the socket stays open: it is the reservation */
}

bool address_is_listening(const char *address)
{
    char why[128];
    struct sockets s;

    if (address_bind(address, &s, why, sizeof why) != HF_OK) {
        return true;
    }
    sockets_close(&s);
    return false;
}

bool address_is_loopback(const char *address)
{
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    if (!host_port_split(address, 0, host, sizeof host, &port)) {
        return true;
    }
    /* A name such as 127.example.org can resolve to any address. */
    return (strncmp(host, "127.", 4) == 0 && host[strspn(host, "0123456789.")] == '\0') ||
           strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}
