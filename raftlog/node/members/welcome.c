/* welcome.c: links between nodes: who is let in, knocks, founding, the first word of a
 * leader.
 *
 * A node with a driver dials every member (PURPOSE_RAFT) and answers knocks. A blank
 * one knocks at every configured peer, and at the leader that it is told about, until
 * it has founded, was told what was founded, or a leader spoke to its disk. A disk that is no
 * longer a member knocks too, in case the disk that has replaced it is gone (reform.h). */
#include "raftlog/node/node.h"

#include "proto/check.h"
#include "proto/bytes.h"
#include "proto/crc32c.h"
#include "proto/planted.h"
#include "raftlog/consensus/rpc.h"
#include "raftlog/node/members/member_mark.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define WAITING_NOTE_MS  10000
#define WAITING_FIRST_MS 1500
#define MEMBER_FRESH_MS  3000
#define ORIGIN_NOTE_MS   3000

_Static_assert(CHAIN_MARK_BYTES <= RPC_SPARE_BYTES, "a mark fits behind a Raft frame");

void welcome_send_copy(struct peer_link *l, uint32_t type, const uint8_t *data,
                       size_t len)
{
    uint8_t *copy = malloc(len);

    if (copy == NULL) {
        peer_link_close(l);
        return;
    }
    memcpy(copy, data, len);
    (void)peer_link_send(l, type, copy,
                         len); /* a link that fails is closed, and dialled again */
}

/* ---- the membership's links ---- */

/* Both are dialled: the membership may be of before a move of the whole cluster, and the
 * configuration of before a node was replaced. */
const char *welcome_address(const struct raftlog *r, const struct roster_entry *e)
{
    uint32_t i;

    for (i = 0; i < r->config.peer_count; i++) {
        if (r->config.peers[i].node == e->node) {
            return r->config.peers[i].address;
        }
    }
    return e->peer_address;
}

static bool target_matches(const struct peer_target *t, const struct roster_entry *e,
                           const char *address)
{
    const struct handshake_peer *w = peer_target_wanted(t);

    return w->node == e->node && w->disk_id == e->disk_id &&
           strcmp(peer_target_address(t), address) == 0;
}

void welcome_membership(struct raftlog *r)
{
    struct peer_target *old[MEMBERS_MAX];
    const struct membership *m = driver_membership(r->driver);
    uint32_t old_count = r->raft_target_count;
    uint32_t i;
    uint32_t k;

    join_settled(&r->join, m);
    memcpy(old, r->raft_targets, sizeof old);
    r->raft_target_count = 0;
    for (i = 0; i < m->count; i++) {
        struct peer_target *t = NULL;
        struct handshake_peer wanted;
        struct roster_entry e;
        const char *address;

        /* Nor a disk that this node had before: it would dial itself. */
        if (m->members[i].raft_id == r->raft_id ||
            roster_parse(&m->members[i], &e) != HF_OK || e.node == r->config.node) {
            continue;
        }
        address = welcome_address(r, &e);
        for (k = 0; k < old_count; k++) {
            if (old[k] != NULL && target_matches(old[k], &e, address)) {
                t = old[k];
                old[k] = NULL;
            }
        }
        if (t == NULL) {
            wanted = (struct handshake_peer){
                .purpose = PURPOSE_RAFT, .node = e.node, .disk_id = e.disk_id};
            t = peer_target_add(r->net, &wanted, address);
        }
        if (t == NULL) {
            r->due.membership = true; /* no memory: once more in the next turn */
            continue;
        }
        peer_target_also(t, e.peer_address);
        r->raft_targets[r->raft_target_count++] = t;
    }
    for (k = 0; k < old_count; k++) {
        if (old[k] != NULL) {
            peer_target_drop(old[k]);
        }
    }
}

/* A follower rejects entries that overtake others, and all that it has not confirmed is then
 * sent again. So the leader changes the link only if that is little, or the link has broken. */
