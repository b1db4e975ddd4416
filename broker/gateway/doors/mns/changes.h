/* changes.h: run the requests that change a topic's subscriptions one at a time.
 *
 * Each of them reads the topic, decides, and writes in several steps. If two overlapped, both
 * could find a name free. Requests through different gateways can still overlap, and then
 * the cluster lets only one of them take the name (subscriptions.c). */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_CHANGES_H
#define HF_BROKER_GATEWAY_DOORS_MNS_CHANGES_H

#include "broker/gateway/doors/mns/call.h"

/* Call `c->start` once the earlier requests for its topic have ended. If too many are waiting:
 * refuses the call. */
void mns_changes_enter(struct mns_call *c);
/* The call ends, and need not have entered. Returns the call to start next, or NULL. */
struct mns_call *mns_changes_leave(struct mns_call *c);

#endif
