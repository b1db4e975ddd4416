/* conn.c: see conn.h.
 *
 *     OPEN --bad bytes, server stops--> DRAINING --all sent--> LINGERING
 *       |                                  |                       |
 *       `--peer closes, breaks, stalls, overflows, time is over----'--> CLOSED
 *
 * CLOSED means uv_close was called; the memory goes in its callback. */
#include "broker/daemon/request/conn_inside.h"
#include "broker/base/log.h"
#include "proto/check.h"
#include "proto/client/link.h"
#include "proto/names.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

/* Ciphertext of one read. */
#define CONN_CIPHER_BYTES (64u << 10)

/* What a read of a socket is assumed to cost, and one that may need a signature. The bytes of a
 * large frame cost extra. */
#define CONN_BYTES_PER_NS 2u
#define CONN_READ_NS      25000u
#define CONN_HANDSHAKE_NS 250000u

#define CONN_KEEPIDLE_S  10
#define CONN_KEEPINTVL_S 5
#define CONN_KEEPCNT     4

static void conn_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf);
static void conn_on_room(uv_handle_t *handle, size_t suggested, uv_buf_t *buf);
static void conn_set_accept(struct turn_waiter *w);
static void conn_set_serve(struct turn_waiter *w);
static void conn_set_sweep_on(struct turn_waiter *w);

void conn_set_init(struct conn_set *set, uv_loop_t *loop, struct dispatch *dispatch,
                   struct metrics *metrics, uint32_t max)
{
    memset(set, 0, sizeof *set);
    set->loop = loop;
    set->dispatch = dispatch;
    set->metrics = metrics;
    set->max = max;
    TAILQ_INIT(&set->newcomers);
    set->hello_ms = CONN_HELLO_MS;
    set->stall_ms = CONN_STALL_MS;
    set->turn = dispatch_turn(dispatch);
    set->turn->lane_ns = TURN_LANE_NS;
    set->accept_turn.go_on = conn_set_accept;
    set->share_turn.go_on = conn_set_serve;
    set->sweep_turn.go_on = conn_set_sweep_on;
    dispatch_share(dispatch)->on_late = conn_ping_on_late;
}

static void conn_on_closed(uv_handle_t *handle)
{
    struct conn *c = handle->data;
    struct conn_set *set = c->set;

    tls_close(c->tls);
    frame_reader_done(&c->reader);
    op_buffer_done(&c->out);
    op_buffer_done(&c->sending);
    op_buffer_done(&c->chain);
    op_buffer_done(&c->first_reply);
    free(c);
    set->count--;
    if (set->count == 0 && set->empty != NULL) {
        set->empty(set->ctx);
    }
}

/* Now, without sending anything more. Without effect the second time. */
void conn_close(struct conn *c, const char *why)
{
    struct conn_set *set = c->set;

    if (c->state == CONN_CLOSED) {
        return;
    }
    if (why != NULL) {
        log_line(LOG_INFO, "conn", "closed: %s actor=%.*s", why,
                 (int)c->session.actor_len, c->session.actor);
    }
    c->state = CONN_CLOSED;
    conn_place_leave(c);
    tunnel_close(c->tunnel);
    c->tunnel = NULL;
    conn_unmark(c);
    turn_cancel(set->turn, &c->turn);
    if (set->sweeping == c) {
        set->sweeping = c->next;
    }
    if (c->prev != NULL) {
        c->prev->next = c->next;
    } else {
        set->first = c->next;
    }
    if (c->next != NULL) {
        c->next->prev = c->prev;
    }
    set->unsent -= c->counted;
    c->counted = 0;
    set->readers -= c->reader_counted;
    c->reader_counted = 0;
    dispatch_session_close(set->dispatch, &c->session);
    uv_close((uv_handle_t *)&c->tcp, conn_on_closed);
}

static void conn_on_shutdown(uv_shutdown_t *shutdown, int status)
{
    struct conn *c = shutdown->data;

    if (status < 0 && c->state != CONN_CLOSED) {
        conn_close(c, NULL);
    }
}

