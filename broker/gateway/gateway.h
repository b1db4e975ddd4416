/* gateway.h: the state of the holdfast-gateway process, shared by the files of this
 * folder. */
#ifndef HF_BROKER_GATEWAY_GATEWAY_H
#define HF_BROKER_GATEWAY_GATEWAY_H

#include "broker/gateway/call/worker.h"
#include "broker/gateway/call/door_metrics.h"
#include "broker/gateway/net/listener.h"
#include "broker/gateway/net/visitors.h"
#include "broker/gateway/options.h"

enum port_id { PORT_HTTP, PORT_GRPC, PORT_BEANSTALK, PORT_REMOTING, PORTS };

struct port {
    struct gateway *gateway;
    struct listener listener;
    void *server; /* of the port's protocol; NULL: the port is off */
};

struct gateway {
    struct gateway_options options;
    uv_loop_t loop;
    struct net net;
    struct port ports[PORTS];
    struct logins *logins;
    struct workers workers;
    struct pusher *pusher;
    struct mns_key *mns_key; /* NULL: none */
    struct mns_call *mns_changes;
    struct console *console;
    struct rocketmq *rocketmq; /* shared by its two ports; NULL: both are off */
    struct visitors visitors;
    struct gateway_metrics metrics;
    int64_t probed_ms; /* of the last readiness check; 0: there was none */
};

#endif
