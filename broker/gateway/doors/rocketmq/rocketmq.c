/* rocketmq.c: see rocketmq.h. */
#include "broker/gateway/doors/rocketmq/rocketmq.h"

#include "broker/gateway/doors/rocketmq/checks.h"
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/dispatch.h"
#include "broker/gateway/doors/rocketmq/filter.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/doors/rocketmq/session.h"
#include "broker/gateway/net/grpc.h"

#include <stdlib.h>

struct rocketmq {
    struct rocketmq_config config;
    struct grpc *grpc;
};

struct rocketmq *rocketmq_open(const struct rocketmq_config *config)
{
    struct rocketmq *r = calloc(1, sizeof *r);

    rocketmq_consumers_start();
    if (r == NULL) {
        return NULL;
    }
    r->config = *config;
    r->grpc = grpc_open(&(struct grpc_config){.listener = config->listener,
                                              .handle = rocketmq_dispatch,
                                              .lost = rocketmq_session_abandon,
                                              .closed = rocketmq_producers_closed,
                                              .ctx = &r->config});
    if (r->grpc == NULL) {
        free(r);
        return NULL;
    }
    return r;
}

int64_t rocketmq_turn(void *server)
{
    const struct rocketmq *r = server;

    rocketmq_send_gathered();
    rocketmq_checks_turn(&r->config);
    return 0;
}

int64_t rocketmq_wake_ms(void)
{
    return rocketmq_teams_wake_ms();
}

bool rocketmq_is_busy(const void *server)
{
    const struct rocketmq *r = server;

    return grpc_is_busy(r->grpc);
}

void rocketmq_close(void *server)
{
    struct rocketmq *r = server;

    grpc_close(r->grpc);
    rocketmq_filter_forget();
    free(r);
}