static bool keeps_order(const struct raftlog *r, uint64_t raft_id)
{
    return node_leads(r) &&
           driver_bytes_above(r->driver, driver_match(r->driver, raft_id)) > RPC_ENTRIES_BYTES;
}

/* During long work, the event loop does not flush a link's queue. A heartbeat then takes the other
 * link to that node, because entries that are sent again cost less than an election. */
static struct peer_link *link_for(struct raftlog *r, uint64_t raft_id)
{
    if (r->driver != NULL && driver_sends_from_work(r->driver)) {
        return peer_net_find_clear(r->net, raft_id);
    }
    return peer_net_choose(r->net, raft_id, keeps_order(r, raft_id));
}

void welcome_send(struct raftlog *r, uint64_t raft_id, uint8_t *frame, size_t len)
{
    struct peer_link *l = r->net == NULL ? NULL : link_for(r, raft_id);
    uint32_t sum = rpc_frame_sum(frame, len);

    chain_write_mark(r, frame + len);
    sum = crc32c(sum, frame + len, CHAIN_MARK_BYTES);
    len += CHAIN_MARK_BYTES;
    if (l == NULL || len > LIMIT_PEER_FRAME_BYTES ||
        peer_link_unsent(l) + len > PEER_QUEUE_BYTES) {
        free(frame); /* raft sends again */
        return;
    }
    (void)peer_link_send_summed(l, FRAME_MARKED_RAFT, frame, len, sum); /* likewise */
}

/* ---- knocking ---- */

static bool knocks(const struct raftlog *r)
{
    return node_is_blank(r) ||
           (r->join.self.has_data && (node_is_removed(r) || r->leader_id == 0));
}

/* This disk is no longer a member, or may be none. */
static void knock_as_former_disk(struct raftlog *r)
{
    r->join.self.has_data = r->config.auto_rejoin && !PLANTED(former_disk_stays_out);
    r->join.self.bootstrap = false;
}

static void knock_targets_drop(struct raftlog *r)
{
    while (r->knock_target_count > 0) {
        peer_target_drop(r->knock_targets[--r->knock_target_count]);
    }
}

static void knock_target_add(struct raftlog *r, uint64_t node, const char *address)
{
    struct handshake_peer wanted = {.purpose = PURPOSE_KNOCK, .node = node};
    struct peer_target *t;
    uint32_t i;

    for (i = 0; i < r->knock_target_count; i++) {
        if (peer_target_wanted(r->knock_targets[i])->node == node) {
            peer_target_also(r->knock_targets[i], address);
            return;
        }
    }
    if (node == r->config.node || r->knock_target_count > RAFTLOG_PEERS_MAX) {
        return;
    }
    t = peer_target_add(r->net, &wanted, address);
    if (t != NULL) {
        r->knock_targets[r->knock_target_count++] = t;
    }
}

static void knock_targets_add_peers(struct raftlog *r)
{
    for (uint32_t i = 0; i < r->config.peer_count; i++) {
        knock_target_add(r, r->config.peers[i].node, r->config.peers[i].address);
    }
}

static void knock(struct raftlog *r, struct peer_link *l)
{
    uint8_t payload[JOIN_KNOCK_BYTES];
    size_t len = join_encode_knock(&r->join, payload);

    welcome_send_copy(l, r->join.self.has_data ? FRAME_FORMER_KNOCK : FRAME_KNOCK,
                      payload, len);
}

static void knock_all(struct raftlog *r)
{
    uint32_t i;

    for (i = 0; i < r->knock_target_count; i++) {
        struct peer_link *l = peer_target_link(r->knock_targets[i]);

        if (l != NULL) {
            knock(r, l);
        }
    }
}

