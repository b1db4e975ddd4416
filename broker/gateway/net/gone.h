/* gone.h: tell the handler of a request that its client has left. */
#ifndef HF_BROKER_GATEWAY_NET_GONE_H
#define HF_BROKER_GATEWAY_NET_GONE_H

#include <stddef.h>

/* The handler sets it while it waits for something. `run` must not respond. */
struct gone_hook {
    void (*run)(void *ctx); /* NULL: nobody wants to know */
    void *ctx;
};

/* Runs the hook once, and clears it. */
static inline void gone_hook_run(struct gone_hook *hook)
{
    const struct gone_hook set = *hook;

    *hook = (struct gone_hook){0};
    if (set.run != NULL) {
        set.run(set.ctx);
    }
}

#endif
