/* door_metrics.h: what the gateway has done, by door, in the text format of Prometheus.
 * docs/gateway.md has a row for each; a test compares. */
#ifndef HF_BROKER_GATEWAY_CALL_DOOR_METRICS_H
#define HF_BROKER_GATEWAY_CALL_DOOR_METRICS_H

#include "broker/base/metrics.h"

#include <stdbool.h>

/* The value of the label `door`. */
#define GATEWAY_DOORS(X) X(api) X(sqs) X(mns) X(rocketmq) X(beanstalk) X(remoting)

enum gateway_door {
    DOOR_NONE, /* health, metrics: not counted */
#define X(name) DOOR_##name,
    GATEWAY_DOORS(X)
#undef X
        DOORS
};

/* X(field, name, help): what is read when asked. */
#define GATEWAY_GAUGES(X)                                                              \
    X(connections, "gateway_connections", "Connections of HTTP clients")               \
    X(grpc_connections, "gateway_grpc_connections", "Connections of RocketMQ clients") \
    X(remoting_connections, "gateway_remoting_connections",                            \
      "Connections of RocketMQ remoting clients")                                      \
    X(beanstalk_connections, "gateway_beanstalk_connections",                          \
      "Connections of beanstalkd clients")                                             \
    X(pending, "gateway_requests_pending", "Requests in progress")                     \
    X(waiting, "gateway_receives_waiting", "Receives that are waiting for messages")   \
    X(streams, "gateway_subscriptions", "Clients that are streaming messages")         \
    X(logins, "gateway_cluster_clients",                                               \
      "Connections to the cluster, one for each "                                      \
      "login")                                                                         \
    X(certificate_expires_s, "gateway_tls_certificate_expires_seconds",                \
      "Unix time when the certificate of the HTTP port or its chain expires, 0 = no "  \
      "certificate")                                                                   \
    X(certificate_rejected, "gateway_tls_reload_failed",                               \
      "1 while the TLS files cannot be used, and the gateway keeps its old "           \
      "certificate")

struct gateway_gauges {
#define X(field, name, help) int64_t field;
    GATEWAY_GAUGES(X)
#undef X
};

struct door_metrics {
    uint64_t done, refused, failed, gone, unsupported;
    struct histogram calls;
    struct histogram waits;
};

struct gateway_metrics {
    struct door_metrics doors[DOORS];
};

/* One request was answered with this HTTP code. waited: a receive that could wait; gone:
 * its client had left. */
void gateway_metrics_request(struct gateway_metrics *m, enum gateway_door door,
                             unsigned code, bool waited, bool gone, uint64_t us);

/* A failed allocation leaves out->failed set. */
void gateway_metrics_text(const struct gateway_metrics *m,
                          const struct gateway_gauges *gauges, struct op_buffer *out);

#endif