static int on_knock(struct raftlog *r, struct peer_link *l, struct slice payload)
{
    const struct handshake_peer *peer = peer_link_peer(l);
    uint8_t bytes[JOIN_ANSWER_BYTES];
    struct join_answer answer = {.member = !node_is_blank(r)};
    int rc = join_heard(&r->join, peer->node, peer->disk_id, payload, node_mono(r));

    if (rc != HF_OK) {
        return rc;
    }
    if (!node_is_blank(r)) {
        answer.may_discard = join_find(&r->join, peer->node, node_mono(r)) != NULL &&
                             discard_permit_unloadable(r, peer_link_raft_id(l));
        join_settled(&r->join, driver_membership(r->driver));
    }
    if (r->leader_id != 0) {
        answer.leader = r->leader.node;
        (void)snprintf(answer.leader_address, sizeof answer.leader_address, "%s",
                       r->leader.peer_address);
    }
    if (r->identity.state == IDENTITY_MEMBER &&
        roster_find(&r->identity.founding, peer_link_raft_id(l)) != NULL) {
        answer.founding = r->identity.founding;
    }
    welcome_send_copy(l, FRAME_KNOCK_ANSWER, bytes, join_encode_answer(&answer, bytes));
    return HF_OK;
}

static int on_knock_answer(struct raftlog *r, struct slice payload)
{
    struct join_answer answer;
    int rc = join_decode_answer(payload, &answer);

    if (rc != HF_OK || !node_is_blank(r)) {
        return rc;
    }
    if (unloadable_waits(r)) {
        if (answer.may_discard) {
            unloadable_hear_leader(r);
        }
    } else if (answer.founding.count > 0) {
        if (roster_find(&answer.founding, r->raft_id) != NULL) {
            node_note(r, RAFTLOG_INFO,
                      "the cluster was bootstrapped with %" PRIu32 " members",
                      answer.founding.count);
            (void)node_found(r, &answer.founding); /* a failure is fatal there */
        }
        return HF_OK;
    }
    if (answer.member) {
        r->member_ms = node_mono(r);
    }
    if (answer.leader != 0) {
        knock_target_add(r, answer.leader, answer.leader_address);
    }
    return HF_OK;
}

/* What keeps this blank node waiting for one of its peers. */
static const char *waiting_reason(struct raftlog *r, uint32_t i, bool founding)
{
    uint64_t node = r->config.peers[i].node;
    const struct join_knock *k = join_find(&r->join, node, node_mono(r));

    if (r->refused[i] != HANDSHAKE_OK) {
        return handshake_text((enum handshake_status)r->refused[i]);
    }
    if (!founding) {
        return NULL;
    }
    if (k == NULL) {
        return "it cannot be reached, or its disk is not empty";
    }
    if (!k->bootstrap) {
        return "it was started without --bootstrap, or has been in a cluster before";
    }
    return k->peers_hash != r->join.self.peers_hash
               ? "its list of peers differs from this node's"
               : NULL;
}

static void waiting_note(struct raftlog *r, int64_t now)
{
    bool exists = r->member_ms != INT64_MIN && now - r->member_ms <= MEMBER_FRESH_MS;
    bool founding = r->config.bootstrap && !exists;
    char by_hand[160];
    uint32_t i;

    if (now < r->waiting_note_ms) {
        return;
    }
    r->waiting_note_ms = now + WAITING_NOTE_MS;
    if (r->no_founding[0] != '\0' && !exists) {
        node_note(r, RAFTLOG_WARN,
                  "the data directory %s is empty, and no cluster member responds: "
                  "if its disk is not mounted, stop this node and mount it; this "
                  "node will not bootstrap a cluster, because %s",
                  r->config.dir, r->no_founding);
    }
    (void)snprintf(by_hand, sizeof by_hand,
                   "the cluster exists: waiting for its leader to add this node, or "
                   "for 'holdfast cluster add %" PRIu64 "'",
                   r->config.node);
    node_note(r, RAFTLOG_INFO, "the disk is empty: %s",
              founding ? "waiting for all peers, to bootstrap a cluster"
              : exists ? by_hand
                       : "waiting for a cluster member to respond");
    for (i = 0; i < r->config.peer_count; i++) {
        const struct raftlog_peer *p = &r->config.peers[i];
        const char *reason =
            p->node == r->config.node ? NULL : waiting_reason(r, i, founding);

        if (reason != NULL) {
            node_note(r, RAFTLOG_INFO, "waiting for node %" PRIu64 " at %s: %s",
                      p->node, p->address, reason);
        }
    }
}