/* A draining connection that has answered and sent all: end the stream, and listen for
 * the peer's end. Receives that still wait are not waited for. */
static void conn_finish_state(struct conn *c)
{
    if (c->state != CONN_DRAINING || c->writing || c->out.len > 0 ||
        c->session.in_flight > c->session.waiting) {
        return;
    }
    if (c->kind == CONN_RELAYED) {
        conn_close(c, NULL); /* the follower lingers */
        return;
    }
    if (c->tls != NULL && !c->told_end) {
        c->told_end = true;
        tls_end(c->tls);
        conn_send(c);
        if (c->writing || c->broken) {
            return; /* comes back when that is sent, or is closed */
        }
    }
    dispatch_session_close(c->set->dispatch, &c->session);
    c->state = CONN_LINGERING;
    c->since_ms = uv_now(c->set->loop);
    c->shutdown.data = c;
    if (uv_shutdown(&c->shutdown, (uv_stream_t *)&c->tcp, conn_on_shutdown) != 0) {
        conn_close(c, NULL);
        return;
    }
    if (!c->reading &&
        uv_read_start((uv_stream_t *)&c->tcp, conn_on_room, conn_on_read) != 0) {
        conn_close(c, NULL);
        return;
    }
    c->reading = true;
}

/* ---- in ---- */

static bool conn_throttled(const struct conn *c)
{
    return c->session.in_flight >= LIMIT_REQUESTS_IN_FLIGHT || c->session.in_doubt > 0 ||
           (share_waits(&c->session.account) && !conn_ping_reads_ahead(c)) ||
           turn_waits(&c->turn) ||
           conn_unsent(c) > LIMIT_OUT_SOFT_BYTES || c->tunnel_full ||
           (c->checks_leader && c->unscreened == 0);
}

/* Count its read buffer if it is large; shrink it first if memory is short. */
static void conn_recount_reader(struct conn *c)
{
    size_t bytes = frame_reader_bytes(&c->reader);

    if (c->state == CONN_CLOSED) {
        return;
    }
    if (c->set->readers > CONN_READERS_BYTES && bytes > 2 * SHARE_SMALL_BYTES &&
        c->session.account.reserved == 0) {
        frame_reader_shrink(&c->reader);
        bytes = frame_reader_bytes(&c->reader);
    }
    c->set->readers -= c->reader_counted;
    c->reader_counted = bytes > 2 * SHARE_SMALL_BYTES ? bytes : 0;
    c->set->readers += c->reader_counted;
}

/* How much of `room` the next read may fill. */
static unsigned conn_read_bytes(const struct conn *c, size_t room)
{
    struct slice arrived;
    size_t most = SHARE_SMALL_BYTES;

    if (c->set->readers <= CONN_READERS_BYTES) {
        return (unsigned)room;
    }
    if (c->session.account.reserved > 0) {
        most = frame_reader_peek(&c->reader, &arrived);
        most = most - arrived.len + FRAME_READ_MIN;
    }
    return (unsigned)(room < most ? room : most);
}

/* No more requests; what is answered is still sent. */
void conn_drain(struct conn *c)
{
    if (c->kind == CONN_RELAYING) {
        tunnel_close(c->tunnel);
        c->tunnel = NULL;
    }
    c->state = CONN_DRAINING;
    c->since_ms = uv_now(c->set->loop);
    conn_mark(c);
}

/* The replies may carry leased messages, and a half-closed peer still reads. */
void conn_end_input(struct conn *c)
{
    if (c->kind == CONN_RELAYING) {
        tunnel_shutdown(c->tunnel); /* the leader closes it after its last reply */
        return;
    }
    dispatch_session_close(c->set->dispatch, &c->session);
    conn_drain(c);
}

void conn_refuse_stream(struct conn *c, const char *why)
{
    c->set->metrics->connections_bad++;
    log_line(LOG_INFO, "conn", "closing: %s actor=%.*s", why, (int)c->session.actor_len,
             c->session.actor);
    conn_drain(c);
}

