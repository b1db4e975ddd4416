/* stream.h: the connection of one client, on any port: reading, buffered writing, TLS,
 * back pressure and timeouts.
 *
 *     owned --net_stream_finish--> finishing --all output acknowledged--> closed
 *       `--error or timeout: the owner is told, and finishes it----------^
 *
 * A stream with NET_UNSENT_BYTES of unsent output is full, and is not read. It fails when
 * its client takes no output for net->timeout_ms, or acknowledges nothing for half of that.
 *
 * No function here calls an event of the owner before it returns. */
#ifndef HF_BROKER_GATEWAY_NET_STREAM_H
#define HF_BROKER_GATEWAY_NET_STREAM_H

#include "broker/gateway/net/listener.h"
#include "broker/gateway/net/visitors.h"

#define NET_UNSENT_BYTES (1u << 20)

struct net_stream_events {
    /* Plain text from the client, borrowed for the call. Return false to leave further
     * input for the next turn of the loop.
     *
     * NULL: libmicrohttpd reads, writes and closes the socket. The stream then only counts
     * the connection, and reports `ended` and `failed`. */
    bool (*read)(void *ctx, const uint8_t *data, size_t len);
    /* The time to add output: after input, after net_stream_wake, and when the stream is
     * no longer full. May be NULL, as may `drain`, `stop` and `tick`. */
    void (*flush)(void *ctx);
    /* The client will send nothing more. It may still read. */
    void (*ended)(void *ctx);
    /* The connection is broken. Called once; the owner must finish the stream. */
    void (*failed)(void *ctx);
    /* The gateway will stop soon: ask the client to reconnect, and keep serving it. */
    void (*drain)(void *ctx);
    /* The gateway is stopping: finish the stream when its requests are answered. */
    void (*stop)(void *ctx);
    /* About once a second. */
    void (*tick)(void *ctx, int64_t now_ms);
};

/* Make a stream of an accepted socket. Takes `fd` on success, if `events` has `read`.
 * NULL: out of memory. */
struct net_stream *net_stream_open(struct listener *listener, int fd,
                                   const struct net_stream_events *events, void *ctx);
/* The owner gives the stream up and gets no more events. Output that was added is still
 * delivered. Accepts NULL. */
void net_stream_finish(struct net_stream *s);

/* Break the connection. The owner gets `failed`. */
void net_stream_abort(struct net_stream *s);

/* Add output; it is written at the end of this turn. The stream fails if memory is short. */
void net_stream_add(struct net_stream *s, const void *data, size_t len);
/* Write the output now, as far as the socket takes it. */
void net_stream_write(struct net_stream *s);
/* Ask for a `flush` event at the end of this turn. */
void net_stream_wake(struct net_stream *s);
/* Stop or resume reading, for an owner whose input buffer is full. */
void net_stream_pause(struct net_stream *s, bool paused);
/* Output was written without net_stream_add: check that the client acknowledges it. */
void net_stream_expect_ack(struct net_stream *s);
/* Limit the output that the kernel buffers for this connection. */
void net_stream_limit_buffer(struct net_stream *s, int bytes);

/* Can output be added? Not before the TLS handshake is over, and not while it is full. */
bool net_stream_is_writable(const struct net_stream *s);
size_t net_stream_unsent_bytes(const struct net_stream *s);

struct net_address {
    uint8_t ip[16];
    uint8_t ip_len; /* 4 or 16 */
    uint16_t port;
    char text[VISITOR_ADDRESS + 2]; /* HOST:PORT or [HOST]:PORT */
};
/* The address of this machine at which the client arrived. */
void net_stream_local_address(const struct net_stream *s, struct net_address *out);
/* Address and traffic of the client. Borrowed until net_stream_finish. */
struct visitor_socket *net_stream_client(struct net_stream *s);

/* At the end of each turn: send `flush` and `failed` events, and write. */
void net_flush(struct net *net);

/* Is a stream open, or output not yet acknowledged? HTTP connections count only for their output. */
bool net_is_busy(const struct net *net);

/* For listener.c. */
void net_streams_tick(struct net *net);
void net_streams_drain(struct net *net);
void net_streams_stop(struct net *net);
void net_streams_close(struct net *net);

#endif
