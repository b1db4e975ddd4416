/* resolver.h: host names to addresses, without blocking the loop. libcurl's own resolver can
 * block it when a transfer is removed, and its results could not be checked beforehand. */
#ifndef HF_BROKER_GATEWAY_PUSH_RESOLVER_H
#define HF_BROKER_GATEWAY_PUSH_RESOLVER_H

#include "broker/gateway/push/address.h"

#include <uv.h>

#define RESOLVER_ADDRESSES_MAX 16u

/* Zero-initialise, and set `loop`. */
struct resolver {
    uv_loop_t *loop;
    struct resolver_name *names;
};

struct resolved {
    const char *error; /* NULL, or why there are no addresses */
    struct push_address addresses[RESOLVER_ADDRESSES_MAX]; /* with port 0 */
    size_t count;
};

/* Embedded in the caller's struct, which sets `done` and `ctx`. */
struct resolver_wait {
    void (*done)(void *ctx, const struct resolved *result);
    void *ctx;
    struct resolver_name *name; /* NULL: it is not waiting */
    struct resolver_wait *prev, *next;
};

/* True: *out is the result. False: `wait->done` is called later, unless it is cancelled. A
 * result is kept for 30 s, and an error is not kept. */
bool resolver_find(struct resolver *r, const char *host, struct resolver_wait *wait,
                   struct resolved *out);
/* Accepts one that is not waiting. */
void resolver_cancel(struct resolver_wait *wait);
/* Forget the results that have expired. */
void resolver_sweep(struct resolver *r);
/* Nothing may be waiting. The loop must run until lookups in progress have returned. */
void resolver_done(struct resolver *r);

#endif