static void conn_on_end(void *ctx)
{
    struct conn *c = ctx;

    log_line(LOG_INFO, "conn", "closing: requested by an administrator from=%s "
                               "actor=%.*s",
             c->session.peer, (int)c->session.actor_len, c->session.actor);
    conn_drain(c);
}

/* While a request waits for the log, only a ping can be handled. */
static bool conn_may_take_frame(struct conn *c)
{
    return c->state == CONN_OPEN && c->kind != CONN_RELAYING && !conn_throttled(c) &&
           (!share_waits(&c->session.account) || conn_ping_move_first(c));
}

/* Handle the whole frames that are there, as far as back-pressure and the turn let. */
static void conn_take_frames(struct conn *c)
{
    struct turn *turn = c->set->turn;

    while (conn_may_take_frame(c)) {
        struct slice message;
        uint32_t len = frame_reader_peek(&c->reader, &message);
        const bool whole = len > 0 && message.len == len;
        const enum op_code op = whole ? op_of_request(message) : 0;
        const enum turn_lane lane = dispatch_lane(op);
        int rc;

        if ((whole && !turn_take(turn, lane, &c->turn)) ||
            (len > 0 && !dispatch_admits(c->set->dispatch, &c->session, len, message))) {
            return;
        }
        rc = frame_reader_next(&c->reader, &message);
        if (rc != HF_OK) {
            dispatch_refuse_bytes(c->set->dispatch, &c->session,
                                  "the frame length is 0 or above the limit (4 KiB "
                                  "until the hello and any required login, then 6 "
                                  "MiB)");
            conn_refuse_stream(c, "invalid frame length");
            return;
        }
        if (message.data == NULL) {
            return;
        }
        (void)turn_switch(turn, lane); /* conn_process switches back */
        rc = dispatch_request(c->set->dispatch, &c->session, message, turn->now_ns);
        turn_count(turn, c->expects_pings ? TURN_COSTLY : dispatch_step_bytes(op, len));
        if (rc == HF_E_VERSION_UNSUPPORTED) {
            conn_refuse_stream(c, "no protocol version in common");
            return;
        }
        if (rc == HF_E_AUTH_FAILED) {
            log_line(LOG_INFO, "conn", "closing: not logged in from=%s", c->session.peer);
            conn_drain(c);
            return;
        }
        if (rc != HF_OK) {
            conn_refuse_stream(c, "the data is not the Holdfast protocol");
            return;
        }
        if (dispatch_session_is_in(c->set->dispatch, &c->session)) {
            c->reader.limit_bytes = LIMIT_FRAME_BYTES;
            conn_place_settle(c);
        }
    }
}

void conn_process(struct conn *c)
{
    const enum turn_lane previous = c->set->turn->current;

    dispatch_begin_round(c->set->dispatch);
    conn_take_frames(c);
    dispatch_end_round(c->set->dispatch);
    (void)turn_switch(c->set->turn, previous);
    if (c->state == CONN_OPEN && c->kind == CONN_RELAYING) {
        conn_relay_forward(c);
    }
    conn_recount_reader(c);
}

static void conn_pause(struct conn *c)
{
    uv_read_stop((uv_stream_t *)&c->tcp);
    c->reading = false;
    c->read_prepaid = false;
    c->paused = true;
}

/* Stop reading while throttled. */
void conn_throttle(struct conn *c)
{
    if (c->state == CONN_OPEN && c->reading && conn_throttled(c)) {
        conn_pause(c);
        c->set->metrics->reads_paused++;
    }
}

static bool conn_shakes_hands(const struct conn *c)
{
    return c->tls != NULL && !tls_established(c->tls);
}

