/* properties.h: what a program of MNS keeps with a message, beside its body.
 *
 * Each property has a type: STRING, NUMBER, BOOLEAN or BINARY. It is stored as an attribute
 * of its own name, text, number, flag or bytes, so that native consumers find it. What that
 * would change, as the number "1.50", stays a text, and a note (broker/message/notes.h)
 * names its type. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_PROPERTIES_H
#define HF_BROKER_GATEWAY_DOORS_MNS_PROPERTIES_H

#include "broker/gateway/doors/mns/call.h"
#include "broker/message/view.h"

/* The attributes of a message as the protocol wants them; no data: none. `topic` may have no
 * data. */
bool mns_properties_read(struct mns_call *c, const struct xml *message,
                         struct slice topic, struct slice *out,
                         struct mns_refusal *refusal);
/* The message as MNS can carry it. On error: refuses the call and returns false. */
bool mns_properties_view(struct mns_call *c, const struct op_message *message,
                         struct message_view *out);
/* Write a body or the value of a property. */
void mns_properties_value(struct op_buffer *body, const char *name, struct slice text);
/* Write the group, the tag, UserProperties and SystemProperties, if there are any. */
void mns_properties_write(const struct message_view *view, struct op_buffer *body);

#endif
