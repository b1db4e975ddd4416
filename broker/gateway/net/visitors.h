/* visitors.h: the programs behind this gateway, and what each does with queues and topics.
 * The nodes see only the gateway.
 *
 * A program spreads its requests over connections that come and go. So a visitor is a door, a
 * host, the name that the program gives itself, and a user. Only calls that the cluster has
 * accepted count: a stranger pushes nobody out. The VISITORS_MAX latest are remembered. */
#ifndef HF_BROKER_GATEWAY_NET_VISITORS_H
#define HF_BROKER_GATEWAY_NET_VISITORS_H

#include "broker/base/usage.h"
#include "proto/limits.h"

#define VISITORS_MAX    1024u
#define VISITOR_HOST    46u /* bytes, with the zero */
#define VISITOR_ADDRESS (VISITOR_HOST + 8u)
#define VISITOR_PROGRAM 64u

struct visitor_entry;

/* Zero-initialise. */
struct visitors {
    struct visitor_entry *table;
    struct visitor_entry *by_use; /* the one that is silent longest first */
    uint64_t numbers;
};

/* Embedded in a connection of a door. It belongs to the visitor that used it last. The system
 * counts its bytes, and is asked only at the ends of that time and for a list. */
struct visitor_socket {
    int fd;
    char host[VISITOR_HOST];
    uint16_t port; /* 0: a proxy has named the host */
    const char *tls_version,
        *tls_cipher; /* constants, set by the door; NULL: plain text */
    uint64_t counted_in, counted_out;
    struct visitor_entry *owner;
    struct visitor_socket *prev, *next;
};

/* Who sent a request. */
struct visitor {
    struct visitors *all; /* NULL: it is not counted */
    const char *door;     /* a constant */
    char host[VISITOR_HOST];
    uint16_t port;
    char program[VISITOR_PROGRAM];
    uint32_t program_hash; /* of the whole name, of which `program` may be a part */
    struct visitor_socket *socket; /* may be NULL; not valid once the client is gone */
};

struct visitor_figures {
    uint64_t number; /* from 1 */
    struct visitor who;
    const char *user;
    int64_t first_ms, last_ms; /* Unix */
    struct usage usage;
    const char *tls_version, *tls_cipher; /* of its latest socket */
};

struct visitor_traffic {
    uint64_t bytes_in, bytes_out;
    uint32_t sockets; /* open now */
};

void visitors_done(struct visitors *all);

/* The descriptor stays the door's. Call `done` before it is closed. */
void visitor_socket_init(struct visitor_socket *s, int fd);
void visitor_socket_done(struct visitor_socket *s);
/* A proxy uses the socket for the client at `host` from now on; NULL: for itself. */
void visitor_socket_forward(struct visitor_socket *s, const char *host);

/* `socket` and `program` may be NULL. The latter is cut, and only printable ASCII is kept. */
void visitor_init(struct visitor *v, struct visitors *all, const char *door,
                  struct visitor_socket *socket, const char *program);
/* The name under which it holds leases: "HOST PROGRAM", or "HOST:PORT" if the program gave no
 * name. A name that is too long ends with a hash of the whole. The result is in `room`. */
struct slice visitor_consumer(const struct visitor *v, char room[LIMIT_ACTOR + 1]);
/* Its address for the audit log: HOST:PORT, or HOST if the port is unknown. The result is in
 * `room`. */
struct slice visitor_address(const struct visitor *v, char room[VISITOR_ADDRESS]);

/* The cluster has accepted `request`, which brought `got`. `v` and `got` may be NULL. Without
 * memory, or when it is not about messages, nothing is counted. */
void visitor_note(const struct visitor *v, const char *user,
                  const struct op_request *request, const struct op_receive_reply *got);

/* A request begins to wait. A visitor that is known gets the socket now. `v` may be NULL. */
void visitor_waits(const struct visitor *v, const char *user);

struct visitor_traffic visitor_traffic(const struct visitor_figures *v);
/* End its connections; each door then sees a client that has hung up. Returns how many. */
uint32_t visitor_disconnect(const struct visitor_figures *v);

/* In the order of their numbers: NULL gives the first, and the last gives NULL. Borrowed until
 * the next note. */
const struct visitor_figures *visitors_next(const struct visitors *all,
                                            const struct visitor_figures *after);

#endif
