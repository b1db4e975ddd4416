/* conn_relay.c: connections that a follower relays to the leader.
 *
 *     client --socket, TLS-- CONN_RELAYING on the follower --tunnel-- CONN_RELAYED on the leader
 *
 * From a HELLO with `relay` on, the follower only copies bytes. The leader treats them like those
 * of a socket, so logins, permissions, limits and leases have no second implementation. What only
 * the follower can know is in the tunnel's greeting:
 *
 *     text  the client's IP address, then u32 its port, and u8 whether that is loopback
 *     text  TLS version, then text cipher; both empty without TLS
 *           the client's certificates (tls_peer_chain), which the leader verifies again
 *
 * A relayed client must satisfy both nodes, whose options may differ. The follower has checked TLS
 * in its handshake. The leader checks TLS and the client's address against the greeting. Only the
 * leader can check a login, so a follower that requires one forwards nothing but the HELLO until
 * the leader's response shows that it requires one too. It then reads the leader's responses up to
 * that of the login, to apply its own max-connections as for a direct client (conn_places.c). */
#include "broker/daemon/request/conn_inside.h"
#include "broker/base/address.h"
#include "proto/bytes.h"
#include "proto/client/link.h"
#include "proto/slice_ops.h"

#include <stdio.h>
#include <string.h>

#define LOCAL_ONLY                                                                     \
    "the leader has no logins and accepts only local clients: set auth = yes on all "  \
    "nodes"

static bool is_private(const struct tunnel *t)
{
    struct sockaddr_storage peer;

    return tunnel_describe(t, &peer) ||
           link_is_loopback((const struct sockaddr *)&peer);
}

static void reject(struct conn *c, const char *why)
{
    dispatch_refuse_bytes(c->set->dispatch, &c->session, why);
    conn_refuse_stream(c, why);
}

/* ---- the follower ---- */

bool conn_relay_begin(void *ctx, struct slice hello)
{
    struct conn *c = ctx;
    uint8_t head[256];
    struct bytes_writer w = {.data = head, .capacity = sizeof head};
    struct op_buffer greeting = {0};

    bytes_write_text(&w, c->origin.host);
    bytes_write_u32(&w, c->origin.port);
    bytes_write_u8(&w, c->origin.loopback);
    bytes_write_text(&w, c->tls != NULL ? c->session.tls_version : "");
    bytes_write_text(&w, c->tls != NULL ? c->session.tls_cipher : "");
    op_buffer_append(&greeting, head, w.len);
    if (c->tls != NULL) {
        tls_peer_chain(c->tls, &greeting);
    }
    if (!w.failed && !greeting.failed) {
        c->tunnel = tunnel_open(c->set->log, slice_of(greeting.data, greeting.len), c);
    }
    op_buffer_done(&greeting);
    if (c->tunnel == NULL) {
        return false;
    }
    c->kind = CONN_RELAYING;
    c->reader.start -= FRAME_HEADER_BYTES + hello.len; /* The leader answers it. */
    c->unscreened = FRAME_HEADER_BYTES + hello.len;
    c->screens = c->session.private && !is_private(c->tunnel);
    c->checks_leader = dispatch_requires_login(c->set->dispatch);
    c->set->metrics->connections_relayed++;
    return true;
}

/* A client sends its token right after the HELLO, if its own connection is private. The token must
 * not travel on in plain text. Returns whether the bytes after the HELLO may be forwarded. */
static bool screen_login(struct conn *c)
{
    struct slice arrived;
    const uint32_t len = frame_reader_peek(&c->reader, &arrived);

    if (c->reader.end - c->reader.start < FRAME_HEADER_BYTES + len) {
        return false;
    }
    c->screens = len > 0 && op_of_request(arrived) == OP_AUTH_TOKEN;
    if (c->screens) {
        reject(c, "a token is only relayed if the nodes use TLS: set peer-tls-cert");
    }
    return !c->screens;
}

static size_t forward(struct conn *c, size_t len)
{
    size_t taken =
        len > 0 ? tunnel_write(c->tunnel, c->reader.data + c->reader.start, len) : 0;

    c->reader.start += taken;
    c->tunnel_full = taken < len;
    return taken;
}

void conn_relay_forward(struct conn *c)
{
    c->unscreened -= forward(c, c->unscreened);
    if (c->unscreened == 0 && !c->checks_leader && (!c->screens || screen_login(c))) {
        (void)forward(c, c->reader.end - c->reader.start);
    }
}

