/* deferred.c: see deferred.h. */
#include "broker/gateway/net/deferred.h"

static struct deferred *first;
static struct deferred **tail = &first;

void deferred_add(struct deferred *d, void (*run)(void *ctx), void *ctx)
{
    if (!deferred_is_pending(d)) {
        d->next = NULL;
        *tail = d;
        tail = &d->next;
    }
    d->run = run;
    d->ctx = ctx;
}

bool deferred_run(void)
{
    const bool any = first != NULL;

    while (first != NULL) {
        const struct deferred taken = *first;

        first->run = NULL;
        first = taken.next;
        if (first == NULL) {
            tail = &first;
        }
        taken.run(taken.ctx);
    }
    return any;
}
