/* strings.h: check the strings of an encoded message.
 *
 * protobuf-c neither checks that a string is UTF-8 nor keeps its length. An unchecked string
 * would be cut at a NUL, and clients reject a whole response that has invalid UTF-8. They also reject
 * the field number 0, which protobuf-c accepts in a long encoding and would send back. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_STRINGS_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_STRINGS_H

#include "broker/gateway/doors/rocketmq/call.h"

/* True if every string is UTF-8 without a NUL. */
bool rocketmq_strings_valid(const ProtobufCMessageDescriptor *type,
                            struct slice encoded);

/* The same for the request of a call. On error: refuses the call and returns false. */
bool rocketmq_strings_check(struct rocketmq_call *c);

#endif
