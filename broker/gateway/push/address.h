/* address.h: which IP addresses a push may connect to. Nothing here does I/O.
 *
 * Public addresses pass. Private and loopback ones must be in the allow-list line's
 * `addresses=`. Link-local and cloud metadata addresses must be named there singly. An IPv4
 * address inside an IPv6 address is judged as the IPv4 address. */
#ifndef HF_BROKER_GATEWAY_PUSH_ADDRESS_H
#define HF_BROKER_GATEWAY_PUSH_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* IPv4 is kept in its mapped form, ::ffff:10.0.0.1. */
struct push_address {
    struct in6_addr ip;
    uint16_t port;
};

/* The ports of the nodes and of this gateway. */
struct push_own_ports {
    const struct push_address *ports;
    size_t count;
    const struct push_address *interfaces; /* the addresses of this machine */
    size_t interface_count;
};

enum push_verdict {
    PUSH_ADDRESS_OK,
    PUSH_ADDRESS_PRIVATE,  /* it needs `addresses=` */
    PUSH_ADDRESS_RESERVED, /* it needs to be named singly */
    PUSH_ADDRESS_OWN_PORT
};

/* False: it is no numeric address, or not of the families AF_INET and AF_INET6. */
bool push_address_parse(const char *text, uint16_t port, struct push_address *out);
bool push_address_from_socket(const struct sockaddr *from, struct push_address *out);
/* Without the port and without brackets. */
void push_address_text(const struct push_address *a, char out[INET6_ADDRSTRLEN]);

/* `allowed` is a list as in networks.h, and may be empty. */
enum push_verdict push_address_judge(const struct push_address *a, const char *allowed,
                                     const struct push_own_ports *own);
/* Write why the address is refused, and what would allow it. */
void push_address_explain(const struct push_address *a, enum push_verdict verdict,
                          char *out, size_t size);

#endif
