/* monitor_access.h: may a request to the node's HTTP port see its metrics and its status page? */
#ifndef HF_BROKER_DAEMON_REQUEST_MONITOR_ACCESS_H
#define HF_BROKER_DAEMON_REQUEST_MONITOR_ACCESS_H

#include "proto/slice.h"

struct dispatch;

enum monitor_access {
    MONITOR_ALLOWED,
    /* The node has no state yet, and so knows no tokens. Prometheus must still see how it is
     * refilled, so it gets the metrics that name nothing. */
    MONITOR_UNCHECKED,
    MONITOR_DENIED,  /* The token's user lacks the permission. */
    MONITOR_NO_LOGIN /* The token is absent or invalid. */
};

/* The port has no TLS, so the root token counts only if the request `is_local`. */
enum monitor_access monitor_access_of(struct dispatch *d, struct slice token,
                                      bool is_local);

#endif