static void conn_resume(struct conn *c)
{
    if (c->state != CONN_OPEN || !c->paused || conn_throttled(c)) {
        return;
    }
    c->paused = false;
    c->set->again = true;
    conn_process(c); /* frames that had been read already */
    if (c->state != CONN_OPEN) {
        return;
    }
    if (conn_throttled(c)) {
        c->paused = true;
        return;
    }
    if (c->kind == CONN_RELAYED) {
        conn_relay_read_more(c);
    } else if (c->input_ended) {
        conn_end_input(c);
        return;
    } else if (!c->reading &&
               uv_read_start((uv_stream_t *)&c->tcp, conn_on_room, conn_on_read) != 0) {
        conn_close(c, "read failed");
        return;
    }
    c->reading = true;
}

/* libuv reads a socket only when it polls, so that read is paid for now. */
static void conn_on_turn(struct turn_waiter *w)
{
    struct conn *c = TURN_OWNER(w, struct conn, turn);

    if (c->read_refused) {
        c->read_refused = false;
        c->read_prepaid = true;
        turn_prepay(c->set->turn, conn_shakes_hands(c) ? CONN_HANDSHAKE_NS : CONN_READ_NS + c->session.account.reserved / CONN_BYTES_PER_NS);
    }
    if (c->unverified && c->state == CONN_OPEN) {
        conn_relay_verify(c);
    }
    conn_resume(c);
}

/* The client has closed its side. If only reading ahead has shown that, its requests still count. */
static bool conn_defers_end(struct conn *c)
{
    c->input_ended = c->state == CONN_OPEN && c->expects_pings;
    if (c->input_ended) {
        conn_pause(c);
    }
    return c->input_ended;
}

/* TLS is over, or never came about. */
static void conn_on_tls_failed(struct conn *c, int status)
{
    if (status == HF_E_CLOSED) {
        conn_close(c, NULL);
        return;
    }
    c->set->metrics->tls_failed++;
    log_line(LOG_INFO, "conn", "closing: %s from=%s", tls_why(c->tls), c->session.peer);
    if (tls_is_plain(c->tls)) {
        /* Whoever speaks the protocol in plain text shall learn what is missing. */
        tls_close(c->tls);
        c->tls = NULL;
        dispatch_refuse_bytes(c->set->dispatch, &c->session,
                              "plain text on a TLS port: connect with TLS (in the "
                              "CLI, --tls-ca FILE)");
    }
    conn_drain(c);
}

static void conn_on_cipher(struct conn *c, const uint8_t *data, size_t len)
{
    int rc;

    tls_feed(c->tls, data, len);
    rc = tls_read_frames(c->tls, &c->reader);
    if (rc == HF_E_MEMORY_LOW) {
        conn_close(c, "out of memory");
        return;
    }
    c->session.private = c->session.private || tls_established(c->tls);
    if (c->session.tls_version == NULL && tls_established(c->tls)) {
        tls_agreed(c->tls, &c->session.tls_version, &c->session.tls_cipher);
    }
    if (tls_out(c->tls)->len > 0) {
        conn_mark(c);
    }
    conn_process(c);
    conn_throttle(c);
    if (rc != HF_OK && c->state == CONN_OPEN && !(rc == HF_E_CLOSED && conn_defers_end(c))) {
        conn_on_tls_failed(c, rc);
    }
}

static enum turn_lane conn_read_lane(const struct conn *c)
{
    return conn_shakes_hands(c) ? TURN_CONNECTIONS : TURN_REQUESTS;
}

/* A prepaid read may go beyond the lane's time, unless the estimates were far too low. */
static bool conn_may_read(const struct conn *c)
{
    const struct turn *turn = c->set->turn;

    return turn->lanes[conn_read_lane(c)].used_ns <
           turn->lane_ns + (c->read_prepaid ? 2 * TURN_LANE_NS : 0);
}

