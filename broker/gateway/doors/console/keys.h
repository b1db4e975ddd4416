/* keys.h: access keys made in the console, as `holdfast user key` makes them. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_KEYS_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_KEYS_H

#include "broker/gateway/call/call.h"

/* {"user", "name", "expires_at"} is answered with {"id", "secret"}, and only after the
 * cluster has let this login give that user a token. `key_secret`: "" = there is none. */
void console_key_make(struct call *call, const char *key_secret);

#endif
