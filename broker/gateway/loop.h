/* loop.h: the gateway's event loop, its signals and its orderly stop. */
#ifndef HF_BROKER_GATEWAY_LOOP_H
#define HF_BROKER_GATEWAY_LOOP_H

#include "broker/gateway/gateway.h"

/* SIGINT, and SIGTERM without a load balancer, go straight to LOOP_STOPPING. */
enum loop_phase {
    LOOP_SERVING,
    LOOP_DRAINING,    /* serving, but not ready */
    LOOP_HOLDING_OFF, /* the same, without new connections */
    LOOP_STOPPING     /* the ports are closed */
};

struct loop {
    struct gateway *gateway;
    uv_prepare_t turn;
    uv_timer_t wake;
    uv_timer_t renewal;
    uv_signal_t signals[4];
    /* libuv's timers count milliseconds, and a batch is held for less. */
    int hold_fd;
    uv_poll_t hold;
    int64_t hold_until_us; /* what hold_fd is set to; 0: it is not armed */
    enum loop_phase phase;
    int64_t phase_until_ms;
};

/* From now on, signals wait for loop_run. HF_E_IO: no file descriptor is left. */
int loop_init(struct loop *l, struct gateway *g);
/* Serve until SIGTERM or SIGINT, and then until the open requests are answered. */
void loop_run(struct loop *l);
/* Close the loop. All other handles on it must be closing. */
void loop_done(struct loop *l);

#endif
