/* ports.c: see ports.h. */
#include "broker/gateway/ports.h"

#include "broker/base/address.h"
#include "broker/base/log.h"
#include "broker/gateway/call/logins.h"
#include "broker/gateway/doors/beanstalk/beanstalk.h"
#include "broker/gateway/doors/rocketmq/remoting/remoting.h"
#include "broker/gateway/doors/rocketmq/rocketmq.h"
#include "broker/gateway/health.h"
#include "broker/gateway/net/deferred.h"
#include "broker/gateway/routes.h"
#include "proto/limits.h"

#include <stdio.h>
#include <string.h>

struct port_row {
    const char *name;
    const char *option;
    size_t address_offset; /* in struct gateway_options */
    size_t connections_max;
    enum gateway_door door; /* DOOR_NONE: routes.c decides for each request */
    /* Returns the server; NULL: out of memory. */
    void *(*open)(struct port *port);
    int64_t (*turn)(void *server); /* as ports_turn */
    bool (*is_busy)(const void *server);
    void (*close)(void *server);
};

static void count_request(void *ctx, unsigned code, bool waited, bool gone,
                          uint64_t us);

static void *open_http(struct port *port)
{
    const struct http_config config = {.listener = &port->listener,
                                       .proxy = &port->gateway->options.proxy,
                                       .handle = routes_handle,
                                       .reject = routes_reject,
                                       .answered = routes_answered,
                                       .ctx = port->gateway};

    port->listener.tls = port->gateway->options.tls_cert != NULL;
    return http_open(&config);
}

static void check_health(void *ctx, struct grpc_call *call)
{
    const struct port *port = ctx;

    health_handle_grpc(port->gateway, call);
}

/* What both ports of RocketMQ need. False: out of memory. */
static bool prepare_rocketmq(struct port *port, const char *address)
{
    struct gateway *g = port->gateway;
    const struct rocketmq_config config = {
        .listen = g->options.grpc_listen,
        .logins = g->logins,
        .visitors = &g->visitors,
        .key_secret = g->options.key_secret,
        .reject_unknown_groups = g->options.reject_unknown_groups,
        .auto_create_topics = g->options.auto_create_topics,
        .delay_levels = g->options.delay_levels,
        .check_health = check_health,
        .answered = count_request,
        .ctx = &g->ports[PORT_GRPC]};

    port->listener.tls = true;
    port->listener.plain = address_is_loopback(address) || g->options.allow_insecure;
    if (g->rocketmq == NULL) {
        g->rocketmq = rocketmq_open(&config);
    }
    return g->rocketmq != NULL;
}

static void *open_rocketmq(struct port *port)
{
    struct gateway *g = port->gateway;

    return prepare_rocketmq(port, g->options.grpc_listen) &&
                   rocketmq_listen(g->rocketmq, &port->listener)
               ? g->rocketmq
               : NULL;
}

static void *open_remoting(struct port *port)
{
    struct gateway *g = port->gateway;

    port->listener.remoting = true;
    if (!prepare_rocketmq(port, g->options.remoting_listen)) {
        return NULL;
    }
    return remoting_open(
        &(struct remoting_config){.listener = &port->listener,
                                  .door = g->rocketmq,
                                  .advertise = g->options.remoting_advertise,
                                  .vip_port = g->options.vip_port,
                                  .answered = count_request,
                                  .ctx = port});
}

static void *open_beanstalk(struct port *port)
{
    const struct beanstalk_config config = {.listener = &port->listener,
                                            .cluster =
                                                logins_own(port->gateway->logins),
                                            .visitors = &port->gateway->visitors,
                                            .answered = count_request,
                                            .ctx = port};

    return beanstalk_open(&config);
}

static const struct port_row rows[PORTS] = {
    [PORT_HTTP] = {"HTTP", "http-listen", offsetof(struct gateway_options, http_listen),
                   16384, DOOR_NONE, open_http, http_turn, http_is_busy, http_close},
    [PORT_GRPC] = {"RocketMQ", "grpc-listen",
                   offsetof(struct gateway_options, grpc_listen), 4096, DOOR_rocketmq,
                   open_rocketmq, rocketmq_turn, rocketmq_is_busy, rocketmq_close},
    [PORT_BEANSTALK] = {"beanstalkd", "beanstalk-listen",
                        offsetof(struct gateway_options, beanstalk_listen), 8192,
                        DOOR_beanstalk, open_beanstalk, beanstalk_turn,
                        beanstalk_is_busy, beanstalk_close},
    [PORT_REMOTING] = {"RocketMQ remoting", "remoting-listen",
                       offsetof(struct gateway_options, remoting_listen), 8192,
                       DOOR_remoting, open_remoting, remoting_turn, remoting_is_busy,
                       remoting_close}};

