/* tunnel.c: see raftlog/tunnel.h. FRAME_TUNNEL (big-endian):
 *
 *     0  u64  the tunnel's id: the follower's node id in the top 16 bits, and a counter
 *     8  u8   enum kind
 *     9       OPEN: the greeting. DATA: bytes. CREDIT: u32 bytes consumed. CLOSE: nothing
 *
 * Two nodes normally have two connections, and each sends Raft's frames on the one that it dialled.
 * Tunnels use the follower's, so responses never queue in front of the leader's heartbeats. */
#include "raftlog/tunnel.h"

#include "proto/bytes.h"
#include "raftlog/node/node.h"

#include <stdlib.h>

#define HEADER_BYTES 9U
#define FIRST_LEVEL  6U /* A program that knows this level has tunnels. */
#define CHECK_MS     100
#define GRACE_CHECKS 4U /* A former leader has this long for its last responses. */

enum kind { OPEN = 1, DATA, CREDIT, CLOSE };

struct tunnel {
    LIST_ENTRY(tunnel) in_bucket;
    TAILQ_ENTRY(tunnel) in_order;
    struct tunnels *set;
    struct peer_link *link;
    uint64_t id;
    void *owner;
    size_t credit;   /* Bytes that may still be sent. */
    size_t received; /* Bytes for which the sender has not got its credit back. */
    unsigned failed_checks;
    bool outgoing;
    bool blocked;
};

static void send_frame(struct peer_link *l, uint64_t id, enum kind kind,
                       struct slice body)
{
    uint8_t *frame = malloc(HEADER_BYTES + body.len);

    if (frame == NULL) {
        peer_link_close(l); /* A stream must not continue after a gap. */
        return;
    }
    bytes_put_u64(frame, id);
    frame[8] = (uint8_t)kind;
    memcpy(frame + HEADER_BYTES, body.data, body.len);
    if (peer_link_send(l, FRAME_TUNNEL, frame, HEADER_BYTES + body.len) != HF_OK) {
        peer_link_close(l);
    }
}

static struct tunnel *create(struct tunnels *set, struct peer_link *l, uint64_t id)
{
    struct tunnel *t = malloc(sizeof *t);

    if (t != NULL) {
        *t = (struct tunnel){
            .set = set, .link = l, .id = id, .credit = TUNNEL_WINDOW_BYTES};
        LIST_INSERT_HEAD(&set->buckets[id % NODE_TUNNEL_BUCKETS], t, in_bucket);
        TAILQ_INSERT_TAIL(&set->all, t, in_order);
    }
    return t;
}

void tunnel_listen(struct raftlog *r, const struct tunnel_events *events, void *ctx)
{
    r->tunnels.events = events;
    r->tunnels.ctx = ctx;
    r->tunnels.last_id = r->config.node << 48;
    TAILQ_INIT(&r->tunnels.all);
}

struct tunnel *tunnel_open(struct raftlog *r, struct slice greeting, void *owner)
{
    const struct peer_report *leader = report_of(r, r->leader_id);
    struct peer_link *l = r->phase == NODE_RUNNING
                              ? peer_net_find(r->net, PURPOSE_RAFT, r->leader_id)
                              : NULL;
    struct tunnel *t;

    if (l == NULL || leader == NULL || leader->level_highest < FIRST_LEVEL ||
        peer_link_unsent(l) > PEER_QUEUE_BYTES / 2) {
        return NULL;
    }
    t = create(&r->tunnels, l, ++r->tunnels.last_id);
    if (t != NULL) {
        t->outgoing = true;
        t->owner = owner;
        send_frame(l, t->id, OPEN, greeting);
    }
    return t;
}

void tunnel_set_owner(struct tunnel *t, void *owner)
{
    t->owner = owner;
}

void tunnel_close(struct tunnel *t)
{
    if (t != NULL) {
        send_frame(t->link, t->id, CLOSE, slice_text(""));
        LIST_REMOVE(t, in_bucket);
        TAILQ_REMOVE(&t->set->all, t, in_order);
        free(t);
    }
}

static void end(struct raftlog *r, struct tunnel *t)
{
    void *owner = t->owner;

    tunnel_close(t);
    r->tunnels.events->closed(owner);
}

