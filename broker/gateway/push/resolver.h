/* resolver.h: host names to addresses, without blocking the loop. libcurl's own resolver can
 * block it when a transfer is removed, and its results could not be checked beforehand.
 *
 * The lookup of a dead name takes many seconds, and libuv runs only two at a time. So each
 * lookup has a thread of its own. Their number is limited, and names that have failed, or were
 * never resolved, cannot take the places of names that work. */
#ifndef HF_BROKER_GATEWAY_PUSH_RESOLVER_H
#define HF_BROKER_GATEWAY_PUSH_RESOLVER_H

#include "broker/gateway/push/address.h"

#include <uv.h>

#define RESOLVER_ADDRESSES_MAX 16u
#define RESOLVER_LOOKUPS_MAX   128u /* at a time, for each standing */

/* How the last lookup of a name ended. */
enum resolver_standing {
    RESOLVER_NEW,
    RESOLVER_WORKED,
    RESOLVER_FAILED,
    RESOLVER_STANDINGS
};

/* Zero-initialise, and set `loop`. */
struct resolver {
    uv_loop_t *loop;
    struct resolver_name *names;
    struct resolver_name *queued[RESOLVER_STANDINGS]; /* for a place */
    unsigned running[RESOLVER_STANDINGS];
    int64_t (*now_ms)(void); /* NULL: the monotonic clock */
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
 * result is kept for 30 s, and an error is not kept. A name in use is looked up again early, and
 * keeps its addresses for up to 10 minutes while the name servers do not answer. */
bool resolver_find(struct resolver *r, const char *host, struct resolver_wait *wait,
                   struct resolved *out);
/* Accepts one that is not waiting. */
void resolver_cancel(struct resolver_wait *wait);
/* Forget the names that are no longer in use. */
void resolver_sweep(struct resolver *r);
/* Nothing may be waiting. The loop must run once more. Lookups in progress are abandoned. */
void resolver_done(struct resolver *r);

#endif
