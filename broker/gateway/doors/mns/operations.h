/* operations.h: what each request of the MNS protocol comes to. Each answers once. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_OPERATIONS_H
#define HF_BROKER_GATEWAY_DOORS_MNS_OPERATIONS_H

#include "broker/gateway/doors/mns/call.h"

/* queues.c */
void mns_queue_create(struct mns_call *c);
void mns_queue_change(struct mns_call *c);
void mns_queue_show(struct mns_call *c);
void mns_queue_delete(struct mns_call *c);
void mns_queue_list(struct mns_call *c);

/* topics.c */
void mns_topic_create(struct mns_call *c);
void mns_topic_change(struct mns_call *c);
void mns_topic_show(struct mns_call *c);
void mns_topic_delete(struct mns_call *c);
void mns_topic_list(struct mns_call *c);

/* subscriptions.c */
void mns_subscribe(struct mns_call *c);
void mns_subscription_change(struct mns_call *c);
void mns_subscription_show(struct mns_call *c);
void mns_unsubscribe(struct mns_call *c);
void mns_subscription_list(struct mns_call *c);

/* send.c */
void mns_send(struct mns_call *c);
void mns_publish(struct mns_call *c);

/* receive.c */
void mns_receive(struct mns_call *c); /* and peek */

/* settle.c */
void mns_delete(struct mns_call *c); /* one message, or several */
void mns_change_visibility(struct mns_call *c);

#endif
