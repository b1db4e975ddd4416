/* address.c: see address.h. */
#include "broker/base/address.h"
#include "proto/check.h"
#include "proto/host_port.h"
#include "proto/limits.h"
#include "proto/status.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int bind_to(const char *host, uint16_t port, int *fd, char *why, size_t size)
{
    struct addrinfo hints = {.ai_flags = AI_PASSIVE | AI_NUMERICSERV,
                             .ai_socktype = SOCK_STREAM};
    struct addrinfo *info;
    char service[8];
    int one = 1;
    int rc;
    int s;

    snprintf(service, sizeof service, "%u", port);
    rc = getaddrinfo(host, service, &hints, &info);
    if (rc != 0) {
        snprintf(why, size, "%s", gai_strerror(rc));
        return HF_E_IO;
    }
    s = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (s < 0 || setsockopt(s, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) != 0 ||
        bind(s, info->ai_addr, info->ai_addrlen) != 0) {
        snprintf(why, size, "%s", strerror(errno));
        if (s >= 0) {
            close(s);
        }
        freeaddrinfo(info);
        return HF_E_IO;
    }
    freeaddrinfo(info);
    *fd = s;
    return HF_OK;
}

int address_bind(const char *address, int *fd, char *why, size_t size)
{
    char host[LIMIT_ADDRESS + 1];
    uint16_t port;

    CHECK(host_port_split(address, 0, host, sizeof host, &port));
    return bind_to(host, port, fd, why, size);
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
    int fd;

    CHECK(split_port_0(address, host));
    if (bind_to(host, 0, &fd, why, size) != HF_OK) {
        return HF_E_IO;
    }
    CHECK(getsockname(fd, (struct sockaddr *)&bound, &len) == 0);
    CHECK(getnameinfo((struct sockaddr *)&bound, len, NULL, 0, strrchr(address, ':') + 1,
                      sizeof "65535", NI_NUMERICSERV) == 0);
    return HF_OK; /* the socket stays open: it is the reservation */
}

bool address_is_listening(const char *address)
{
    char why[128];
    int fd;

    if (address_bind(address, &fd, why, sizeof why) != HF_OK) {
        return true;
    }
    (void)close(fd);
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
