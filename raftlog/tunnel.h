/* tunnel.h: byte streams from a follower to its leader, for relayed clients.
 *
 * Tunnels share the Raft connection between the two nodes. So they need no name lookup, handshake
 * or port, both ends are authenticated members, and they work whenever replication does.
 *
 * Each direction has a window of TUNNEL_WINDOW_BYTES: a receiver that stops consuming stops its
 * sender, and no other tunnel. A tunnel ends with its connection, shortly after the leader has
 * changed, or when the follower goes silent.
 *
 * METERING. The leader must store whatever it has given credit for, and cannot leave it in a
 * socket. So the window towards the leader starts at TUNNEL_FIRST_BYTES. Credit for a large request
 * follows when the leader has reserved memory for it. A tunnel that keeps running out of credit gets
 * a larger window from a pool that all tunnels share, and gives it back when it falls quiet. */
#ifndef HF_RAFTLOG_TUNNEL_H
#define HF_RAFTLOG_TUNNEL_H

#include "raftlog/raftlog.h"

#define TUNNEL_WINDOW_BYTES (256U << 10)
#define TUNNEL_FIRST_BYTES  (16U << 10)
#define TUNNEL_POOL_BYTES   (4U << 20)

struct tunnel;

/* Slices are borrowed for the call. No event is raised from within a function of this header. */
struct tunnel_events {
    /* On the leader. Call tunnel_set_owner or tunnel_close before returning. */
    void (*opened)(void *ctx, struct tunnel *t, struct slice greeting);
    void (*data)(void *owner, struct slice data);
    /* Called when a tunnel can take more, after tunnel_write took only a part. */
    void (*writable)(void *owner);
    /* Called when the tunnel has ended. It is already freed. */
    void (*closed)(void *owner);
};

/* Set the callbacks for all tunnels. Call this before the event loop runs. */
void tunnel_listen(struct raftlog *r, const struct tunnel_events *events, void *ctx);

/* Open a tunnel to the leader. Returns NULL if no other node is known to lead, the connection
 * is congested, or memory is short. */
struct tunnel *tunnel_open(struct raftlog *r, struct slice greeting, void *owner);
void tunnel_set_owner(struct tunnel *t, void *owner);
/* Close and free the tunnel, without a `closed` event. What was written still arrives. Accepts
 * NULL. */
void tunnel_close(struct tunnel *t);

/* Returns how many bytes were taken. */
size_t tunnel_write(struct tunnel *t, const uint8_t *data, size_t len);
/* Nothing more will be written: the other end gets empty data, and may still write. */
void tunnel_shutdown(struct tunnel *t);
/* The owner has dealt with all data so far, and has room for more. It has reserved memory for the
 * next `reserved` bytes, which a metered tunnel may bring beyond its window. */
void tunnel_consumed(struct tunnel *t, size_t reserved);

/* Gives the other node's address, and returns whether the connection uses TLS. */
bool tunnel_describe(const struct tunnel *t, struct sockaddr_storage *peer);

#endif
