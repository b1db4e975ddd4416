/* remoting.h: the port for RocketMQ's remoting protocol. README.md describes the design. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_REMOTING_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_REMOTING_H

#include <stdbool.h>
#include <stdint.h>

/* Old Java clients send to the "VIP channel", which is this far below a broker's port. */
#define REMOTING_VIP_DISTANCE 2

struct listener;
struct remoting;
struct rocketmq;

struct remoting_config {
    struct listener *listener;
    struct rocketmq *door; /* shared with the gRPC port */
    const char *advertise; /* HOST:PORT,...; NULL: the address of each connection */
    uint16_t vip_port;     /* a further port of the listener; 0 = none */
    /* As in struct rocketmq_config. */
    void (*answered)(void *ctx, unsigned code, bool waited, bool gone, uint64_t us);
    void *ctx;
};

/* What is wrong with a value of `advertise`; NULL: nothing. */
const char *remoting_advertise_error(const char *list);

/* Borrows what the configuration points to. NULL: out of memory. */
struct remoting *remoting_open(const struct remoting_config *config);

/* The monotonic time by which remoting_turn is due; INT64_MAX: never. Accepts NULL. */
int64_t remoting_wake_ms(const struct remoting *server);

/* The port's row in the table of ports; `ctx` is the struct remoting. */
int64_t remoting_turn(void *ctx);
bool remoting_is_busy(const void *ctx);
void remoting_close(void *ctx);

#endif
