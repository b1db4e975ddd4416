/* conn_inside.h: what the files conn*.c share. */
#ifndef HF_BROKER_DAEMON_REQUEST_CONN_INSIDE_H
#define HF_BROKER_DAEMON_REQUEST_CONN_INSIDE_H

#include "broker/daemon/request/conn.h"
#include "raftlog/tunnel.h"

enum conn_state { CONN_OPEN, CONN_DRAINING, CONN_LINGERING, CONN_CLOSED };

enum conn_kind { CONN_DIRECT, CONN_RELAYING, CONN_RELAYED }; /* see conn_relay.c */

enum conn_place { PLACE_NONE, PLACE_NEWCOMER, PLACE_SETTLED }; /* see conn_places.c */

struct conn_origin {
    char host[INET6_ADDRSTRLEN];
    uint16_t port;
    bool loopback;
};

struct conn {
    uv_tcp_t tcp; /* CONN_RELAYED: without a socket */
    uv_write_t write;
    uv_shutdown_t shutdown;
    struct conn_set *set;
    struct conn *prev;
    struct conn *next;
    struct conn *dirty_prev;
    struct conn *dirty_next;
    TAILQ_ENTRY(conn) as_newcomer;
    enum conn_place place;
    uint32_t address_slot; /* in set->newcomers_from */
    enum conn_state state;
    bool reading;       /* libuv reads */
    bool paused;        /* back-pressure: frames may wait in the reader */
    bool dirty;         /* in the set's list */
    bool writing;       /* libuv writes `sending` */
    bool broken;        /* a write failed: the next flush closes */
    bool told_end;      /* TLS has ended our side */
    bool read_refused;  /* its socket is readable, but the turn had no time left */
    bool read_prepaid;  /* its next read is not refused: see conn_on_read */
    bool expects_pings; /* see conn_ping.c */
    struct turn_waiter turn;
    struct tls *tls; /* NULL: plain text */
    struct frame_reader reader;
    struct op_buffer out;
    struct op_buffer sending;
    /* How many bytes of `sending` the kernel has taken. */
    uint64_t sent_bytes;
    /* When the connection entered its current state. */
    uint64_t since_ms;
    /* When bytes last arrived. */
    uint64_t read_ms;
    /* When output last made progress, or when it began to wait. */
    uint64_t moved_ms;
    /* The socket's backlog at the last sweep of the connections. */
    size_t backlog;
    /* This connection's part of set->unsent. */
    size_t counted;
    /* This connection's part of set->readers. */
    size_t reader_counted;
    enum conn_kind kind;
    struct conn_origin origin;
    struct tunnel *tunnel;
    bool tunnel_full;   /* CONN_RELAYING: bytes wait in the reader */
    bool screens;       /* CONN_RELAYING: see screen_login */
    size_t unscreened;  /* CONN_RELAYING: bytes of the hello still to forward */
    bool checks_leader; /* CONN_RELAYING: see check_leader */
    struct op_buffer
        first_reply;  /* CONN_RELAYING: held back by check_leader and check_login */
    bool input_ended; /* the client has closed its side, behind requests that wait */
    char tls_version[16], tls_cipher[48]; /* CONN_RELAYED */
    struct op_buffer
        chain;       /* CONN_RELAYED: the client's certificates, until verified */
    bool unverified; /* CONN_RELAYED: that is still to be done */
    struct dispatch_session session;
};

/* ---- conn.c ---- */

/* NULL: out of memory. */
struct conn *conn_new(struct conn_set *set);
struct conn_origin conn_origin_of(const struct sockaddr_storage *address);
/* Apply the connection limits to c->origin. False: it was closed. */
bool conn_admit(struct conn *c);
void conn_count_read(struct conn *c, size_t bytes);
void conn_process(struct conn *c);
void conn_throttle(struct conn *c);
void conn_drain(struct conn *c);
/* The client has closed its side, and all its requests are taken. */
void conn_end_input(struct conn *c);
void conn_refuse_stream(struct conn *c, const char *why);
void conn_close(struct conn *c, const char *why);

/* ---- conn_places.c ---- */

/* Returns false if there is no place. It may close another connection to make one. */
bool conn_place_enter(struct conn *c);
/* Whether the limit on connections has room to keep the connection `ctx`, whose client has this rank. */
bool conn_place_is_free(void *ctx, enum dispatch_rank rank);
void conn_place_settle(struct conn *c);
void conn_place_leave(struct conn *c);

/* ---- conn_relay.c ---- */

/* `hello` is the message that was last taken from the reader. */
bool conn_relay_begin(void *ctx, struct slice hello);
void conn_relay_forward(struct conn *c);
/* CONN_RELAYED: check the client's certificates, now or in its turn. */
void conn_relay_verify(struct conn *c);
/* CONN_RELAYED: all requests so far are taken. */
void conn_relay_read_more(struct conn *c);

/* ---- conn_write.c ---- */

size_t conn_unsent(const struct conn *c);
/* Whether unread responses take most of their limit. The clients that do not read then give way, so
 * that the others can use the rest. */
bool conn_set_is_tight(const struct conn_set *set);
void conn_recount(struct conn *c);
void conn_mark(struct conn *c);
void conn_unmark(struct conn *c);
void conn_on_reply(void *ctx, const struct op_reply *reply);
void conn_send(struct conn *c);
bool conn_is_full(void *ctx);

/* ---- conn_ping.c ---- */

static inline struct conn *conn_of_account(struct share_account *account)
{
    return (struct conn *)(void *)((char *)account -
                                   offsetof(struct conn, session.account));
}

void conn_ping_on_late(struct share_account *account);
/* Whether a connection that waits for the log is read nevertheless. */
bool conn_ping_reads_ahead(const struct conn *c);
/* Make the first ping that has arrived the next frame. Returns false if there is none. */
bool conn_ping_move_first(struct conn *c);

#endif
