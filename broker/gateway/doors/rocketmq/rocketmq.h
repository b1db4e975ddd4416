/* rocketmq.h: the door for RocketMQ clients, and its gRPC port. Its other port is in remoting/. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_ROCKETMQ_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_ROCKETMQ_H

#include <stdbool.h>
#include <stdint.h>

struct grpc_call;
struct listener;
struct logins;
struct rocketmq;
struct visitors;

#define DELAY_LEVELS_MAX 64u

struct delay_levels {
    uint32_t count; /* at least 1 */
    int64_t ms[DELAY_LEVELS_MAX];
};

struct rocketmq_config {
    const char *listen; /* HOST:PORT of the gRPC port */
    struct logins *logins;
    struct visitors *visitors;
    const char *key_secret; /* "": signatures are not checked */
    bool reject_unknown_groups;
    bool auto_create_topics;
    struct delay_levels delay_levels;
    /* For the metrics: a call ended after `us`, with the equivalent of this HTTP code. */
    void (*answered)(void *ctx, unsigned code, bool waited, bool gone, uint64_t us);
    /* Takes the health checks of load balancers. */
    void (*check_health)(void *ctx, struct grpc_call *call);
    void *ctx;
};

/* Borrows what the configuration points to. NULL: out of memory. */
struct rocketmq *rocketmq_open(const struct rocketmq_config *config);
/* After both ports are closed. Accepts NULL. */
void rocketmq_free(struct rocketmq *r);
/* Serve gRPC. False: out of memory. */
bool rocketmq_listen(struct rocketmq *r, struct listener *listener);

/* The monotonic time by which rocketmq_turn is due; INT64_MAX: never. Accepts NULL. */
int64_t rocketmq_wake_ms(const struct rocketmq *r);

/* The gRPC port's row in the table of ports; `server` is the struct rocketmq. */
int64_t rocketmq_turn(void *server);
bool rocketmq_is_busy(const void *server);
void rocketmq_close(void *server);

#endif
