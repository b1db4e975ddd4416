/* visitors.h: the programs behind this gateway, and what each does with queues and topics.
 * The nodes see only the gateway.
 *
 * A program spreads its requests over connections that come and go. So a visitor is a door, a
 * host, the name that the program gives itself, and a user. Only calls that the cluster has
 * accepted count: a stranger pushes nobody out. The VISITORS_MAX latest are remembered. */
#ifndef HF_BROKER_GATEWAY_VISITORS_H
#define HF_BROKER_GATEWAY_VISITORS_H

#include "broker/usage.h"

#define VISITORS_MAX    1024u
#define VISITOR_HOST    46u /* bytes, with the zero */
#define VISITOR_PROGRAM 64u

struct hf_client;
struct visitor_entry;

/* Zero-initialise. */
struct visitors {
    struct visitor_entry *table;
    struct visitor_entry *by_use; /* the one that is silent longest first */
    uint64_t numbers;
};

/* Who sent a request. */
struct visitor {
    struct visitors *all; /* NULL: it is not counted */
    const char *door;     /* a constant */
    char host[VISITOR_HOST];
    char program[VISITOR_PROGRAM];
};

struct visitor_figures {
    uint64_t number; /* from 1 */
    struct visitor who;
    const char *user;
    int64_t first_ms, last_ms; /* Unix */
    struct usage usage;
};

void visitors_done(struct visitors *all);

/* The address at the other end of a socket; "?" when the system does not say. */
void visitor_host(int fd, char host[VISITOR_HOST]);
/* `host` and `program` may be NULL. The latter is cut, and only printable ASCII is kept. */
void visitor_init(struct visitor *v, struct visitors *all, const char *door,
                  const char *host, const char *program);
/* The user of a client of the cluster; "" without a login, or until a node has named it. */
const char *visitor_user(const struct hf_client *cluster);

/* The cluster has accepted `request`, which brought `got`. `v` and `got` may be NULL. Without
 * memory, or when it is not about messages, nothing is counted. */
void visitor_note(const struct visitor *v, const char *user,
                  const struct op_request *request, const struct op_receive_reply *got);

/* In the order of their numbers: NULL gives the first, and the last gives NULL. Borrowed until
 * the next note. */
const struct visitor_figures *visitors_next(const struct visitors *all,
                                            const struct visitor_figures *after);

#endif
