/* rivals.c: see rivals.h. */
#include "raftlog/node/node.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* A peer may be busy founding its own cluster, so slow machines wait for this many election timeouts. */
#define ANSWER_ELECTIONS 6
#define ANSWER_MIN_MS    2000
/* A peer that rejects this node is dialled again well within this time. */
#define FOREIGN_MS 15000

static struct rival *find(struct raftlog *r, uint64_t node)
{
    for (uint32_t i = 0; i < r->config.peer_count; i++) {
        if (r->config.peers[i].node == node) {
            return &r->rivals.peers[i];
        }
    }
    return NULL;
}

/* ---- before a restored node founds its cluster ---- */

bool rivals_are_awaited(const struct raftlog *r)
{
    return r->rivals.seed.index != 0;
}

static void give_way(struct raftlog *r, uint64_t node)
{
    char why[128];
    char remedy[320];

    (void)snprintf(why, sizeof why,
                   "its peer, node %" PRIu64
                   ", already serves or starts a cluster with this name",
                   node);
    (void)snprintf(remedy, sizeof remedy,
                   "restore on one node only. To join that cluster, start this node "
                   "with an empty data "
                   "directory, and run 'holdfast cluster add %" PRIu64
                   "'. To replace that cluster, "
                   "stop its nodes first",
                   r->config.node);
    node_fatal(r, "this restored node does not bootstrap a cluster", why, remedy);
}

void rivals_ask(struct peer_link *l)
{
    welcome_send_copy(l, FRAME_RESTORED, &(uint8_t){0}, 1);
}

/* A member without a leader is what a disaster has left, unless it is about to elect itself. */
static bool serves(const struct raftlog *r)
{
    return r->driver != NULL &&
           (r->leader_id != 0 ||
            (node_may(r, MAY_SERVE) &&
             membership_voters(driver_membership(r->driver)) == 1 &&
             membership_is_voter(driver_membership(r->driver), r->raft_id)));
}

int rivals_hear_question(struct raftlog *r, struct peer_link *l)
{
    const uint64_t node = peer_link_peer(l)->node;
    const uint8_t objects = rivals_are_awaited(r) || serves(r);

    if (rivals_are_awaited(r) && node < r->config.node) {
        give_way(r, node);
    } else {
        welcome_send_copy(l, FRAME_RESTORED_ANSWER, &objects, sizeof objects);
    }
    return HF_OK;
}

int rivals_hear_answer(struct raftlog *r, const struct peer_link *l,
                       struct slice payload)
{
    if (payload.len == 0) {
        return HF_E_PROTOCOL;
    }
    if (rivals_are_awaited(r) && payload.data[0] != 0) {
        give_way(r, peer_link_peer(l)->node);
    } else {
        rivals_note_absent(r, peer_link_peer(l)->node);
    }
    return HF_OK;
}

void rivals_note_absent(struct raftlog *r, uint64_t node)
{
    struct rival *rival = find(r, node);

    if (rival != NULL) {
        rival->has_answered = true;
    }
}

static void found_if_due(struct raftlog *r, int64_t now_ms)
{
    struct rivals *v = &r->rivals;

    if (v->found_ms == 0) {
        v->found_ms = now_ms + MAX(ANSWER_MIN_MS,
                                   ANSWER_ELECTIONS * (int64_t)r->config.election_ms);
    }
    for (uint32_t i = 0; i < r->config.peer_count && now_ms < v->found_ms; i++) {
        if (v->peers[i].target != NULL && !v->peers[i].has_answered) {
            return;
        }
    }
    node_found_restored(r, &v->seed);
    v->seed.index = 0;
}

/* ---- afterwards ---- */

void rivals_note_foreign(struct raftlog *r, uint64_t node)
{
    struct rival *rival = find(r, node);

    if (rival == NULL) {
        return;
    }
    if (rival->foreign_until_ms <= node_mono(r)) {
        node_note(
            r, RAFTLOG_ERROR,
            "node %" PRIu64
            " belongs to another cluster with this name, so clients may "
            "send to one cluster and receive from the other: stop the nodes of one; "
            "'holdfast cluster status' with all addresses shows both",
            node);
    }
    rival->foreign_until_ms = node_mono(r) + FOREIGN_MS;
}

uint32_t rivals_count(const struct raftlog *r)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < r->config.peer_count; i++) {
        count += r->rivals.peers[i].foreign_until_ms > node_mono(r);
    }
    return count;
}

/* Members are dialled anyway, and a node that is still joining does not know who they are. */
static bool must_dial(const struct raftlog *r, uint64_t node)
{
    const struct membership *m;

    if (node == r->config.node) {
        return false;
    }
    if (r->driver == NULL) {
        return rivals_are_awaited(r);
    }
    m = driver_membership(r->driver);
    for (uint32_t i = 0; i < m->count; i++) {
        if (identity_node_of(m->members[i].raft_id) == node) {
            return false;
        }
    }
    return membership_is_voter(m, r->raft_id);
}

void rivals_tick(struct raftlog *r, int64_t now_ms)
{
    for (uint32_t i = 0; i < r->config.peer_count; i++) {
        const struct raftlog_peer *peer = &r->config.peers[i];
        const struct handshake_peer wanted = {.purpose = PURPOSE_KNOCK,
                                              .node = peer->node};
        struct rival *rival = &r->rivals.peers[i];
        /* Only a handshake shows the peer's cluster, so an open link is renewed now and then. */
        const bool is_stale = rival->target != NULL &&
                              peer_target_link(rival->target) != NULL &&
                              now_ms - rival->dialled_ms > FOREIGN_MS;

        if (rival->target != NULL && (is_stale || !must_dial(r, peer->node))) {
            peer_target_drop(rival->target);
            rival->target = NULL;
        } else if (rival->target == NULL && must_dial(r, peer->node)) {
            rival->target = peer_target_add(r->net, &wanted, peer->address);
            rival->dialled_ms = now_ms;
        }
    }
    if (rivals_are_awaited(r)) {
        found_if_due(r, now_ms);
    }
}