static void count_request(void *ctx, unsigned code, bool waited, bool gone, uint64_t us)
{
    const struct port *port = ctx;
    struct gateway *g = port->gateway;

    gateway_metrics_request(&g->metrics, rows[port - g->ports].door, code, waited, gone,
                            us);
}

/* If another broker has a port that the user chose, clients would go on using that broker. */
static bool is_optional(const struct gateway_options *o, enum port_id port)
{
    return (port != PORT_HTTP && o->optional_ports) ||
           (port == PORT_GRPC && !o->grpc_listen_given);
}

static bool add_vip_channel(struct port *port, const char *address)
{
    const int host_len = (int)(strrchr(address, ':') - address);
    char vip[LIMIT_ADDRESS + 1];
    char why[256];

    (void)snprintf(vip, sizeof vip, "%.*s:%u", host_len, address,
                   port->gateway->options.vip_port);
    if (listener_add(&port->listener, vip, why, sizeof why) != HF_OK) {
        log_fatal("the gateway cannot listen for the VIP channel", why,
                  "choose another --remoting-listen");
        return false;
    }
    return true;
}

static int port_open(struct port *port, const struct port_row *row)
{
    struct gateway *g = port->gateway;
    const char *address =
        *(const char *const *)(const void *)((char *)&g->options + row->address_offset);
    char why[256] = "out of memory";
    char remedy[64];

    if (strcmp(address, "off") == 0) {
        return HF_OK;
    }
    if (!address_wait(row->option, address)) {
        return HF_E_IO;
    }
    port->listener.name = row->name;
    port->listener.connections_max = row->connections_max;
    if (listener_open(&port->listener, &g->net, address, why, sizeof why) == HF_OK) {
        if (row == &rows[PORT_REMOTING] && g->options.vip_port != 0 &&
            !add_vip_channel(port, address)) {
            return HF_E_IO;
        }
        port->server = row->open(port);
    } else if (is_optional(&g->options, (enum port_id)(row - rows))) {
        log_line(LOG_WARN, "gateway", "not listening for %s: %s", row->name, why);
        return HF_OK;
    }
    if (port->server == NULL) {
        (void)snprintf(remedy, sizeof remedy, "choose another --%s", row->option);
        log_fatal("the gateway cannot listen", why, remedy);
        return HF_E_IO;
    }
    return HF_OK;
}

int ports_open(struct gateway *g)
{
    int rc = HF_OK;

    for (enum port_id i = 0; i < PORTS && rc == HF_OK; i++) {
        g->ports[i].gateway = g;
        rc = port_open(&g->ports[i], &rows[i]);
    }
    return rc;
}

void ports_close(struct gateway *g)
{
    (void)deferred_run(); /* the calls that ended after the last turn */
    for (enum port_id i = 0; i < PORTS; i++) {
        if (g->ports[i].server != NULL) {
            rows[i].close(g->ports[i].server);
        }
    }
    rocketmq_free(g->rocketmq);
}

int64_t ports_turn(struct gateway *g)
{
    int64_t hold_until_us = 0;
    bool urgent = false;

    for (enum port_id i = 0; i < PORTS; i++) {
        struct port *port = &g->ports[i];
        int64_t until_us = port->server != NULL ? rows[i].turn(port->server) : 0;

        /* A request never waits for the batch of another port. */
        urgent = urgent || (until_us == 0 && port->listener.had_input);
        port->listener.had_input = false;
        hold_until_us = until_us > hold_until_us ? until_us : hold_until_us;
    }
    return urgent ? 0 : hold_until_us;
}

bool ports_are_busy(const struct gateway *g)
{
    for (enum port_id i = 0; i < PORTS; i++) {
        if (g->ports[i].server != NULL && rows[i].is_busy(g->ports[i].server)) {
            return true;
        }
    }
    return false;
}
