/* poller.h: run one client of the cluster on the libuv loop.
 *
 * libuv's callbacks only note which sockets are ready. The gateway's loop then reads, lets
 * the doors work, writes, and watches again, in this order. */
#ifndef HF_BROKER_GATEWAY_CALL_POLLER_H
#define HF_BROKER_GATEWAY_CALL_POLLER_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct hf_client;

struct poller {
    uv_loop_t *loop;
    struct hf_client *client;
    struct poller_socket *sockets;
    uint64_t written_id; /* the client's next request id when it last wrote */
    int64_t wake_ms;     /* when the client wants to write again */
    bool ready;          /* a socket has an event */
    bool was_read;       /* since the last write */
    bool changed;        /* since the last watch */
    bool half_closed;
};

/* The poller must not move, and must be done before its client is closed. */
void poller_init(struct poller *p, uv_loop_t *loop, struct hf_client *client);
void poller_done(struct poller *p);

/* Complete the calls whose replies have arrived. */
void poller_read(struct poller *p);
/* Write new calls, and act on the client's timeouts. */
void poller_write(struct poller *p, int64_t now_ms);
/* Update the watched sockets. Returns the monotonic time by which poller_write is due. */
int64_t poller_watch(struct poller *p, int64_t now_ms);

/* Send FIN to the nodes and write nothing more. Replies are still read until each node has
 * closed its end; then `sockets` is NULL. */
void poller_half_close(struct poller *p);

#endif
