/* tunnel.c: see raftlog/tunnel.h. FRAME_TUNNEL (big-endian):
 *
 *     0  u64  the tunnel's id: the follower's node id in the top 16 bits, and a counter
 *     8  u8   enum kind
 *     9       OPEN: the greeting. DATA: bytes. CREDIT: u32 further bytes allowed. CLOSE: nothing
 *
 * Only from the follower:
 *
 *             LAST_DATA: bytes that use up the credit.
 *             UNUSED: u32 bytes of credit that it gives back
 *
 * Two nodes normally have two connections, and each sends Raft's frames on the one that it dialled.
 * Tunnels use the follower's, so responses never queue in front of the leader's heartbeats. */
#include "raftlog/tunnel.h"

#include "proto/bytes.h"
#include "raftlog/node/node.h"

#include <stdlib.h>
#include <sys/param.h>

#define HEADER_BYTES 9U
#define CHECK_MS     100
#define GRACE_CHECKS 4U /* A former leader has this long for its last responses. */
/* A window grows by at most this fraction of what the other tunnels leave of the pool. */
#define POOL_PARTS 8U

enum kind { DATA = 2, CREDIT, CLOSE, OPEN, LAST_DATA, UNUSED };

struct tunnel {
    LIST_ENTRY(tunnel) in_bucket;
    TAILQ_ENTRY(tunnel) in_order;
    struct tunnels *set;
    struct peer_link *link;
    uint64_t id;
    void *owner;
    size_t credit;  /* Bytes that may still be sent. */
    size_t allowed; /* Bytes that may still arrive. */
    size_t window;  /* What tunnel_consumed raises `allowed` to. */
    /* Bytes written since the tunnel last moved to the end of the list. */
    size_t written;
    unsigned failed_checks;
    bool outgoing;
    bool blocked;
    bool starved;  /* On the leader: the follower has used up its credit. */
    bool credited; /* On the follower: credit has come since the last check. */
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

static void send_count(struct tunnel *t, enum kind kind, size_t count)
{
    uint8_t bytes[4];

    bytes_put_u32(bytes, (uint32_t)count);
    send_frame(t->link, t->id, kind, slice_of(bytes, sizeof bytes));
}

/* Gives a metered window this size, as far as the pool allows. */
static void resize_window(struct tunnel *t, size_t bytes)
{
    const size_t others = t->set->lent - (t->window - TUNNEL_FIRST_BYTES);
    const size_t most = TUNNEL_FIRST_BYTES + (TUNNEL_POOL_BYTES - others) / POOL_PARTS;

    t->window = MIN(bytes, MIN(most, TUNNEL_WINDOW_BYTES));
    t->set->lent = others + t->window - TUNNEL_FIRST_BYTES;
}

static struct tunnel *create(struct tunnels *set, struct peer_link *l, uint64_t id,
                             bool outgoing)
{
    const size_t window = outgoing ? TUNNEL_WINDOW_BYTES : TUNNEL_FIRST_BYTES;
    struct tunnel *t = malloc(sizeof *t);

    if (t != NULL) {
        *t = (struct tunnel){.set = set,
                             .link = l,
                             .id = id,
                             .credit =
                                 outgoing ? TUNNEL_FIRST_BYTES : TUNNEL_WINDOW_BYTES,
                             .allowed = window,
                             .window = window,
                             .outgoing = outgoing};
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
    struct peer_link *l = node_may(r, MAY_BEGIN_WORK)
                              ? peer_net_find(r->net, PURPOSE_RAFT, r->leader_id)
                              : NULL;
    struct tunnel *t;

    if (l == NULL || peer_link_unsent(l) > PEER_QUEUE_BYTES / 2) {
        return NULL;
    }
    t = create(&r->tunnels, l, ++r->tunnels.last_id, true);
    if (t != NULL) {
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
        if (!t->outgoing) {
            resize_window(t, TUNNEL_FIRST_BYTES);
        }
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
        send_frame(t->link, t->id, t->outgoing && t->credit == 0 ? LAST_DATA : DATA,
                   slice_of(data, len));
        t->written += len;
    }
    /* On a congested connection, the tunnel that has waited longest goes first. It keeps its place
     * for a whole window, or the receiver would hold a part of every tunnel's request. */
    if (t->written >= TUNNEL_WINDOW_BYTES) {
        t->written = 0;
        TAILQ_REMOVE(&t->set->all, t, in_order);
        TAILQ_INSERT_TAIL(&t->set->all, t, in_order);
    }
    return len;
}

void tunnel_shutdown(struct tunnel *t)
{
    send_frame(t->link, t->id, DATA, slice_text(""));
}

/* Credit is given in large portions, because each costs a frame. */
void tunnel_consumed(struct tunnel *t, size_t reserved)
{
    const size_t portion = MAX(t->window / 4, TUNNEL_FIRST_BYTES / 2);
    size_t target = MIN(t->window + reserved, TUNNEL_WINDOW_BYTES);

    if (t->allowed + portion > target) {
        return;
    }
    if (!t->outgoing) {
        resize_window(t, t->starved ? 2 * t->window : t->window);
        t->starved = false;
        target = MIN(t->window + reserved, TUNNEL_WINDOW_BYTES);
    }
    if (target > t->allowed) {
        send_count(t, CREDIT, target - t->allowed);
        t->allowed = target;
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
    struct tunnel *t = accepts ? create(&r->tunnels, l, id, false) : NULL;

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
    } else if ((kind == DATA || kind == LAST_DATA) && body.len <= t->allowed) {
        t->allowed -= body.len;
        t->starved |= kind == LAST_DATA;
        r->tunnels.events->data(t->owner, body);
    } else if (kind == CREDIT) {
        t->credit += bytes_read_u32(&in);
        t->credited = true;
        wake(t);
    } else if (kind == UNUSED && !t->outgoing) {
        const size_t unused = bytes_read_u32(&in);

        t->allowed -= MIN(unused, t->allowed);
        t->starved = false;
        resize_window(t, TUNNEL_FIRST_BYTES);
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

static void give_back_if_quiet(struct tunnel *t)
{
    if (t->outgoing && !t->credited && !t->blocked && t->credit > TUNNEL_FIRST_BYTES) {
        send_count(t, UNUSED, t->credit - TUNNEL_FIRST_BYTES);
        t->credit = TUNNEL_FIRST_BYTES;
    }
    t->credited = false;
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
        give_back_if_quiet(t);
        if (t->outgoing ? peer == r->leader_id : node_alive(r, peer)) {
            t->failed_checks = 0;
        } else if (++t->failed_checks == GRACE_CHECKS) {
            end(r, t);
        }
    }
}