void welcome_start(struct raftlog *r)
{
    if (!node_is_blank(r) || rivals_are_awaited(r)) {
        return;
    }
    r->waiting_note_ms = node_mono(r) + WAITING_FIRST_MS;
    knock_targets_add_peers(r);
    welcome_tick(r); /* a cluster of one founds itself at once */
}

void welcome_tick(struct raftlog *r)
{
    int64_t now = node_mono(r);
    struct membership m;

    rivals_tick(r, now);
    if (rivals_are_awaited(r) || node_is_failed(r)) {
        return;
    }
    if (!knocks(r)) {
        if (r->knock_target_count > 0) {
            knock_targets_drop(r);
        }
        return;
    }
    if (now >= r->knock_ms) {
        r->knock_ms = now + NODE_KNOCK_MS;
        if (!node_is_blank(r)) {
            knock_targets_add_peers(r);
        } else if (r->awaits_member_file && !member_mark_exists(r->config.member_file)) {
            r->awaits_member_file = false;
            r->no_founding[0] = '\0';
            r->config.bootstrap = r->join.self.bootstrap = true;
        }
        knock_all(r);
    }
    if (!node_is_blank(r)) {
        return;
    }
    if (unloadable_waits(r)) {
        unloadable_tick(r, now);
        return;
    }
    if (r->member_ms == INT64_MIN && join_may_found(&r->join, now, &m)) {
        if (node_found(r, &m) == HF_OK) {
            node_note(r, RAFTLOG_INFO,
                      "bootstrapped the cluster \"%s\" with %" PRIu32 " members",
                      r->config.cluster, m.count);
        }
        return;
    }
    waiting_note(r, now);
}

/* ---- links ---- */

/* Only a leader with a majority behind it knows who is not a member any more. This runs for every
 * frame, so the costly question comes last. */
static bool is_removed(const struct raftlog *r, uint64_t raft_id)
{
    return raftlog_serving(r) && roster_find(driver_membership(r->driver), raft_id) == NULL &&
           raftlog_is_followed(r);
}

static enum handshake_status on_admit(void *ctx, const struct handshake_peer *peer)
{
    struct raftlog *r = ctx;

    if (!node_may(r, MAY_ADMIT_PEERS) || unloadable_waits(r) ||
        (rivals_are_awaited(r) && peer->purpose != PURPOSE_KNOCK)) {
        return HANDSHAKE_BUSY;
    }
    if (r->machine != NULL && (peer->level_highest < machine_level(r->machine) ||
                               peer->level_lowest > machine_level(r->machine))) {
        return HANDSHAKE_OTHER_LEVEL;
    }
    if (peer->purpose == PURPOSE_TRANSFER) {
        return replica_admits(r, identity_raft_id(peer->node, peer->disk_id))
                   ? HANDSHAKE_OK
                   : HANDSHAKE_BUSY;
    }
    if (peer->purpose == PURPOSE_RAFT &&
        is_removed(r, identity_raft_id(peer->node, peer->disk_id))) {
        return HANDSHAKE_REMOVED;
    }
    return HANDSHAKE_OK;
}

static void refused_forget(struct raftlog *r, uint64_t node)
{
    uint32_t i;

    for (i = 0; i < r->config.peer_count; i++) {
        if (r->config.peers[i].node == node) {
            r->refused[i] = HANDSHAKE_OK;
        }
    }
}

