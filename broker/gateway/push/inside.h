/* inside.h: what pusher.c, sync.c, targets.c, feed.c, delivery.c and metrics.c share. */
#ifndef HF_BROKER_GATEWAY_PUSH_INSIDE_H
#define HF_BROKER_GATEWAY_PUSH_INSIDE_H

#include "broker/gateway/push/breaker.h"
#include "broker/gateway/push/own_ports.h"
#include "broker/gateway/push/pusher.h"
#include "broker/gateway/push/route.h"
#include "broker/gateway/push/transfer.h"
#include "proto/client/embed.h"

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

/* A queue that has a target. It outlives its removal until its last feed has closed. */
struct push_target {
    UT_hash_handle hh;
    struct pusher *pusher;
    char queue[LIMIT_QUEUE_NAME + 1];
    struct push_route *route;
    unsigned concurrency;
    uint64_t listing; /* the number of the last listing that had it */
    bool removed;
    bool reported; /* the leader knows whether this gateway delivers it */
    /* Why its host cannot be reached, as far as a lookup shows; or NULL. It is still tried. */
    char *doubt;
    bool unresolved;  /* the doubt is that the lookup failed */
    char *outage;     /* why the last request did not reach the endpoint; or NULL */
    int keep_alive_s; /* as in the last response */
    int64_t noted_ms; /* when a message that is always put off was last reported */
    struct resolver_wait lookup;
    struct breaker breaker;
    struct push_history history;
    struct push_feed *feed; /* the one that takes messages, or NULL */
    size_t feeds;           /* with the retired ones */
    bool crowded; /* its feed was sent a message for which there was no room */
    bool touched; /* it is in the pusher's list `touched` */
    struct push_target *touched_prev, *touched_next;
};

/* A consumer for one version of a target. Credit that a consumer has given cannot be taken back,
 * so a feed that must take fewer messages is retired, and another one is opened. */
struct push_feed {
    struct push_feed *prev, *next; /* among the retired ones */
    struct push_target *target;
    struct hf_client *client;
    struct hf_consumer *consumer;
    uint64_t version;
    unsigned concurrency;
    struct push_delivery *deliveries;
};

/* The conversation with the leader. One request is out at a time. */
struct push_sync {
    struct client_call *call;
    int64_t nodes_ms, list_ms, report_ms; /* when each request is due */
    bool knows_nodes;
    uint64_t version; /* of the set of targets that is known completely; 0: none */
    uint64_t first_version; /* of the listing in progress */
    uint64_t listing;
    char after[LIMIT_QUEUE_NAME + 1]; /* "": no listing is in progress */
    bool has_news;                    /* a target may not be reported yet */
    int64_t paused_ms; /* after an error, nothing is sent before this time */
    int failure;       /* the status that was logged last */
};

struct pusher {
    struct pusher_config config;
    char name[LIMIT_ADDRESS + 1];
    struct push_permit permit; /* its list is NULL without an allow-list */
    struct resolver resolver;
    struct own_ports own;
    struct transfers *transfers;
    struct push_sync sync;
    struct push_target *targets;
    struct push_target *touched; /* their feeds may have to be opened or retired */
    int64_t touched_ms;          /* when to look at them */
    struct push_feed *retired;
    size_t open_requests;
    size_t open_bytes;
    int64_t narrow_until_ms; /* see feed.c */
    struct histogram latency;
    int64_t abort_ms; /* of a stop; 0: it is not stopping */
    int64_t end_ms;   /* of an abort; 0: there was none */
};

/* ---- sync.c ---- */

/* Returns when it is due again. */
int64_t push_sync_turn(struct pusher *p, int64_t now_ms);
/* Give up the request that is out. */
void push_sync_cancel(struct pusher *p);

/* ---- targets.c ---- */

/* Add or update a target. False: out of memory. */
bool push_target_listed(struct pusher *p, const struct op_push_target *listed,
                        int64_t cluster_ms);
/* Remove the targets that the listing with this number did not have. */
void push_targets_sweep(struct pusher *p, uint64_t listing);
/* The allow-list has changed. */
void push_targets_rejudge(struct pusher *p);
/* Look up the hosts again that could not be reached. */
void push_targets_recheck(struct pusher *p);
/* A request has reached the endpoint. */
void push_target_connected(struct push_target *t);
/* A request has not. Copies `why`. */
void push_target_unreachable(struct push_target *t, const char *why);
void push_target_free(struct push_target *t);

/* ---- feed.c ---- */

/* Have the next turn open, widen or retire the target's feed, and free a removed target. */
void push_target_touch(struct push_target *t);
/* Returns when it is due again. */
int64_t push_feeds_turn(struct pusher *p, int64_t now_ms);
/* Free all feeds and removed targets. Their clients are closed already. */
void push_feeds_close(struct pusher *p);

/* ---- delivery.c ---- */

/* Inside on_message: send the message, and settle it when the request has ended. */
void push_delivery_begin(struct push_feed *f, const struct hf_message *m);
/* Release the message without counting the delivery. */
void push_delivery_decline(struct push_feed *f, const struct hf_message *m);
void push_delivery_lost(struct push_feed *f, struct hf_bytes receipt);
/* Abort the feed's open requests, and release their messages. */
void push_deliveries_abort(struct push_feed *f);

#endif
