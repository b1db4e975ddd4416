/* host_header.c: see host_header.h. */
#include "broker/base/host_header.h"

#include "proto/host_port.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define NAME_BYTES 272U /* a name of DNS with a port */
#define SEPARATORS ", \t"
#define NAME_CHARACTERS                                                                \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

static bool is_address(const char *host)
{
    struct in6_addr address;

    return inet_pton(AF_INET, host, &address) == 1 ||
           inet_pton(AF_INET6, host, &address) == 1;
}

/* Read the host of the entry at *at, without its port and a final dot, and move to the next entry.
 * False: the entry is not HOST or HOST:PORT. */
static bool take_host(const char **at, char host[NAME_BYTES])
{
    size_t len = strcspn(*at, SEPARATORS);
    char entry[NAME_BYTES];
    uint16_t port;

    (void)snprintf(entry, sizeof entry, "%.*s", (int)len, *at);
    *at += len + strspn(*at + len, SEPARATORS);
    if (len >= sizeof entry || !host_port_split(entry, 80, host, NAME_BYTES, &port)) {
        return false;
    }
    len = strlen(host);
    if (len > 0 && host[len - 1] == '.') {
        host[len - 1] = '\0';
    }
    return true;
}

static bool is_listed(const char *host, const char *list)
{
    char listed[NAME_BYTES];

    while (*list != '\0') {
        if (take_host(&list, listed) && strcasecmp(listed, host) == 0) {
            return true;
        }
    }
    return false;
}

bool host_header_is_known(const char *header, const char *const lists[])
{
    char host[NAME_BYTES];

    if (header == NULL || strchr(header, '.') == NULL) {
        return true;
    }
    if (!take_host(&header, host) || *header != '\0') {
        return false;
    }
    if (strchr(host, '.') == NULL || is_address(host)) {
        return true;
    }
    for (size_t i = 0; lists[i] != NULL; i++) {
        if (is_listed(host, lists[i])) {
            return true;
        }
    }
    return false;
}

bool host_header_list_is_valid(const char *list)
{
    char host[NAME_BYTES];

    list += strspn(list, SEPARATORS);
    while (*list != '\0') {
        if (!take_host(&list, host) ||
            (host[strspn(host, NAME_CHARACTERS)] != '\0' && !is_address(host))) {
            return false;
        }
    }
    return true;
}