static void on_opened(void *ctx, struct peer_link *l)
{
    struct raftlog *r = ctx;

    refused_forget(r, peer_link_peer(l)->node);
    switch (peer_link_peer(l)->purpose) {
    case PURPOSE_RAFT:
        report_opened(r, peer_link_raft_id(l));
        report_send(r, l);
        break;
    case PURPOSE_KNOCK:
        if (peer_link_target(l) != NULL && rivals_are_awaited(r)) {
            rivals_ask(l);
        } else if (peer_link_target(l) != NULL && knocks(r)) {
            knock(r, l);
        }
        break;
    case PURPOSE_TRANSFER:
        replica_opened(r, l);
        break;
    }
}

static int on_raft(struct raftlog *r, const struct peer_link *l, struct slice payload)
{
    uint64_t raft_id = peer_link_raft_id(l);
    int rc;

    if (node_is_blank(r)) {
        /* The handshake made sure that this very disk is meant: a membership has it. */
        if (!node_may(r, MAY_BEGIN_WORK) ||
            node_join(r, peer_link_peer(l)->cluster_id) != HF_OK) {
            return HF_OK;
        }
        node_note(r, RAFTLOG_INFO, "node %" PRIu64 " is adding this node to the cluster",
                  identity_node_of(raft_id));
    }
    if (node_is_removed(r)) {
        report_readmitted(r);
    }
    space_received(r, payload.len);
    if (!node_may(r, MAY_RUN) || outgrown_refuses_entries(r) || discard_is_paused(r)) {
        return HF_OK;
    }
    rc = driver_receive(r->driver, raft_id, payload);
    if (node_may(r, MAY_RUN)) {
        node_joined(r);
    }
    return rc == HF_E_PROTOCOL || rc == HF_E_VERSION_UNSUPPORTED ? rc : HF_OK;
}

static int on_marked_raft(struct raftlog *r, const struct peer_link *l, struct slice payload)
{
    if (payload.len < CHAIN_MARK_BYTES) {
        return HF_E_PROTOCOL;
    }
    payload.len -= CHAIN_MARK_BYTES;
    chain_hear_mark(r, payload.data + payload.len);
    return on_raft(r, l, payload);
}

static int on_frame(void *ctx, struct peer_link *l, uint32_t type, struct slice payload)
{
    struct raftlog *r = ctx;
    uint64_t raft_id = peer_link_raft_id(l);
    enum handshake_purpose purpose = peer_link_peer(l)->purpose;

    if (!node_may(r, MAY_HEAR_PEERS)) {
        return HF_OK;
    }
    if (purpose == PURPOSE_TRANSFER) {
        return replica_frame(r, l, type, payload);
    }
    if (purpose == PURPOSE_RAFT && is_removed(r, raft_id)) {
        peer_link_close(l); /* it dials again and is told why */
        return HF_OK;
    }
    if (purpose == PURPOSE_RAFT) {
        report_heard(r, raft_id);
        if (type == FRAME_RAFT) {
            return report_refuses(r, l) ? HF_OK : on_raft(r, l, payload);
        }
        if (type == FRAME_MARKED_RAFT) {
            return report_refuses(r, l) ? HF_OK : on_marked_raft(r, l, payload);
        }
        if (type == FRAME_TUNNEL) {
            return tunnel_on_frame(r, l, payload);
        }
        if (type == FRAME_REFILL) {
            return replica_requested(r, raft_id, payload);
        }
        if (type == FRAME_BODY_WANTED) {
            return repair_hear_question(r, l, payload);
        }
        if (type == FRAME_BODY) {
            return repair_hear_answer(r, l, payload);
        }
        /* What only a later version sends is no fault of the link. */
        return type == FRAME_REPORT ? report_hear(r, l, payload) : HF_OK;
    }
    if (type == FRAME_RESTORED) {
        return rivals_hear_question(r, l);
    }
    if (type == FRAME_RESTORED_ANSWER) {
        return rivals_hear_answer(r, l, payload);
    }
    if ((type == FRAME_KNOCK || type == FRAME_FORMER_KNOCK) &&
        peer_link_target(l) == NULL) {
        return on_knock(r, l, payload);
    }
    if (type == FRAME_KNOCK_ANSWER && peer_link_target(l) != NULL) {
        return on_knock_answer(r, payload);
    }
    return type == FRAME_KNOCK || type == FRAME_KNOCK_ANSWER ? HF_E_PROTOCOL : HF_OK;
}

