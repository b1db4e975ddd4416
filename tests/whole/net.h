/* net.h: connections between simulated machines: what TCP promises, and no more.
 *
 * Bytes arrive in order or not at all; late, when a packet was lost; and when the way
 * is cut for long the connection ends, at either end in its own time. An end never
 * blocks: it says what it can take and tells its owner when that changes.
 *
 * All machines listen on 127.0.0.1: the port says which it is. */
#ifndef HF_TESTS_WHOLE_NET_H
#define HF_TESTS_WHOLE_NET_H

#include "tests/whole/clockwork.h"

#include <sys/types.h>

#define NET_HOSTS       8u /* 1..NODES are nodes; the clients share NET_CLIENTS */
#define NET_CLIENTS     7u
#define NET_CLIENT_PORT 7400u /* of node n: this + n */
#define NET_PEER_PORT   7500u

struct end;

/* What befalls packets; drawn per seed, changed by faults. */
struct net_weather {
    int64_t travel_us; /* 0 to this - 1 for each piece of data */
    unsigned loss;     /* permille of pieces that have to be sent again */
    unsigned slow;     /* permille that take up to 2 s */
};

void net_init(uint64_t seed);
void net_weather(const struct net_weather *w);
/* Nothing gets from one machine to the other. */
void net_cut(unsigned from, unsigned to, bool cut);
/* What limits the links between a node and the other nodes, in both directions; 0 = nothing. */
struct net_limits {
    int64_t delay_ms;
    int64_t bytes_per_second;
    size_t packet_bytes; /* Larger pieces are dropped. */
};
void net_limit(unsigned host, struct net_limits limits);
void net_heal(void);
/* The connections between two machines end at once, at both ends. */
void net_reset(unsigned a, unsigned b);
/* The process on this machine ended: its connections are closed for it. Or the power
 * went: nobody is told; until net_power(host, true) it does not answer at all. */
void net_process_ended(unsigned host);
void net_power(unsigned host, bool on);

/* `notify` is called, never from inside a call of this end, when something may have
 * changed: connected, data, room, a connection to accept, the end. */
struct end *net_listen(unsigned port, void (*notify)(void *ctx), void *ctx);
struct end *net_connect(unsigned host, unsigned port, void (*notify)(void *ctx),
                        void *ctx);
/* NULL: none waits. */
struct end *net_accept(struct end *listener, void (*notify)(void *ctx), void *ctx);
void net_close(struct end *e);

bool net_connecting(const struct end *e);
/* 0, or the errno with which it ended. */
int net_error(const struct end *e);
/* Bytes taken; 0: none now; -errno: it is over. */
ssize_t net_send(struct end *e, const void *data, size_t len);
/* Bytes; 0: the other side has ended; -EAGAIN: none now; -errno. */
ssize_t net_receive(struct end *e, void *data, size_t len);
bool net_readable(const struct end *e);
bool net_writable(const struct end *e);
/* No more will be sent. */
void net_finish(struct end *e);

#endif
