/* answer.h: the console's own answers, in JSON. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_ANSWER_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_ANSWER_H

#include "broker/gateway/net/http.h"

#include <jansson.h>

/* Takes json; NULL: out of memory. */
void console_answer(struct http_request *http, unsigned code, json_t *json);
/* {"status", "message"}, as the API refuses. */
void console_refuse(struct http_request *http, int status, struct slice message);
/* An absent text is "". NULL: out of memory, or it is not UTF-8. */
json_t *console_text(struct slice text);

#endif
