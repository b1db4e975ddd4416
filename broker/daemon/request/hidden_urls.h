/* hidden_urls.h: the path and the query of a push target's URL may hold a secret, so a user who only
 * has `view` gets `/...` instead. Gateways need them to deliver, and they have `receive`. */
#ifndef HF_BROKER_DAEMON_REQUEST_HIDDEN_URLS_H
#define HF_BROKER_DAEMON_REQUEST_HIDDEN_URLS_H

#include "broker/daemon/request/auth.h"

/* Shorten the URLs that the user may not see in a successful reply to the operation `op`. The
 * changed parts are in the arena. Returns HF_OK or HF_E_MEMORY_LOW. */
int hidden_urls_shorten(const struct auth *a, struct machine *m, enum op_code op,
                        struct arena *arena, struct op_reply *reply);

#endif