static void on_drained(void *ctx, struct peer_link *l)
{
    if (peer_link_peer(l)->purpose == PURPOSE_TRANSFER) {
        replica_drained(ctx, l);
    } else {
        tunnel_on_drained(ctx);
    }
}

static void on_closed(void *ctx, struct peer_link *l)
{
    if (peer_link_peer(l)->purpose == PURPOSE_TRANSFER) {
        replica_closed(ctx, l);
    } else {
        tunnel_on_closed(ctx, l);
    }
}

/* A member of one cluster meets a member of another one of its name: a majority was given
 * up, and somebody came back. Who has no leader is the one that was left behind. */
static void refused_origin(struct raftlog *r)
{
    int64_t now = node_mono(r);

    if (r->driver == NULL || r->leader_id != 0) {
        r->origin_ms = 0;
    } else if (r->origin_ms == 0) {
        r->origin_ms = now;
    } else if (now - r->origin_ms >= ORIGIN_NOTE_MS) {
        r->origin_ms = INT64_MAX; /* said once */
        node_note(r, RAFTLOG_ERROR,
                  "the other nodes have formed another cluster without this node: to "
                  "join it, stop this node, remove its data directory %s, start it "
                  "again and run 'holdfast cluster add %" PRIu64 "'",
                  r->config.dir, r->config.node);
    }
}

static void on_refused(void *ctx, const struct handshake_peer *wanted,
                       enum handshake_status status, bool proven)
{
    struct raftlog *r = ctx;
    uint32_t i;

    for (i = 0; i < r->config.peer_count; i++) {
        if (r->config.peers[i].node == wanted->node) {
            if (r->refused[i] != status && status != HANDSHAKE_BUSY) {
                node_note(r, RAFTLOG_WARN,
                          "node %" PRIu64 " at %s rejects this node: %s", wanted->node,
                          r->config.peers[i].address, handshake_text(status));
            }
            r->refused[i] = (uint8_t)status;
        }
    }
    if (proven && status == HANDSHAKE_OTHER_ORIGIN) {
        rivals_note_foreign(r, wanted->node);
        refused_origin(r);
    }
    /* If all disks that this one knows were replaced, none of them can say that it was too. */
    if (status == HANDSHAKE_OTHER_DISK && r->driver != NULL) {
        knock_as_former_disk(r);
    }
    if (proven && status == HANDSHAKE_REMOVED && r->driver != NULL && !node_is_removed(r)) {
        node_set_membership(r, node_is_rolled_back(r) ? NODE_ROLLED_BACK_AND_REMOVED
                                                      : NODE_REMOVED);
        knock_as_former_disk(r);
        node_note(r, RAFTLOG_ERROR,
                  "this node's disk is no longer a member of the cluster: stop the "
                  "node and remove the data directory %s; to add the node again, "
                  "start it and run 'holdfast cluster add %" PRIu64 "'",
                  r->config.dir, r->config.node);
    }
}

static void on_absent(void *ctx, const struct handshake_peer *wanted)
{
    struct raftlog *r = ctx;

    rivals_note_absent(r, wanted->node);
    if (wanted->purpose == PURPOSE_RAFT && r->driver != NULL) {
        driver_died(r->driver, identity_raft_id(wanted->node, wanted->disk_id));
    }
}

static void on_note(void *ctx, enum raftlog_level level, const char *text)
{
    struct raftlog *r = ctx;

    node_note(r, level, "%s", text);
}

const struct peer_callbacks welcome_callbacks = {
    .admit = on_admit,
    .opened = on_opened,
    .frame = on_frame,
    .drained = on_drained,
    .closed = on_closed,
    .absent = on_absent,
    .refused = on_refused,
    .note = on_note,
};
