/* deferred.h: work that waits until no protocol handler is on the stack.
 *
 * A handler can respond deep inside a helper, as call_alloc does when it fails, and its
 * callers still use the call afterwards. So a response releases no memory and starts no
 * further request. The port adds that work here, and the loop runs it before it sleeps.
 *
 * The process has one list, which only the loop's thread may use. */
#ifndef HF_BROKER_GATEWAY_NET_DEFERRED_H
#define HF_BROKER_GATEWAY_NET_DEFERRED_H

#include <stdbool.h>
#include <stddef.h>

/* Zeroed at first. It is embedded in its owner, so adding it cannot fail. */
struct deferred {
    struct deferred *next;
    void (*run)(void *ctx); /* NULL: it is not on the list */
    void *ctx;
};

static inline bool deferred_is_pending(const struct deferred *d)
{
    return d->run != NULL;
}

/* Borrows `d` until `run` is called, which may free it or add it again. If it is already
 * pending, the new function replaces the old one. */
void deferred_add(struct deferred *d, void (*run)(void *ctx), void *ctx);
/* Empty the list in order, including what is added meanwhile. False: it was empty. */
bool deferred_run(void);

#endif
