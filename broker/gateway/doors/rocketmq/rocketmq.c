/* rocketmq.c: see rocketmq.h. */
#include "broker/gateway/doors/rocketmq/rocketmq.h"

#include "broker/gateway/doors/rocketmq/checks.h"
#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/dispatch.h"
#include "broker/gateway/doors/rocketmq/door.h"
#include "broker/gateway/doors/rocketmq/operations.h"
#include "broker/gateway/doors/rocketmq/producers.h"
#include "broker/gateway/doors/rocketmq/session.h"
#include "broker/gateway/net/grpc.h"

#include <stdlib.h>

struct rocketmq *rocketmq_open(const struct rocketmq_config *config)
{
    struct rocketmq *r = calloc(1, sizeof *r);

    if (r == NULL) {
        return NULL;
    }
    r->config = *config;
    rocketmq_consumers_start(&r->consumers);
    return r;
}

void rocketmq_free(struct rocketmq *r)
{
    if (r != NULL) {
        rocketmq_consumers_done(&r->consumers);
        where_cache_done(&r->filters);
        free(r);
    }
}

bool rocketmq_listen(struct rocketmq *r, struct listener *listener)
{
    r->grpc = grpc_open(&(struct grpc_config){.listener = listener,
                                              .handle = rocketmq_dispatch,
                                              .lost = rocketmq_session_abandon,
                                              .closed = rocketmq_producers_closed,
                                              .ctx = r});
    return r->grpc != NULL;
}

int64_t rocketmq_turn(void *server)
{
    rocketmq_send_gathered(server);
    rocketmq_checks_turn(server);
    return 0;
}

int64_t rocketmq_wake_ms(const struct rocketmq *r)
{
    return r != NULL ? r->producers.wake_ms : INT64_MAX;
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
}
