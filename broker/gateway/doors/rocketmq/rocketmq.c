/* rocketmq.c: see rocketmq.h. */
#include "broker/gateway/doors/rocketmq/rocketmq.h"

#include "broker/base/address.h"
#include "broker/base/certificates.h"
#include "broker/gateway/doors/rocketmq/dispatch.h"
#include "broker/gateway/net/grpc.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/session.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

struct rocketmq {
    struct rocketmq_config config;
    struct certificates files; /* of which only the one for clients */
    struct grpc *port;
};

/* The files are judged as those of holdfastd are. */
static int load_files(struct rocketmq *r, struct config_error *error)
{
    const struct certificate_paths paths = {.cert = r->config.cert,
                                            .key = r->config.key};

    return (r->files.client == NULL ? certificates_load
                                    : certificates_reload)(paths, &r->files, error);
}

static int make_certificate(struct rocketmq *r, struct config_error *error)
{
    const struct tls_options own = {.own = true};

    *error = (struct config_error){.what = "TLS of the RocketMQ port",
                                   .remedy = "give --tls-cert and --tls-key"};
    return tls_context_open(&own, &r->files.client, error->why, sizeof error->why);
}

int rocketmq_reload(struct rocketmq *r, struct config_error *error)
{
    int rc = r->config.cert != NULL ? load_files(r, error) : make_certificate(r, error);

    if (rc == HF_OK) {
        tls_context_speak(r->files.client, "h2");
        if (r->port != NULL) {
            grpc_set_tls(r->port, r->files.client);
        }
    }
    return rc;
}

int rocketmq_open(const struct rocketmq_config *config, struct rocketmq **out,
                  struct config_error *error)
{
    struct grpc_config port = {.listen_fd = -1,
                               .plain = config->plain,
                               .handle = rocketmq_dispatch,
                               .lost = rocketmq_session_abandon};
    struct rocketmq *r = calloc(1, sizeof *r);
    int rc;

    *error = (struct config_error){.what = "the gateway cannot listen",
                                   .why = "the system refuses",
                                   .remedy = "choose another --grpc-listen"};
    if (r == NULL) {
        return HF_E_MEMORY_LOW;
    }
    r->config = *config;
    rc = address_bind(config->listen, &port.listen_fd, error->why, sizeof error->why);
    if (rc == HF_OK && listen(port.listen_fd, 1024) != 0) {
        rc = HF_E_IO;
    }
    if (rc == HF_OK) {
        rc = rocketmq_reload(r, error);
    }
    if (rc == HF_OK) {
        port.tls = r->files.client;
        port.ctx = &r->config;
        rc = grpc_open(&port, &r->port);
    }
    if (rc != HF_OK) {
        rocketmq_close(r);
        return rc;
    }
    *out = r;
    return HF_OK;
}

void rocketmq_close(struct rocketmq *r)
{
    if (r != NULL) {
        grpc_close(r->port);
        certificates_done(&r->files);
        free(r);
    }
}

void rocketmq_turn(struct rocketmq *r, bool readable)
{
    grpc_turn(r->port, readable);
    rocketmq_send_gathered();
}

struct grpc *rocketmq_port(const struct rocketmq *r)
{
    return r->port;
}