/* The first response in c->first_reply. It is absent until it has arrived whole. */
static struct slice held_reply(const struct conn *c)
{
    const struct op_buffer *held = &c->first_reply;

    if (held->len < FRAME_HEADER_BYTES ||
        held->len - FRAME_HEADER_BYTES < bytes_get_u32(held->data)) {
        return (struct slice){0};
    }
    return slice_of(held->data + FRAME_HEADER_BYTES, bytes_get_u32(held->data));
}

/* Returns whether this node accepts the leader's response to the HELLO. */
static bool check_leader(struct conn *c, struct slice message, struct arena *arena)
{
    const char *objection = "the leader's response to the hello is invalid";
    struct op_reply reply;

    if (op_decode_reply(message, OP_HELLO, arena, &reply) == HF_OK) {
        objection = reply.error.status == HF_OK && reply.hello.auth.len == 0
                        ? "this node requires a login and the leader does not, so it "
                          "relays no client: set auth = yes on all nodes"
                        : NULL;
    }
    if (objection != NULL) {
        reject(c, objection);
        return false;
    }
    c->checks_leader = reply.error.status != HF_OK;
    if (c->checks_leader) {
        conn_drain(c); /* The response tells the client why. */
    }
    return true;
}

/* This node's copy of the grants may be a moment old, which is good enough for the reserve. */
static enum dispatch_rank rank_of(const struct conn *c, struct slice user)
{
    struct machine *m = raftlog_machine(c->set->log);

    if (slice_equal(user, slice_text(AUTH_ROOT))) {
        return RANK_ROOT;
    }
    return m != NULL &&
                   (machine_rights(m, user, slice_text(""), true) & RIGHT_CLUSTER) != 0
               ? RANK_ADMINISTRATOR
               : RANK_USER;
}

/* Returns false if the response completes a login for which this node has no place. */
static bool check_login(struct conn *c, struct slice message, struct arena *arena)
{
    struct op_reply reply;

    if (op_decode_reply(message, OP_AUTH_TOKEN, arena, &reply) != HF_OK ||
        reply.error.status != HF_OK || !reply.auth.done) {
        return true;
    }
    if (conn_place_is_free(c, rank_of(c, reply.auth.user))) {
        conn_place_settle(c);
        return true;
    }
    c->set->metrics->connections_refused++;
    reply.error = (struct op_error){.status = HF_E_RATE_LIMITED,
                                    .element = slice_text("connections"),
                                    .message = slice_text(DISPATCH_NODE_IS_FULL)};
    conn_on_reply(c, &reply);
    conn_drain(c);
    return false;
}

static bool checks_replies(const struct conn *c)
{
    return c->checks_leader || c->place == PLACE_NEWCOMER;
}

/* Collects the leader's first responses, and passes each on unless this node objects to it. */
static void check_replies(struct conn *c, struct slice data)
{
    struct op_buffer *held = &c->first_reply;
    struct slice message;
    struct arena arena;

    op_buffer_append(held, data.data, data.len);
    if (held->failed) {
        conn_close(c, "out of memory");
        return;
    }
    while (c->state == CONN_OPEN && checks_replies(c) &&
           (message = held_reply(c)).data != NULL) {
        const size_t len = FRAME_HEADER_BYTES + message.len;

        arena_init(&arena, CONN_HELLO_BYTES);
        if (c->checks_leader ? check_leader(c, message, &arena)
                             : check_login(c, message, &arena)) {
            op_buffer_append(&c->out, held->data, len);
        }
        arena_done(&arena);
        held->len -= len;
        memmove(held->data, held->data + len, held->len);
    }
    if (c->state == CONN_OPEN && !checks_replies(c)) {
        op_buffer_append(&c->out, held->data, held->len);
        op_buffer_done(held);
    }
    conn_mark(c);
}

/* ---- the leader ---- */

