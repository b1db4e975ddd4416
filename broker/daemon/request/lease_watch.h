/* lease_watch.h: tell a subscription when its leases end, for any reason.
 *
 * The state machine names each message whose lease changes. That lease becomes a suspect, and
 * lease_watches_check looks it up once the commands are applied:
 *
 *     added --> suspect --not leased--> reported, and freed
 *                |   ^
 *         leased v   | the machine names its message
 *                held
 *
 * All of this is memory of the leader. A client tells the next leader which leases it has. */
#ifndef HF_BROKER_DAEMON_REQUEST_LEASE_WATCH_H
#define HF_BROKER_DAEMON_REQUEST_LEASE_WATCH_H

#include "raftlog/raftlog.h"

struct watched_lease;

/* The watches of a node. Zero-initialise. */
struct lease_watches {
    /* The leases that were last found to be current, as a hash table by message id. */
    struct watched_lease *held;
    struct lease_watch *to_check; /* the watches that have suspects */
};

/* The leases of one subscription, all of one queue. Zero-initialise. */
struct lease_watch {
    struct lease_watches *all; /* NULL while this watch is not open. */
    uint32_t queue;
    /* Called with the concatenated receipts of ended leases, which are borrowed for the call. The
     * callback must not close a watch. */
    void (*ended)(void *ctx, struct slice receipts);
    void *ctx;
    struct watched_lease *held;
    struct watched_lease *suspects;
    /* The links in the list `to_check`. `prev` is NULL while the watch is not in it. */
    struct lease_watch *prev, *next;
};

void lease_watch_open(struct lease_watch *w, struct lease_watches *all,
                      struct machine *m, uint32_t queue,
                      void (*ended)(void *ctx, struct slice receipts), void *ctx);
/* Accepts a watch that is not open. */
void lease_watch_close(struct lease_watch *w);

/* Watch the leases of these concatenated receipts. A lease that is over is reported like the
 * others. HF_E_MEMORY_LOW: only some were added. */
int lease_watch_add(struct lease_watch *w, struct slice receipts);

/* Look up some suspects of the first watch in `to_check`, and report the leases that have ended.
 * Returns the bytes of the receipts that it looked up. Never call it while a command is being
 * applied. */
size_t lease_watches_check(struct lease_watches *all, struct machine *m);

#endif
