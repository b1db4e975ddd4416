/* address.c: see address.h. The ranges are those of IANA's special-purpose registries. */
#include "broker/gateway/push/address.h"

#include "broker/base/networks.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#define PRIVATE_IPV4                                                                   \
    "10.0.0.0/8 127.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 192.0.0.0/24 "  \
    "192.0.2.0/24 192.88.99.0/24 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 "        \
    "224.0.0.0/3"
/* Inside the global range, 2000::/3. Everything outside it is private too. */
#define PRIVATE_IPV6 "2001::/23 2001:db8::/32 3fff::/20"
/* "This host", link-local, and the metadata services of Alibaba, Azure, Oracle, Amazon, Google,
 * Scaleway and Linode. */
#define RESERVED                                                                       \
    "0.0.0.0/8 :: 169.254.0.0/16 fe80::/10 100.100.100.200 168.63.129.16 192.0.0.192 " \
    "fd00:c1::a9fe:a9fe fd00:ec2::/32 fd20:ce::254 fd00:42::42 fd00:a9fe:a9fe::1"

static void map_ipv4(const void *four, struct in6_addr *out)
{
    struct in6_addr mapped = {.s6_addr = {[10] = 0xff, [11] = 0xff}};

    memcpy(mapped.s6_addr + 12, four, 4);
    *out = mapped;
}

bool push_address_parse(const char *text, uint16_t port, struct push_address *out)
{
    struct in_addr four;

    out->port = port;
    if (inet_pton(AF_INET, text, &four) == 1) {
        map_ipv4(&four, &out->ip);
        return true;
    }
    return inet_pton(AF_INET6, text, &out->ip) == 1;
}

bool push_address_from_socket(const struct sockaddr *from, struct push_address *out)
{
    struct sockaddr_in four;
    struct sockaddr_in6 six;

    if (from->sa_family == AF_INET) {
        memcpy(&four, from, sizeof four);
        map_ipv4(&four.sin_addr, &out->ip);
        out->port = ntohs(four.sin_port);
    } else if (from->sa_family == AF_INET6) {
        memcpy(&six, from, sizeof six);
        out->ip = six.sin6_addr;
        out->port = ntohs(six.sin6_port);
    }
    return from->sa_family == AF_INET || from->sa_family == AF_INET6;
}

void push_address_text(const struct push_address *a, char out[INET6_ADDRSTRLEN])
{
    bool is_four = IN6_IS_ADDR_V4MAPPED(&a->ip);

    (void)inet_ntop(is_four ? AF_INET : AF_INET6, a->ip.s6_addr + (is_four ? 12 : 0),
                    out, INET6_ADDRSTRLEN); /* it always fits */
}

/* The IPv4 address that a translator or a tunnel would deliver to, if there is one. */
static struct push_address unwrap(const struct push_address *a)
{
    static const uint8_t nat64[12] = {0, 0x64, 0xff, 0x9b};
    static const uint8_t translated[12] = {[8] = 0xff, [9] = 0xff};
    const uint8_t *bytes = a->ip.s6_addr;
    struct push_address inner = *a;

    if (IN6_IS_ADDR_V4COMPAT(&a->ip) || memcmp(bytes, nat64, sizeof nat64) == 0 ||
        memcmp(bytes, translated, sizeof translated) == 0) {
        map_ipv4(bytes + 12, &inner.ip);
    } else if (bytes[0] == 0x20 && bytes[1] == 0x02) { /* 6to4 */
        map_ipv4(bytes + 2, &inner.ip);
    }
    return inner;
}

static bool is_this_machine(const struct push_address *a,
                            const struct push_own_ports *own)
{
    const uint8_t *bytes = a->ip.s6_addr;

    for (size_t i = 0; i < own->interface_count; i++) {
        if (IN6_ARE_ADDR_EQUAL(&own->interfaces[i].ip, &a->ip)) {
            return true;
        }
    }
    return IN6_IS_ADDR_LOOPBACK(&a->ip) || IN6_IS_ADDR_UNSPECIFIED(&a->ip) ||
           (IN6_IS_ADDR_V4MAPPED(&a->ip) && (bytes[12] == 127 || bytes[12] == 0));
}

/* A process on this machine may listen on all of its addresses. */
static bool is_own_port(const struct push_address *a, const struct push_own_ports *own)
{
    for (size_t i = 0; i < own->count; i++) {
        const struct push_address *port = &own->ports[i];

        if (port->port == a->port &&
            (IN6_ARE_ADDR_EQUAL(&port->ip, &a->ip) ||
             (is_this_machine(port, own) && is_this_machine(a, own)))) {
            return true;
        }
    }
    return false;
}

static bool is_public(const struct push_address *a, const char *text)
{
    if (IN6_IS_ADDR_V4MAPPED(&a->ip)) {
        return !networks_contain(PRIVATE_IPV4, text);
    }
    return a->ip.s6_addr[0] >> 5 == 1 && !networks_contain(PRIVATE_IPV6, text);
}

enum push_verdict push_address_judge(const struct push_address *a, const char *allowed,
                                     const struct push_own_ports *own)
{
    const struct push_address inner = unwrap(a);
    char text[INET6_ADDRSTRLEN];

    if (is_own_port(&inner, own)) {
        return PUSH_ADDRESS_OWN_PORT;
    }
    push_address_text(&inner, text);
    if (networks_contain(RESERVED, text)) {
        return networks_name(allowed, text) ? PUSH_ADDRESS_OK : PUSH_ADDRESS_RESERVED;
    }
    return networks_contain(allowed, text) || is_public(&inner, text)
               ? PUSH_ADDRESS_OK
               : PUSH_ADDRESS_PRIVATE;
}

void push_address_explain(const struct push_address *a, enum push_verdict verdict,
                          char *out, size_t size)
{
    const struct push_address inner = unwrap(a);
    char text[INET6_ADDRSTRLEN];

    push_address_text(&inner, text);
    if (verdict == PUSH_ADDRESS_OWN_PORT) {
        (void)snprintf(out, size, "port %u of %s belongs to a node or to the gateway",
                       a->port, text);
    } else if (verdict == PUSH_ADDRESS_RESERVED) {
        (void)snprintf(out, size,
                       "%s is a link-local, metadata or unspecified address, which no "
                       "range in addresses= allows",
                       text);
    } else {
        (void)snprintf(
            out, size,
            "%s is not a public address; add addresses=%s to the line of the "
            "allow-list",
            text, text);
    }
}