/* libuv calls conn_on_read next, which stops the clock. */
static void conn_on_room(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    static _Thread_local char cipher[CONN_CIPHER_BYTES];
    static _Thread_local char waste[4096];
    struct conn *c = handle->data;
    uint8_t *room;
    size_t capacity;

    (void)suggested;
    if (c->state != CONN_OPEN) {
        *buf = uv_buf_init(waste, sizeof waste);
        return;
    }
    if (!conn_may_read(c)) {
        c->read_refused = true;
        *buf = uv_buf_init(NULL, 0); /* libuv reads nothing and says UV_ENOBUFS */
        return;
    }
    (void)turn_switch(c->set->turn, conn_read_lane(c));
    if (c->tls != NULL) {
        *buf = uv_buf_init(cipher, conn_read_bytes(c, sizeof cipher));
        return;
    }
    if (frame_reader_reserve(&c->reader, &room, &capacity) != HF_OK) {
        *buf = uv_buf_init(NULL, 0); /* libuv reports UV_ENOBUFS */
        return;
    }
    *buf = uv_buf_init((char *)room, conn_read_bytes(c, capacity));
}

void conn_count_read(struct conn *c, size_t bytes)
{
    c->set->metrics->bytes_received += bytes;
    c->session.bytes_in += bytes;
    c->read_ms = uv_now(c->set->loop);
}

static void conn_take_bytes(struct conn *c, ssize_t n, const uv_buf_t *buf)
{
    if (n == 0 || c->state == CONN_CLOSED || (n == UV_EOF && conn_defers_end(c))) {
        return;
    }
    if (n == UV_ENOBUFS && c->read_refused) {
        (void)turn_take(c->set->turn, conn_read_lane(c), &c->turn); /* it has no time */
        conn_pause(c);
        return;
    }
    if (n == UV_EOF && c->state == CONN_OPEN &&
        (conn_unsent(c) > 0 || c->kind == CONN_RELAYING)) {
        c->reading = false; /* libuv has stopped */
        conn_end_input(c);
        return;
    }
    if (n < 0) {
        conn_close(c, n == UV_ENOBUFS ? "out of memory" : NULL);
        return;
    }
    conn_count_read(c, (size_t)n);
    if (c->state != CONN_OPEN) {
        return; /* thrown away */
    }
    if (c->tls != NULL) {
        conn_on_cipher(c, (const uint8_t *)buf->base, (size_t)n);
        return;
    }
    frame_reader_commit(&c->reader, (size_t)n);
    conn_process(c);
    conn_throttle(c);
}

/* One step reads a large frame as far as it has arrived, and a request that had to wait for its
 * read is handled next. Otherwise thousands of connections would each hold a frame in memory. */
static void conn_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct conn *c = stream->data;
    const bool prepaid = c->read_prepaid;

    conn_take_bytes(c, n, buf);
    c->read_prepaid = n > 0 && (size_t)n == buf->len && c->reading &&
                      (c->session.account.reserved > 0 || c->kind == CONN_RELAYING);
    if (prepaid && c->turn.lane == conn_read_lane(c)) {
        turn_put_first(c->set->turn, &c->turn);
    }
    (void)turn_switch(c->set->turn, TURN_NO_LANE);
}

/* ---- accept ---- */

static void conn_set_options(struct conn *c)
{
    int fd;
    int user_timeout_ms = CONN_VANISHED_MS;
    int interval_s = CONN_KEEPINTVL_S;
    int count = CONN_KEEPCNT;

    /* These only make a vanished peer known sooner; a socket without them works. */
    (void)uv_tcp_nodelay(&c->tcp, 1);
    (void)uv_tcp_keepalive(&c->tcp, 1, CONN_KEEPIDLE_S);
    if (uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s,
                         sizeof interval_s);
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof count);
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &user_timeout_ms,
                         sizeof user_timeout_ms);
    }
}

_Static_assert((CONN_KEEPIDLE_S + CONN_KEEPINTVL_S * CONN_KEEPCNT) * 1000 <=
                   CONN_VANISHED_MS,
               "keepalive ends within the documented time");

struct conn_origin conn_origin_of(const struct sockaddr_storage *address)
{
    struct conn_origin o = {.loopback = link_is_loopback((const struct sockaddr *)address)};

