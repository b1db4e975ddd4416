/* listener.h: the listening sockets of the gateway, and the limits that they share.
 *
 * All ports draw on one budget of file descriptors. A part of the budget is reserved for
 * each port, so that a flood on one port cannot lock clients out of another. A port that
 * is at its limit, or gets EMFILE, logs a line and stops accepting. New clients then wait
 * in the kernel's backlog until a connection closes. */
#ifndef HF_BROKER_GATEWAY_NET_LISTENER_H
#define HF_BROKER_GATEWAY_NET_LISTENER_H

#include "broker/base/address.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

/* The memory for the HTTP and RocketMQ requests in progress. Small ones also have a reserve. */
#define NET_BUFFERED_BYTES (256u << 20)
#define NET_RESERVE_BYTES  (64u << 20)
#define NET_SMALL_BYTES    (64u << 10)

struct net_stream;

/* State that all ports share. */
struct net {
    uv_loop_t *loop;
    /* A client that does not read is disconnected after this time. A client that has
     * vanished is noticed after half of it. */
    int64_t timeout_ms;
    /* An idle connection is closed after this time. The default must exceed the 60 s of most
     * load balancers, or they would send requests on connections that are just closing. */
    int64_t idle_ms;
    size_t connections_max; /* of all ports together */
    size_t buffered_bytes;  /* counts towards NET_BUFFERED_BYTES */
    bool draining; /* clients are asked to go elsewhere; stays set while `stopping` */
    bool stopping;
    struct listener *listeners;
    struct net_stream *woken; /* streams that net_flush has to visit */
    uv_timer_t tick;
};

/* False: a request of this size must be rejected as busy. */
static inline bool net_has_room(const struct net *net, size_t bytes)
{
    return net->buffered_bytes <=
           NET_BUFFERED_BYTES + (bytes <= NET_SMALL_BYTES ? NET_RESERVE_BYTES : 0);
}

struct listener {
    /* Set by the caller before listener_open. */
    const char *name; /* for log lines */
    size_t connections_max;
    bool tls;      /* streams accept TLS, with the certificate of server_tls.h */
    bool plain;    /* streams accept plain text */
    bool remoting; /* it serves RocketMQ's remoting protocol, which the others reject */

    struct net *net;
    struct listener *next;
    bool (*accepted)(void *ctx, int fd);
    void *ctx;
    struct sockets sockets; /* none: closed */
    uv_poll_t polls[NAMES_ADDRESSES_MAX];
    bool paused;
    bool held_off;
    bool had_input; /* a request was read; cleared by the gateway's loop */
    struct net_stream *streams;
    size_t connections;
};

/* Also raises the process's limit of open files as far as the system allows. */
void net_init(struct net *net, uv_loop_t *loop, int64_t timeout_ms);
/* Keep serving, but ask the clients to take their next requests elsewhere. */
void net_drain(struct net *net);
/* Shortly before net_stop: let the TCP handshakes in progress finish, and begin no more. Closing
 * a port resets them, and their clients cannot tell whether a request was carried out. */
void net_hold_off(struct net *net);
/* Begin the orderly stop: accept the clients that have connected, close the listening sockets
 * and tell each stream's owner. */
void net_stop(struct net *net);
/* Close all remaining sockets. Every stream must have been given up by its owner. The
 * loop must run once more before `net` and its listeners are freed. */
void net_done(struct net *net);

/* Listen on HOST:PORT. HF_E_IO: `why` has the system's reason. */
int listener_open(struct listener *l, struct net *net, const char *address, char *why,
                  size_t size);
/* The same for a further address of an open listener, before listener_start. */
int listener_add(struct listener *l, const char *address, char *why, size_t size);
/* Begin to accept. `accepted` gets each new socket, which is non-blocking, and returns
 * whether it has taken it. Otherwise the listener closes it. */
void listener_start(struct listener *l, bool (*accepted)(void *ctx, int fd), void *ctx);

/* For stream.c: a descriptor was freed, so paused ports may accept again. */
void net_resume(struct net *net);

#endif
