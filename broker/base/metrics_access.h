/* metrics_access.h: who may read the metrics of a node or a gateway that requires logins.
 *
 * The metrics name the queues and users of all teams, so a login alone is not enough. A node's HTTP
 * port has no TLS, so Prometheus's token must not be able to read messages either. The permission is
 * therefore `view` on a name that stands for no queue. A grant on `*` includes it. */
#ifndef HF_BROKER_BASE_METRICS_ACCESS_H
#define HF_BROKER_BASE_METRICS_ACCESS_H

#define METRICS_SCOPE "_metrics"

#define METRICS_NEED_TOKEN                                                             \
    "this page needs a valid token: send the header Authorization: Bearer TOKEN"
#define METRICS_NEED_PERMISSION                                                        \
    "this page needs a permission: holdfast user grant USER " METRICS_SCOPE " view"

#endif