    if (address->ss_family == AF_INET) {
        const struct sockaddr_in *in = (const void *)address;

        (void)uv_ip4_name(in, o.host, sizeof o.host);
        o.port = ntohs(in->sin_port);
    } else if (address->ss_family == AF_INET6) {
        const struct sockaddr_in6 *in = (const void *)address;

        (void)uv_ip6_name(in, o.host, sizeof o.host);
        o.port = ntohs(in->sin6_port);
    }
    return o;
}

bool conn_admit(struct conn *c)
{
    struct conn_set *set = c->set;
    const char *host = c->origin.host;

    if (set->empty != NULL || !conn_place_enter(c)) {
        set->metrics->connections_refused++;
        conn_close(c, "max-connections reached");
        return false;
    }
    set->metrics->connections_accepted++;
    (void)snprintf(c->session.peer, sizeof c->session.peer,
                   strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, c->origin.port);
    if (!dispatch_session_from(set->dispatch, &c->session, host)) {
        set->metrics->connections_refused++;
        conn_close(c, "max-connections-per-address reached");
        return false;
    }
    return true;
}

static void conn_link(struct conn *c)
{
    struct conn_set *set = c->set;

    c->next = set->first;
    if (set->first != NULL) {
        set->first->prev = c;
    }
    set->first = c;
}

struct conn *conn_new(struct conn_set *set)
{
    struct conn *c = calloc(1, sizeof *c);

    if (c == NULL) {
        return NULL;
    }
    c->set = set;
    c->tcp.data = c;
    c->turn.go_on = conn_on_turn;
    c->since_ms = uv_now(set->loop);
    c->read_ms = c->since_ms;
    frame_reader_init(&c->reader, CONN_HELLO_BYTES);
    dispatch_session_open(&c->session, conn_on_reply, conn_is_full, c);
    c->session.end = conn_on_end;
    c->session.has_place = conn_place_is_free;
    CHECK(uv_tcp_init(set->loop, &c->tcp) == 0);
    set->count++;
    conn_link(c);
    return c;
}

static void conn_begin(struct conn *c, uv_stream_t *listener)
{
    struct conn_set *set = c->set;
    struct sockaddr_storage address = {0};
    int len = sizeof address;

    if (uv_accept(listener, (uv_stream_t *)&c->tcp) != 0) {
        conn_close(c, "accept failed");
        return;
    }
    /* If this fails, the peer is gone already, and the first read tells. */
    (void)uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&address, &len);
    socket_address_unmap(&address);
    c->origin = conn_origin_of(&address);
    c->session.private = c->origin.loopback;
    c->session.relay = conn_relay_begin;
    if (!conn_admit(c)) {
        return;
    }
    conn_set_options(c);
    if (set->tls != NULL && (c->tls = tls_open(set->tls, TLS_ACCEPT, NULL)) == NULL) {
        conn_close(c, "out of memory");
        return;
    }
    if (uv_read_start((uv_stream_t *)&c->tcp, conn_on_room, conn_on_read) != 0) {
        conn_close(c, "read failed");
        return;
    }
    c->reading = true;
}

/* libuv offers nothing more from a listener until its connection is accepted. */
static void conn_set_accept(struct turn_waiter *w)
{
    struct conn_set *set = TURN_OWNER(w, struct conn_set, accept_turn);
    enum turn_lane previous;

    if (set->listener_count == 0 || !turn_take(set->turn, TURN_CONNECTIONS, w)) {
        return;
    }
    previous = turn_switch(set->turn, TURN_CONNECTIONS);
    while (set->listener_count > 0) {
        struct conn *c = conn_new(set);

        if (c == NULL) { /* the next sweep tries again */
            log_line(LOG_WARN, "conn", "cannot accept a connection yet: out of memory");
            break;
        }
        conn_begin(c, set->listeners[--set->listener_count]);
    }
    (void)turn_switch(set->turn, previous);
}

