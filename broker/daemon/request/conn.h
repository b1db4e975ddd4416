/* conn.h: one client connection: bytes in, bytes out, back-pressure both ways.
 *
 * Reading stops while LIMIT_REQUESTS_IN_FLIGHT requests wait for their answers, or more
 * than LIMIT_OUT_SOFT_BYTES of answers are not sent; it goes on when that is over. It also
 * stops while the connection waits for its turn at the log (share.h), or for time in the
 * event loop (turn.h). Its requests are handled in the order in which they came.
 *
 * While large read buffers take more than CONN_READERS_BYTES together, a connection gives
 * its own back after each use, and reads little beyond the frame that the share allows it.
 *
 * The connection ends when the peer closes it or it breaks: at once, and whatever waits
 * is cancelled. A peer that half-closes still gets the replies that were ready by then.
 *
 * It ends above LIMIT_OUT_HARD_BYTES of unsent answers, or when the peer has read
 * nothing for CONN_STALL_MS while answers wait.
 *
 * It ends when an administrator asks for it (CONNECTION_CLOSE): what is answered by then is
 * sent.
 *
 * It ends without an accepted hello, and login where one is wanted, CONN_HELLO_MS after
 * it began; and when its user is no longer who logged in, or lost the right to what it
 * waits for.
 *
 * With TLS the handshake counts against that time, and bytes against the bounds of
 * tls.h; certificates that are not accepted end it with an alert, plain text with an
 * answer in plain text. Ciphertext counts as unsent answers do. Handshakes take turns as
 * requests do: when a leader is lost, all of its clients come at once, and the heartbeats of
 * the next one must get through.
 *
 * It ends after bytes that are not the protocol: one answer, flushed, then the end of
 * the stream; what still comes in is thrown away for at most CONN_LINGER_MS, so that
 * the answer is not lost to a reset.
 *
 * A peer that has vanished without a word is noticed within CONN_VANISHED_MS (TCP
 * keepalive and TCP_USER_TIMEOUT).
 *
 * Answers of one turn of the loop go out with one write: conn_set_flush, called before
 * the loop polls. */
#ifndef HF_BROKER_DAEMON_REQUEST_CONN_H
#define HF_BROKER_DAEMON_REQUEST_CONN_H

#include "broker/daemon/request/dispatch.h"
#include "proto/frame.h"
#include "proto/names.h"
#include "proto/tls.h"

#include <sys/queue.h>

#define CONN_HELLO_MS    10000
#define CONN_STALL_MS    30000
/* That time is this many times shorter while unread responses take most of their limit. */
#define CONN_STALL_DIVISOR 10
#define CONN_LINGER_MS   1000
#define CONN_VANISHED_MS 30000
#define CONN_TRIM_MS     5000  /* memory of a quiet connection is given back after */
#define CONN_HELLO_BYTES 4096u /* longest frame before hello and login */
#define CONN_RESERVE     64u   /* places beyond the limit: see conn_places.c */
#define CONN_SPARE_MAX   448u  /* further places for connections that have not logged in */
#define CONN_ADDRESS_SLOTS 1024u
#define CONN_READERS_BYTES (12u << 20)

struct conn;

/* All connections of a server. */
struct conn_set {
    uv_loop_t *loop;
    struct dispatch *dispatch;
    struct turn *turn;
    struct raftlog *log; /* see conn_set_relay */
    struct metrics *metrics;
    struct tls_context *tls; /* of connections to come; set and exchanged by the owner,
                                NULL = plain text */
    bool local_only; /* Set by the owner: no relay may bring a remote client here. */
    struct conn *first;
    struct conn *dirty; /* have answers to send, or may read again */
    struct conn *dirty_last;
    uint32_t dirty_count;
    uint64_t hello_ms; /* CONN_HELLO_MS; tests are less patient */
    uint64_t stall_ms; /* CONN_STALL_MS */
    uint32_t count;
    uint32_t max;
    TAILQ_HEAD(, conn) newcomers; /* oldest first: see conn_places.c */
    uint32_t newcomer_count;
    uint32_t newcomers_from[CONN_ADDRESS_SLOTS]; /* by a hash of their address */
    uint32_t spare; /* Set by the owner: up to CONN_SPARE_MAX, if it has the open files. */
    uint32_t settled;
    uint64_t unsent;     /* bytes of answers that clients have not taken, of all */
    uint64_t unsent_max; /* above it receives and reads are refused; 0 = no bound */
    uint64_t readers;    /* bytes of the large read buffers, of all */
    bool again; /* a flush handled requests: the loop must turn once more without
                   sleeping */
    /* At each of these, a connection waits that found no time or no memory. */
    uv_stream_t *listeners[NAMES_ADDRESSES_MAX];
    uint32_t listener_count;
    struct conn *sweeping; /* the next one that the sweep looks at; NULL = it is over */
    struct turn_waiter accept_turn, share_turn, sweep_turn;
    void (*empty)(void *ctx); /* after conn_set_finish: the last one is gone */
    void *ctx;
};

/* From now on the dispatch's turns are limited, so call conn_set_flush in each. */
void conn_set_init(struct conn_set *set, uv_loop_t *loop, struct dispatch *dispatch,
                   struct metrics *metrics, uint32_t max);

/* Before the first connection: the log through which clients are relayed (conn_relay.c). */
void conn_set_relay(struct conn_set *set, struct raftlog *log);

/* Accept what waits on the listener. Without logins, a connection above set->max is closed
 * at once. */
void conn_accept(struct conn_set *set, uv_stream_t *listener);
/* Call this before the listeners are closed. */
void conn_set_stop_accepting(struct conn_set *set);

/* Begin a turn: go on where work had been stopped, and send what was answered.
 * True: there is more to do, the loop must not sleep. */
bool conn_set_flush(struct conn_set *set);

/* Once a second: close what overstays its times, give back memory. */
void conn_set_sweep(struct conn_set *set);

/* Memory held by buffers. */
size_t conn_set_bytes(const struct conn_set *set);

/* The server stops: flush each connection and close it; `empty` is called when all are
 * gone (at once if there is none). */
void conn_set_finish(struct conn_set *set, void (*empty)(void *ctx), void *ctx);
/* Close all of them now. */
void conn_set_abort(struct conn_set *set);

#endif
