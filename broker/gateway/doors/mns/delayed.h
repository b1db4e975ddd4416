/* delayed.h: the receipt that a delayed message gets when it is sent.
 *
 * Until the message is due its sender may delete it by this receipt, or change when it becomes
 * visible. The maker's TransactionQueue rolls back and commits in this way. The text is
 * "delayed-" and the id of the message, so the gateway remembers nothing. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_DELAYED_H
#define HF_BROKER_GATEWAY_DOORS_MNS_DELAYED_H

#include "broker/gateway/doors/mns/call.h"

/* Add the element ReceiptHandle. */
void mns_delayed_write(struct message_id id, struct op_buffer *body);
/* False: the text is no such receipt. */
bool mns_delayed_read(struct mns_call *c, struct slice text, struct message_id *out);
/* Why the cluster did not cancel or move the message. */
void mns_delayed_refusal(const struct op_error *error, struct mns_refusal *out);

#endif
