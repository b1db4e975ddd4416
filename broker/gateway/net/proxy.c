/* proxy.c: see proxy.h. */
#include "broker/gateway/net/proxy.h"

#include <arpa/inet.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define SEPARATORS  ", \t"
#define DIGITS      "0123456789"
#define UNRESERVED  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-._" DIGITS
#define MAPPED_BITS 96u /* before an IPv4 address that is mapped to IPv6 */
#define ITEM_BYTES  64u

/* ---- addresses ---- */

/* Copy the next element of a list, and step over it. One that is too long becomes "". */
static bool next_item(const char **list, char item[ITEM_BYTES])
{
    const char *at = *list + strspn(*list, SEPARATORS);
    size_t len = strcspn(at, SEPARATORS);
    size_t kept = len < ITEM_BYTES ? len : 0;

    memcpy(item, at, kept);
    item[kept] = '\0';
    *list = at + len;
    return len > 0;
}

static bool read_address(const char *text, struct in6_addr *out)
{
    *out = (struct in6_addr){.s6_addr = {[10] = 0xff, [11] = 0xff}};
    return inet_pton(AF_INET, text, out->s6_addr + MAPPED_BITS / 8) == 1 ||
           inet_pton(AF_INET6, text, out) == 1;
}

static bool is_number(const char *text, unsigned long max)
{
    return *text != '\0' && text[strspn(text, DIGITS)] == '\0' &&
           strtoul(text, NULL, 10) <= max;
}

/* Some proxies add the port: 192.0.2.1:4711, [2001:db8::1]:4711. Changes `item`. */
static const char *without_port(char *item)
{
    char *colon = strchr(item, ':');

    if (item[0] == '[') {
        item[strcspn(item, "]")] = '\0';
        return item + 1;
    }
    if (colon != NULL && is_number(colon + 1, UINT16_MAX)) {
        *colon = '\0';
    }
    return item;
}

static bool contains(const struct proxy_network *n, const struct in6_addr *address)
{
    size_t whole = n->bits / 8;
    unsigned rest = n->bits % 8;

    return memcmp(n->address.s6_addr, address->s6_addr, whole) == 0 &&
           (rest == 0 ||
            (n->address.s6_addr[whole] ^ address->s6_addr[whole]) >> (8 - rest) == 0);
}

static bool trusts(const struct proxy_config *config, const struct in6_addr *address)
{
    for (size_t i = 0; i < config->trusted_count; i++) {
        if (contains(&config->trusted[i], address)) {
            return true;
        }
    }
    return false;
}

static bool read_network(char *item, struct proxy_network *out)
{
    char *slash = strchr(item, '/');
    unsigned skipped = strchr(item, ':') == NULL ? MAPPED_BITS : 0;

    out->bits = 128;
    if (slash != NULL) {
        if (!is_number(slash + 1, 128 - skipped)) {
            return false;
        }
        out->bits = skipped + (unsigned)strtoul(slash + 1, NULL, 10);
        *slash = '\0';
    }
    return read_address(item, &out->address);
}

const char *proxy_read_trusted(struct proxy_config *config, const char *list)
{
    char item[ITEM_BYTES];

    while (next_item(&list, item)) {
        if (config->trusted_count == PROXY_NETWORKS_MAX) {
            return "it has more than 64 entries";
        }
        if (!read_network(item, &config->trusted[config->trusted_count++])) {
            return "an entry is not an IP address or a network";
        }
    }
    return config->trusted_count > 0 ? NULL : "it has no entry";
}

bool proxy_is_trusted(const struct proxy_config *config, const char *address)
{
    struct in6_addr parsed;

    return config->trusted_count > 0 && read_address(address, &parsed) &&
           trusts(config, &parsed);
}

void proxy_find_client(const struct proxy_config *config, const char *header,
                       char client[INET6_ADDRSTRLEN])
{
    char item[ITEM_BYTES];
    struct in6_addr address;

    while (next_item(&header, item)) {
        if (!read_address(without_port(item), &address)) {
            client[0] = '\0';
        } else if (client[0] == '\0' || !trusts(config, &address)) {
            bool mapped = IN6_IS_ADDR_V4MAPPED(&address);

            (void)inet_ntop(mapped ? AF_INET : AF_INET6, /* there is room */
                            address.s6_addr + (mapped ? MAPPED_BITS / 8 : 0), client,
                            INET6_ADDRSTRLEN);
        }
    }
}

/* ---- the public URL ---- */

bool proxy_is_host(const char *text, size_t len)
{
    return len > 0 && len < PROXY_NAME_BYTES && strspn(text, UNRESERVED ":[]") >= len;
}

bool proxy_is_path(const char *text, size_t len)
{
    return len == 0 ||
           (len < PROXY_NAME_BYTES && text[0] == '/' &&
            strspn(text, UNRESERVED "~/") >= len &&
            memmem(text, len, "//", 2) == NULL && memmem(text, len, "/.", 2) == NULL);
}

/* Proxies may pass the path on or remove it, so it must not look like one of the gateway's. */
static bool is_own_path(const char *path)
{
    static const char *const own[] = {"v1",     "console", "queue",  "queues",
                                      "topics", "healthz", "readyz", "metrics"};
    size_t len = strcspn(path + 1, "/");

    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (strlen(own[i]) == len && memcmp(path + 1, own[i], len) == 0) {
            return true;
        }
    }
    return len == strlen("000000000000") && strspn(path + 1, DIGITS) == len;
}

/* Clients leave the scheme's default port out of the Host that they sign. */
static bool check_port(struct proxy_config *config)
{
    const char *bracket = strrchr(config->host, ']');
    char *colon =
        strchr(config->host + (bracket != NULL ? bracket - config->host : 0), ':');

    if (colon == config->host || (colon != NULL && !is_number(colon + 1, UINT16_MAX))) {
        return false;
    }
    if (colon != NULL && strcmp(colon, config->secure ? ":443" : ":80") == 0) {
        *colon = '\0';
    }
    return true;
}

const char *proxy_read_url(struct proxy_config *config, const char *url)
{
    const char *host;
    const char *path;
    size_t path_len;

    config->secure = strncasecmp(url, "https://", strlen("https://")) == 0;
    if (!config->secure && strncasecmp(url, "http://", strlen("http://")) != 0) {
        return "it must begin with http:// or https://";
    }
    host = strstr(url, "://") + strlen("://");
    path = host + strcspn(host, "/");
    path_len = strlen(path);
    while (path_len > 0 && path[path_len - 1] == '/') {
        path_len--;
    }
    if (!proxy_is_host(host, (size_t)(path - host))) {
        return "its host is not valid";
    }
    if (!proxy_is_path(path, path_len)) {
        return "its path may have only letters, digits and -._~ between single slashes";
    }
    *(char *)mempcpy(config->host, host, (size_t)(path - host)) = '\0';
    *(char *)mempcpy(config->path, path, path_len) = '\0';
    if (!check_port(config)) {
        return "its port is not valid";
    }
    return path_len > 0 && is_own_path(config->path)
               ? "its path conflicts with a route of the gateway"
               : NULL;
}