static void on_opened(void *ctx, struct tunnel *t, struct slice greeting)
{
    struct bytes_reader in = {.data = greeting.data, .len = greeting.len};
    struct conn *c = conn_new(ctx);
    struct sockaddr_storage follower;

    if (c == NULL) {
        tunnel_close(t);
        return;
    }
    c->kind = CONN_RELAYED;
    c->tunnel = t;
    c->reading = true;
    tunnel_set_owner(t, c);
    bytes_read_text(&in, c->origin.host, sizeof c->origin.host);
    c->origin.port = (uint16_t)bytes_read_u32(&in);
    c->origin.loopback = bytes_read_u8(&in) != 0;
    bytes_read_text(&in, c->tls_version, sizeof c->tls_version);
    bytes_read_text(&in, c->tls_cipher, sizeof c->tls_cipher);
    if (in.failed) {
        conn_close(c, "invalid greeting from a relay");
        return;
    }
    if (c->tls_version[0] != '\0') {
        c->session.tls_version = c->tls_version;
        c->session.tls_cipher = c->tls_cipher;
    }
    c->session.private =
        (c->origin.loopback || c->session.tls_version != NULL) && is_private(t);
    (void)tunnel_describe(t, &follower);
    if (c->origin.loopback && !link_is_loopback((const struct sockaddr *)&follower)) {
        /* It runs on the follower's host, and must not pass for a program on this one. */
        memcpy(c->origin.host, conn_origin_of(&follower).host, sizeof c->origin.host);
    }
    if (!conn_admit(c)) {
        return;
    }
    if (c->set->local_only && !c->origin.loopback) {
        reject(c, LOCAL_ONLY);
        return;
    }
    if (c->set->tls == NULL) {
        return;
    }
    if (c->session.tls_version == NULL) {
        reject(c, "the leader requires TLS, which the relaying node does not use");
        return;
    }
    op_buffer_append(&c->chain, in.data + in.at, in.len - in.at);
    c->unverified = true;
    conn_relay_verify(c);
    conn_throttle(c);
}

void conn_relay_verify(struct conn *c)
{
    struct turn *turn = c->set->turn;
    enum turn_lane previous;

    if (!turn_take(turn, TURN_CONNECTIONS, &c->turn)) {
        return;
    }
    previous = turn_switch(turn, TURN_CONNECTIONS);
    if (c->chain.failed) {
        conn_close(c, "out of memory");
    } else if (!tls_context_admits(c->set->tls,
                                   slice_of(c->chain.data, c->chain.len))) {
        reject(c,
               "the leader requires a client certificate that its tls-ca has signed");
    }
    c->unverified = false;
    op_buffer_done(&c->chain);
    (void)turn_switch(turn, previous);
}

void conn_relay_read_more(struct conn *c)
{
    struct slice arrived;
    const uint32_t len = frame_reader_peek(&c->reader, &arrived);

    if (c->input_ended) {
        conn_end_input(c);
    } else { /* The rest of a large frame may come once the share has memory for it. */
        tunnel_consumed(c->tunnel,
                        c->session.account.reserved > 0 ? len - arrived.len : 0);
    }
}

static void take_requests(struct conn *c, struct slice data)
{
    c->input_ended = data.len == 0;
    for (size_t at = 0, len = 0; at < data.len; at += len) {
        uint8_t *room;

        if (frame_reader_reserve(&c->reader, &room, &len) != HF_OK) {
            conn_close(c, "out of memory");
            return;
        }
        len = len < data.len - at ? len : data.len - at;
        memcpy(room, data.data + at, len);
        frame_reader_commit(&c->reader, len);
    }
    conn_count_read(c, data.len);
    conn_process(c);
    conn_throttle(c);
    if (c->state == CONN_OPEN && c->reading) {
        conn_relay_read_more(c);
    }
}

/* ---- both ---- */

static void on_data(void *owner, struct slice data)
{
    struct conn *c = owner;

    if (c->kind == CONN_RELAYING && checks_replies(c)) {
        check_replies(c, data);
    } else if (c->kind == CONN_RELAYING) {
        op_buffer_append(&c->out, data.data, data.len);
        conn_mark(c);
    } else if (c->state == CONN_OPEN) {
        take_requests(c, data);
    }
}

static void on_writable(void *owner)
{
    struct conn *c = owner;

    c->tunnel_full = false;
    conn_mark(c);
}

static void on_closed(void *owner)
{
    struct conn *c = owner;

    c->tunnel = NULL;
    if (c->kind == CONN_RELAYING) {
        conn_drain(c);
    } else {
        conn_close(c, NULL);
    }
}

void conn_set_relay(struct conn_set *set, struct raftlog *log)
{
    static const struct tunnel_events events = {.opened = on_opened,
                                                .data = on_data,
                                                .writable = on_writable,
                                                .closed = on_closed};

    set->log = log;
    tunnel_listen(log, &events, set);
}
