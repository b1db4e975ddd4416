/* reason.h: how a push request ended, in one line for `last_error`. */
#ifndef HF_BROKER_GATEWAY_PUSH_REASON_H
#define HF_BROKER_GATEWAY_PUSH_REASON_H

#include "broker/gateway/push/answer.h"

/* The status, and then the target of a redirect or the start of the text. White space is folded,
 * and an HTML page loses its markup. The result is valid UTF-8 without control characters.
 * Users with only `view` can read it, so it does not repeat a long path of the target's `url`. */
void push_reason_write(const struct push_answer *answer, const char *url,
                       char out[PUSH_REASON_BYTES]);

#endif