void conn_accept(struct conn_set *set, uv_stream_t *listener)
{
    CHECK(set->listener_count < NAMES_ADDRESSES_MAX);
    set->listeners[set->listener_count++] = listener;
    conn_set_accept(&set->accept_turn);
}

void conn_set_stop_accepting(struct conn_set *set)
{
    set->listener_count = 0;
}

/* ---- all of them ---- */

static void conn_flush(struct conn *c)
{
    if (c->out.failed) {
        conn_close(c, "out of memory for a response");
        return;
    }
    conn_send(c);
    conn_recount(c);
    if (c->broken) {
        conn_close(c, NULL); /* the peer is gone */
        return;
    }
    if (conn_unsent(c) > LIMIT_OUT_HARD_BYTES) {
        c->set->metrics->connections_slow++;
        conn_close(c, "too many unread responses");
        return;
    }
    if (c->kind == CONN_RELAYING && c->tunnel != NULL && conn_unsent(c) == 0) {
        tunnel_consumed(c->tunnel, 0);
    }
    conn_finish_state(c);
    conn_resume(c);
    conn_throttle(c);
}

/* Let the connections go on whose turn at the log has come. They use the share's place in the
 * line of the loop: if each needed its own, it might never have both turns at once. */
static void conn_set_serve(struct turn_waiter *w)
{
    struct conn_set *set = TURN_OWNER(w, struct conn_set, share_turn);
    struct share_account *account;

    while (turn_take(set->turn, TURN_REQUESTS, w) &&
           (account = share_next(dispatch_share(set->dispatch))) != NULL) {
        struct conn *c = conn_of_account(account);

        if (c->expects_pings && c->state == CONN_OPEN) {
            conn_pause(c); /* It goes on like every connection that has waited. */
        }
        c->expects_pings = false;
        conn_resume(c);
        turn_count(set->turn, 0);
    }
}

/* Returns how many keep their answers back. Those that find no time come first in the next
 * turn. */
static uint32_t conn_set_write(struct conn_set *set)
{
    const enum turn_lane previous = turn_switch(set->turn, TURN_RESPONSES);
    uint32_t count = set->dirty_count; /* what is marked meanwhile has its turn after
                                          the next poll */
    uint32_t paused = 0;

    while (set->dirty != NULL && count-- > 0) {
        struct conn *c = set->dirty;
        const size_t bytes = c->counted;

        if (!turn_has_time(set->turn, TURN_RESPONSES)) {
            set->turn->postponed++;
            break;
        }
        conn_unmark(c);
        if (dispatch_session_pauses(set->dispatch, &c->session)) {
            conn_mark(c);
            paused++;
        } else {
            conn_flush(c);
            turn_count(set->turn, bytes);
        }
    }
    (void)turn_switch(set->turn, previous);
    return paused;
}

bool conn_set_flush(struct conn_set *set)
{
    uint32_t paused = 0;
    bool more;

    set->again = set->turn->waiting > 0; /* they may propose commands */
    more = dispatch_go_on(set->dispatch);
    if (set->dirty != NULL) {
        paused = conn_set_write(set);
    }
    if (dispatch_share(set->dispatch)->waiting > 0) {
        const enum turn_lane previous = turn_switch(set->turn, TURN_REQUESTS);

        conn_set_serve(&set->share_turn);
        (void)turn_switch(set->turn, previous);
    } else {
        (void)share_next(dispatch_share(set->dispatch)); /* it ends the last one's turn */
    }
    return more || set->again || set->turn->waiting > 0 || set->dirty_count > paused;
}

/* The kernel's part counts too. libuv's queue moves only when much of the socket's buffer is free,
 * so a slow reader would look stalled. */
static size_t conn_backlog(const struct conn *c)
{
    int in_kernel = 0;
    uv_os_fd_t fd;

    if (uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0) {
        (void)ioctl(fd, TIOCOUTQ, &in_kernel);
    }
    return uv_stream_get_write_queue_size((const uv_stream_t *)&c->tcp) + (size_t)in_kernel;
}

