/* reason.h: how a push request ended, in one line for `last_error`. */
#ifndef HF_BROKER_GATEWAY_PUSH_REASON_H
#define HF_BROKER_GATEWAY_PUSH_REASON_H

#include "broker/gateway/push/answer.h"

/* The status, and then the target of a redirect or the start of the text. White space is folded,
 * and an HTML page loses its markup. The result is valid UTF-8 without control characters. */
void push_reason_write(const struct push_answer *answer, char out[PUSH_REASON_BYTES]);

#endif
