/* endpoint.h: the queue and the push target behind a subscription with an HTTP endpoint.
 *
 * The queue subscribes to the topic last, and its deletion ends the subscription. So no step
 * that is interrupted leaves a queue that gets messages and has no target. The queue's name
 * follows from the topic and the subscription (broker/base/mns_queue.h), so a later subscribe,
 * unsubscribe or deletion of the topic finds what was left. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_ENDPOINT_H
#define HF_BROKER_GATEWAY_DOORS_MNS_ENDPOINT_H

#include "broker/base/mns_queue.h"
#include "broker/gateway/doors/mns/call.h"

/* It lives in the call's arena, as do its slices. */
struct endpoint {
    struct mns_call *call;
    struct slice queue;
    const char *url;
    struct slice format, strategy; /* the values of MNS */
    void (*opened)(struct mns_call *c);
    void (*lost)(struct mns_call *c); /* Another request has subscribed the queue. */
    bool created;                     /* by this call */
    uint64_t version;                 /* of the target that this call has set, or 0 */
    uint32_t reopened;
    struct mns_refusal refusal;
    char name[MNS_QUEUE_BYTES];
};

bool endpoint_is_http(struct slice text);

/* For the subscription of the call. NULL: the call was refused for lack of memory. */
struct endpoint *endpoint_new(struct mns_call *c);
/* Set e->url. False: the call was refused, because this gateway would not deliver there. */
bool endpoint_check(struct endpoint *e, struct slice text);

/* Give it its queue and its target, then call e->opened or e->lost. An error refuses the call. */
void endpoint_open(struct endpoint *e);
/* Another request has changed the target before this one could subscribe: open it again. */
void endpoint_reopen(struct endpoint *e, const struct op_error *error);
/* The queue has subscribed with this call's values: give it the retry policy, unless this call
 * created it with that, then call `completed`. An error refuses the call. */
void endpoint_complete(struct endpoint *e, void (*completed)(struct mns_call *c));
/* Refuse the call, and delete the queue if this call has created it in vain. */
void endpoint_abandon(struct endpoint *e, const struct op_error *error);

/* Each of these ends the call, with 204 if it succeeds. */

/* Apply e->strategy and e->format, unless they are empty. */
void endpoint_change(struct endpoint *e);
/* Delete the queue of the call's subscription. If there is no such subscription, there may be a
 * leftover. */
void endpoint_delete(struct mns_call *c, bool subscribed);
/* Delete those of the call's topic, which is gone. */
void endpoint_delete_all(struct mns_call *c);

#endif
