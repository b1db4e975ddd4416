/* keys.h: access keys made in the console, as `holdfast user key` makes them. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_KEYS_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_KEYS_H

#include "broker/gateway/net/http.h"

struct hf_client;

/* {"user", "name", "expires_at"} is answered with {"id", "secret"}, and only after the
 * cluster has let this login give that user a token. `key_secret`: "" = there is none. */
void console_key_make(struct hf_client *cluster, const char *key_secret,
                      struct http_request *http);

#endif
