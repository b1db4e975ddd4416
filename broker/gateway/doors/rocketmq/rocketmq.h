/* rocketmq.h: the door for programs of RocketMQ 5: their gRPC calls as calls to the
 * cluster. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_ROCKETMQ_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_ROCKETMQ_H

#include "broker/base/config_error.h"

#include <stdbool.h>
#include <stdint.h>

struct grpc;
struct logins;
struct rocketmq;

struct rocketmq_config {
    const char *listen;     /* HOST:PORT */
    bool plain;             /* plain text is taken beside TLS */
    const char *cert, *key; /* files; NULL: it makes a certificate of its own */
    struct logins *logins;
    struct visitors *visitors;
    const char *key_secret; /* "": signatures are not looked at */
    /* A call was answered, so long after it came, with what HTTP code would say it. */
    void (*answered)(void *ctx, unsigned code, bool waited, bool gone, uint64_t us);
    void *ctx;
};

/* Begin to listen. Texts of the configuration are borrowed. HF_E_INVALID_ARGUMENT, HF_E_IO,
 * HF_E_MEMORY_LOW: error says why. */
int rocketmq_open(const struct rocketmq_config *config, struct rocketmq **out,
                  struct config_error *error);
/* Every call must have been answered. Accepts NULL. */
void rocketmq_close(struct rocketmq *r);
/* Read the certificate again. On an error that in use stays. */
int rocketmq_reload(struct rocketmq *r, struct config_error *error);
/* Instead of grpc_turn. */
void rocketmq_turn(struct rocketmq *r, bool readable);
/* For the other functions of grpc.h. */
struct grpc *rocketmq_port(const struct rocketmq *r);

#endif