static void conn_sweep(struct conn *c, uint64_t now_ms)
{
    if (c->state == CONN_OPEN && now_ms - c->since_ms > c->set->hello_ms &&
        c->kind != CONN_RELAYING && !dispatch_session_is_in(c->set->dispatch, &c->session)) {
        c->set->metrics->connections_idle++;
        conn_close(c, c->session.greeted ? "timed out waiting for a login" : "timed out waiting for a hello");
        return;
    }
    if (c->state == CONN_OPEN &&
        !dispatch_session_may_stay(c->set->dispatch, &c->session)) {
        log_line(LOG_INFO, "conn", "closing: permissions revoked user=%s from=%s",
                 c->session.auth.user, c->session.peer);
        conn_drain(c);
        return;
    }
    if (c->state == CONN_DRAINING && now_ms - c->since_ms > CONN_HELLO_MS) {
        conn_close(c, "timed out sending the last responses");
        return;
    }
    if (c->state == CONN_LINGERING && now_ms - c->since_ms >= CONN_LINGER_MS) {
        conn_close(c, NULL);
        return;
    }
    if (c->writing) {
        size_t backlog = conn_backlog(c);

        if (backlog != c->backlog) {
            c->backlog = backlog;
            c->moved_ms = now_ms;
        } else if (now_ms - c->moved_ms >
                   c->set->stall_ms / (conn_set_is_tight(c->set) ? CONN_STALL_DIVISOR : 1)) {
            c->set->metrics->connections_slow++;
            conn_close(c, "the client is not reading its responses");
            return;
        }
    }
    if (now_ms - c->read_ms > CONN_TRIM_MS) {
        frame_reader_trim(&c->reader);
        conn_recount_reader(c);
        if (c->out.len == 0) {
            op_buffer_done(&c->out);
        }
        if (c->tls != NULL && tls_out(c->tls)->len == 0) {
            op_buffer_done(tls_out(c->tls));
        }
        if (!c->writing) {
            op_buffer_done(&c->sending);
        }
    }
}

/* After a change of users, the sweep checks the permissions of every waiting receive. */
static void conn_set_sweep_on(struct turn_waiter *w)
{
    struct conn_set *set = TURN_OWNER(w, struct conn_set, sweep_turn);
    const enum turn_lane previous = turn_switch(set->turn, TURN_CONNECTIONS);

    while (set->sweeping != NULL && turn_take(set->turn, TURN_CONNECTIONS, w)) {
        struct conn *c = set->sweeping;

        set->sweeping = c->next;
        conn_sweep(c, uv_now(set->loop));
        turn_count(set->turn, c->session.waiting > 1 ? TURN_COSTLY : 0);
    }
    (void)turn_switch(set->turn, previous);
}

void conn_set_sweep(struct conn_set *set)
{
    conn_set_accept(&set->accept_turn);
    if (set->sweeping == NULL) {
        set->sweeping = set->first;
        conn_set_sweep_on(&set->sweep_turn);
    }
}

size_t conn_set_bytes(const struct conn_set *set)
{
    size_t bytes = 0;

    for (const struct conn *c = set->first; c != NULL; c = c->next) {
        bytes += frame_reader_bytes(&c->reader) + c->out.capacity +
                 c->sending.capacity + (c->tls != NULL ? tls_bytes(c->tls) : 0);
    }
    return bytes;
}

void conn_set_finish(struct conn_set *set, void (*empty)(void *ctx), void *ctx)
{
    set->empty = empty;
    set->ctx = ctx;
    if (set->count == 0) {
        empty(ctx);
        return;
    }
    for (struct conn *c = set->first; c != NULL; c = c->next) {
        if (c->state == CONN_OPEN) {
            conn_drain(c);
        }
    }
}

void conn_set_abort(struct conn_set *set)
{
    while (set->first != NULL) {
        conn_close(set->first, NULL);
    }
}