size_t tunnel_write(struct tunnel *t, const uint8_t *data, size_t len)
{
    size_t room = peer_link_unsent(t->link) > PEER_DRAINED_BYTES ? 0 : t->credit;

    t->blocked = len > room;
    len = t->blocked ? room : len;
    if (len > 0) {
        t->credit -= len;
        send_frame(t->link, t->id, DATA, slice_of(data, len));
        /* On a congested connection, the tunnel that has waited longest goes first. */
        TAILQ_REMOVE(&t->set->all, t, in_order);
        TAILQ_INSERT_TAIL(&t->set->all, t, in_order);
    }
    return len;
}

void tunnel_shutdown(struct tunnel *t)
{
    send_frame(t->link, t->id, DATA, slice_text(""));
}

void tunnel_consumed(struct tunnel *t)
{
    uint8_t bytes[4];

    if (t->received >= TUNNEL_WINDOW_BYTES / 4) {
        bytes_put_u32(bytes, (uint32_t)t->received);
        t->received = 0;
        send_frame(t->link, t->id, CREDIT, slice_of(bytes, sizeof bytes));
    }
}

bool tunnel_describe(const struct tunnel *t, struct sockaddr_storage *peer)
{
    return peer_link_describe(t->link, peer);
}

static void wake(struct tunnel *t)
{
    if (t->blocked && t->credit > 0) {
        t->blocked = false;
        t->set->events->writable(t->owner);
    }
}

static void on_open(struct raftlog *r, struct peer_link *l, uint64_t id,
                    struct slice greeting)
{
    bool accepts = r->tunnels.events != NULL && node_leads(r) && !report_refuses(r, l);
    struct tunnel *t = accepts ? create(&r->tunnels, l, id) : NULL;

    if (t != NULL) {
        r->tunnels.events->opened(r->tunnels.ctx, t, greeting);
    } else {
        send_frame(l, id, CLOSE, slice_text(""));
    }
}

int tunnel_on_frame(struct raftlog *r, struct peer_link *l, struct slice payload)
{
    struct bytes_reader in = {.data = payload.data, .len = payload.len};
    const uint64_t id = bytes_read_u64(&in);
    const uint8_t kind = bytes_read_u8(&in);
    const struct slice body = slice_of(in.data + in.at, in.len - in.at);
    struct tunnel *t = LIST_FIRST(&r->tunnels.buckets[id % NODE_TUNNEL_BUCKETS]);

    if (in.failed) {
        return HF_E_PROTOCOL;
    }
    while (t != NULL && (t->id != id || t->link != l)) {
        t = LIST_NEXT(t, in_bucket);
    }
    if (t == NULL) { /* Frames may still arrive for a tunnel that was closed here. */
        if (kind == OPEN) {
            on_open(r, l, id, body);
        }
    } else if (kind == DATA && body.len <= TUNNEL_WINDOW_BYTES - t->received) {
        t->received += body.len;
        r->tunnels.events->data(t->owner, body);
    } else if (kind == CREDIT) {
        t->credit += bytes_read_u32(&in);
        wake(t);
    } else {
        end(r, t);
    }
    return HF_OK;
}

void tunnel_on_drained(struct raftlog *r)
{
    for (struct tunnel *t = TAILQ_FIRST(&r->tunnels.all); t != NULL;
         t = TAILQ_NEXT(t, in_order)) {
        wake(t);
    }
}

void tunnel_on_closed(struct raftlog *r, const struct peer_link *l)
{
    struct tunnel *next;

    for (struct tunnel *t = TAILQ_FIRST(&r->tunnels.all); t != NULL; t = next) {
        next = TAILQ_NEXT(t, in_order);
        if (t->link == l) {
            end(r, t);
        }
    }
}

void tunnel_tick(struct raftlog *r, int64_t now)
{
    struct tunnel *next;

    if (now < r->tunnels.check_ms) {
        return;
    }
    r->tunnels.check_ms = now + CHECK_MS;
    for (struct tunnel *t = TAILQ_FIRST(&r->tunnels.all); t != NULL; t = next) {
        const uint64_t peer = peer_link_raft_id(t->link);

        next = TAILQ_NEXT(t, in_order);
        if (t->outgoing ? peer == r->leader_id : node_alive(r, peer)) {
            t->failed_checks = 0;
        } else if (++t->failed_checks == GRACE_CHECKS) {
            end(r, t);
        }
    }
}
