/* changes.c: see changes.h. All topics share one list, in the order of arrival. */
#include "broker/gateway/doors/mns/changes.h"

#include <utlist.h>

/* For one topic. It also bounds the recursion when each of them fails at once. */
#define WAITING_MAX 256u

void mns_changes_enter(struct mns_call *c)
{
    unsigned earlier = 0;

    for (const struct mns_call *o = *c->endpoints.changes; o != NULL; o = o->next) {
        earlier += slice_equal(o->name, c->name);
    }
    if (earlier > WAITING_MAX) {
        mns_refuse_with(c, MNS_FAULT_THROTTLED,
                        "too many requests are changing this topic's subscriptions");
        return;
    }
    DL_APPEND(*c->endpoints.changes, c);
    if (earlier == 0) {
        c->start(c);
    }
}

struct mns_call *mns_changes_leave(struct mns_call *c)
{
    struct mns_call *next = c->next;

    if (c->prev == NULL) {
        return NULL;
    }
    DL_DELETE(*c->endpoints.changes, c);
    while (next != NULL && !slice_equal(next->name, c->name)) {
        next = next->next;
    }
    return next;
}
