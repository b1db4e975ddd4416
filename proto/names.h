/* names.h: from a host name or numeric address to socket addresses.
 *
 * A name server can take many seconds, so names_find looks names up in short-lived threads. The
 * results are shared by the whole process: a new client can use what an older one has learned.
 * The names of push targets come from users, and have limits of their own in the gateway.
 *
 * All functions return 0 or an error of getaddrinfo, for gai_strerror. */
#ifndef HF_PROTO_NAMES_H
#define HF_PROTO_NAMES_H

#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

#define NAMES_ADDRESSES_MAX 16U
/* How long a caller waits for a lookup before it gets the name's last addresses. */
#define NAMES_WAIT_MS 100

union socket_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

struct addresses {
    unsigned count;
    bool numeric; /* The host was not a name. */
    union socket_address at[NAMES_ADDRESSES_MAX];
};

/* The addresses to connect to. It never blocks. If the lookup fails or is slow, these are the last
 * addresses that the name had.
 *
 * EAI_INPROGRESS: call again soon. `*asked_ms` starts as 0, and holds the time of the first call
 * until there is a result. */
int names_find(const char *host, uint16_t port, int64_t *asked_ms,
               struct addresses *out);

/* The addresses to listen on: those that this machine has, or else the first, so that bind reports
 * the cause. Without IPv6, "::" means "0.0.0.0". It blocks, so call it before the loop starts. */
int names_to_listen(const char *host, uint16_t port, struct addresses *out);

bool socket_address_is_local(union socket_address address);
socklen_t socket_address_size(const union socket_address *address);

/* A socket on [::] reports IPv4 peers as ::ffff:A.B.C.D. Change that to A.B.C.D. */
void socket_address_unmap(struct sockaddr_storage *address);

#endif
