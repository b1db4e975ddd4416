/* member.c: changes of the membership and of leadership.
 *
 * Two sources: the operator (one change at a time, answered when it is committed) and
 * reform.h (what follows from the membership and the knocks). Both go through the
 * driver, which refuses a second change while one is under way; then it is simply tried
 * again. */
#include "raftlog/node/node.h"

#include "proto/check.h"

#include <inttypes.h>
#include <stdio.h>

#define REFORM_MS 100

void member_end(struct raftlog *r, int status, const char *why)
{
    struct member_op op = r->op;

    if (op.kind == CHANGE_NONE) {
        return;
    }
    r->op = (struct member_op){.kind = CHANGE_NONE};
    op.done(op.ctx, status, why);
}

static bool op_begin(struct raftlog *r, enum member_op_kind kind, uint64_t node,
                     raftlog_member_fn done, void *ctx)
{
    if (!raftlog_serving(r)) {
        done(ctx,
             r->leader_id != 0 && r->leader_id != r->raft_id ? HF_E_NOT_LEADER
                                                             : HF_E_NO_LEADER,
             "this node is not the leader");
        return false;
    }
    if (r->op.kind != CHANGE_NONE) {
        done(ctx, HF_E_CONFLICT,
             "another membership change is in progress: try again");
        return false;
    }
    r->op = (struct member_op){
        .kind = kind,
        .node = node,
        .deadline_ms = node_mono(r) + NODE_MEMBER_MS,
        .done = done,
        .ctx = ctx,
    };
    return true;
}

/* "node N" and what is wrong with it. */
static void op_invalid(struct raftlog *r, const char *what)
{
    char why[256];

    (void)snprintf(why, sizeof why, "node %" PRIu64 " %s", r->op.node, what);
    member_end(r, HF_E_INVALID_ARGUMENT, why);
}

/* ---- the operator's changes ---- */

void raftlog_member_add(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                        void *ctx)
{
    const struct join_knock *k;
    const struct member *newest;
    struct member x;
    int rc;

    if (!op_begin(r, CHANGE_ADD, node, done, ctx)) {
        return;
    }
    k = join_find(&r->join, node, node_mono(r));
    newest = roster_newest(driver_membership(r->driver), node);
    if (k == NULL) {
        op_invalid(r, newest != NULL ? "is already a member"
                                     : "has not asked to join: start it with an "
                                       "empty data directory and with --peers naming "
                                       "a member");
        return;
    }
    r->op.raft_id = identity_raft_id(node, k->disk_id);
    if (newest != NULL && node_alive(r, newest->raft_id)) {
        op_invalid(r, "is already a member, and is responding");
        return;
    }
    rc = reform_add(driver_membership(r->driver), k, &x);
    if (rc == HF_E_CONFLICT) {
        op_invalid(r, "is already a member");
    } else if (rc != HF_OK) {
        op_invalid(r, "cannot be added, because the cluster is full: remove a member "
                      "first");
    }
}

void raftlog_member_remove(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                           void *ctx)
{
    const struct membership *m;
    const struct member *x;
    uint32_t voters = 0;
    uint32_t alive = 0;
    uint32_t i;

    if (!op_begin(r, CHANGE_REMOVE, node, done, ctx)) {
        return;
    }
    m = driver_membership(r->driver);
    x = roster_newest(m, node);
    if (x == NULL) {
        op_invalid(r, "is not a member");
        return;
    }
    for (i = 0; i < m->count; i++) {
        if (m->members[i].role == MEMBER_VOTER && m->members[i].raft_id != x->raft_id) {
            voters++;
            alive += node_alive(r, m->members[i].raft_id);
        }
    }
    if (alive < voters / 2 + 1) {
        op_invalid(r,
                   "cannot be removed, because the rest would have no healthy "
                   "majority: start the others or add a node first");
    }
}

void raftlog_member_promote(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                            void *ctx)
{
    const struct member *x;

    if (!op_begin(r, CHANGE_PROMOTE, node, done, ctx)) {
        return;
    }
    x = roster_newest(driver_membership(r->driver), node);
    if (x == NULL) {
        op_invalid(r, "is not a member: add it first");
    }
    /* A voter already, or soon: op_promote answers when that is certain. */
}

void raftlog_transfer(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                      void *ctx)
{
    const struct member *x = NULL;
    int rc;

    if (!op_begin(r, CHANGE_TRANSFER, node, done, ctx)) {
        return;
    }
    if (node == r->config.node) {
        member_end(r, HF_OK, "");
        return;
    }
    if (node != 0) {
        x = roster_newest(driver_membership(r->driver), node);
        if (x == NULL || x->role != MEMBER_VOTER) {
            op_invalid(r, "is not a voter");
            return;
        }
        if (pace_grade(r, x->raft_id) > pace_grade(r, r->raft_id) &&
            pace_grade(r, x->raft_id) != HEALTH_CATCHING_UP) {
            char what[160];

            (void)snprintf(what, sizeof what, "is %s",
                           health_condition(pace_condition(r, x->raft_id))->text);
            op_invalid(r, what);
            return;
        }
    }
    r->op.deadline_ms = node_mono(r) + 2 * NODE_HANDOVER_MS + driver_transfer_slack_ms(r->driver);
    rc = driver_transfer(r->driver, x == NULL ? watch_heir(r) : x->raft_id);
    if (rc != HF_OK) {
        member_end(r, rc, "no member can take over now: try again");
    }
}

/* ---- carrying them out ---- */

/* The log index up to which everything has to be committed for the change to be
 * certain. */
static void op_in_log(struct raftlog *r)
{
    if (r->op.wait_commit == 0) {
        r->op.wait_commit = driver_last_index(r->driver);
    }
    if (driver_commit(r->driver) >= r->op.wait_commit) {
        member_end(r, HF_OK, "");
    }
}

/* One more attempt at a change that the driver refused because another one is under
 * way. */
static void op_try(struct raftlog *r, int rc)
{
    if (rc != HF_OK && rc != HF_E_CONFLICT) {
        member_end(r, rc, "the change was rejected");
    }
}

/* The step itself is reform's, which knows the wish. Until it is done the wish follows
 * the newest knock: the first one may be of a disk that the node had before. */
static void op_add(struct raftlog *r)
{
    const struct join_knock *k;

    if (roster_find(driver_membership(r->driver), r->op.raft_id) != NULL) {
        op_in_log(r);
        return;
    }
    k = join_find(&r->join, r->op.node, node_mono(r));
    if (k != NULL) {
        r->op.raft_id = identity_raft_id(r->op.node, k->disk_id);
    }
}

static void op_remove(struct raftlog *r)
{
    const struct member *x = roster_newest(driver_membership(r->driver), r->op.node);

    if (x == NULL) {
        op_in_log(r);
        return;
    }
    if (x->raft_id == r->raft_id) {
        /* A leader is not removed: somebody else leads first, and is asked again. */
        int rc = driver_transfer(r->driver, watch_heir(r));

        if (rc != HF_OK && rc != HF_E_CONFLICT) {
            member_end(r, rc, "no member can take over from this node now: try again");
        }
        return;
    }
    op_try(r, driver_member_remove(r->driver, x->raft_id));
}

static bool is_linked(void *raftlog, uint64_t raft_id)
{
    struct raftlog *r = raftlog;

    return peer_net_find(r->net, PURPOSE_RAFT, raft_id) != NULL;
}

/* It answers, or is about to. */
static bool is_there(struct raftlog *r, const struct member *x)
{
    uint64_t node = identity_node_of(x->raft_id);
    const struct join_knock *k = join_find(&r->join, node, node_mono(r));

    return node_alive(r, x->raft_id) ||
           (k != NULL && identity_raft_id(node, k->disk_id) == x->raft_id &&
            is_linked(r, x->raft_id));
}

/* No comparison is called for while a member is being filled. */
static bool may_promote(struct raftlog *r)
{
    return driver_may_change_members(r->driver) == HF_OK && agreement_allows_promotion(r);
}

static void op_promote(struct raftlog *r)
{
    const struct member *x = roster_newest(driver_membership(r->driver), r->op.node);

    if (x == NULL) {
        member_end(r, HF_E_INVALID_ARGUMENT, "the node is no longer a member");
        return;
    }
    if (x->role == MEMBER_VOTER) {
        op_in_log(r);
        return;
    }
    /* A silent one would keep everything else from changing for a while, also the node's
     * next disk from coming in. */
    if (is_there(r, x) && may_promote(r)) {
        op_try(r, driver_member_promote(r->driver, x->raft_id));
    }
}

static void op_tick(struct raftlog *r, int64_t now)
{
    if (r->op.kind == CHANGE_NONE) {
        return;
    }
    if (!node_leads(r)) {
        switch (r->op.kind) {
        case CHANGE_TRANSFER:
            member_end(r, HF_OK, "");
            break;
        case CHANGE_REMOVE:
            member_end(r, HF_E_NOT_LEADER, "another node is the leader now: send the "
                                           "request there");
            break;
        default:
            member_end(r, HF_E_UNKNOWN_OUTCOME,
                       "leadership was lost during the change: check cluster status");
        }
        return;
    }
    if (now > r->op.deadline_ms) {
        member_end(r, HF_E_UNKNOWN_OUTCOME,
                   r->op.kind == CHANGE_TRANSFER
                       ? "no other node took over in time: the target is "
                         "unresponsive or behind: check cluster status, and choose "
                         "another node"
                       : "the change is taking longer than a minute: check cluster "
                         "status");
        return;
    }
    switch (r->op.kind) {
    case CHANGE_ADD:
        op_add(r);
        break;
    case CHANGE_REMOVE:
        op_remove(r);
        break;
    case CHANGE_PROMOTE:
        op_promote(r);
        break;
    case CHANGE_TRANSFER:
    case CHANGE_NONE:
        break;
    }
}

/* ---- what follows from the membership and the knocks ---- */

static void move(struct raftlog *r, const struct member *m)
{
    struct roster_entry e;

    if (driver_member_move(r->driver, m->raft_id, m->address) == HF_OK &&
        roster_parse(m, &e) == HF_OK) {
        node_note(r, RAFTLOG_INFO,
                  "node %" PRIu64 " has moved: its peer address is now %s, its client "
                  "address %s",
                  e.node, e.peer_address, e.client_address);
    }
}

static void reform(struct raftlog *r, int64_t now)
{
    struct reform_view view = {
        .membership = driver_membership(r->driver),
        .join = &r->join,
        .now_ms = now,
        .self = r->raft_id,
        .auto_rejoin = r->config.auto_rejoin,
        .wanted = r->op.kind == CHANGE_ADD ? r->op.node : 0,
        .alive = node_alive,
        .linked = is_linked,
        .addresses = report_addresses,
        .ctx = r,
    };
    struct reform_step step;
    uint64_t node;

    reform_next(&view, &step);
    node = identity_node_of(step.member.raft_id);
    switch (step.kind) {
    case REFORM_ADD:
        if (driver_member_add(r->driver, step.member.raft_id, step.member.address) ==
            HF_OK) {
            node_note(r, RAFTLOG_INFO, "node %" PRIu64 " %s: adding it as a new member",
                      node,
                      join_find(&r->join, node, view.now_ms) != NULL
                          ? "has an empty disk"
                          : "has returned with a former disk");
        }
        break;
    case REFORM_REMOVE:
        if (driver_member_remove(r->driver, step.member.raft_id) == HF_OK) {
            node_note(r, RAFTLOG_INFO,
                      "removing the former disk of node %" PRIu64 " from the membership",
                      node);
        }
        break;
    case REFORM_MOVE:
        move(r, &step.member);
        break;
    case REFORM_PROMOTE:
        if (may_promote(r) && driver_member_promote(r->driver, step.member.raft_id) == HF_OK) {
            node_note(r, RAFTLOG_INFO, "node %" PRIu64 " is catching up, and will then "
                                       "become a voter",
                      node);
        }
        break;
    case REFORM_NOTHING:
        break;
    }
}

void member_tick(struct raftlog *r)
{
    int64_t now = node_mono(r);

    if (!node_may(r, MAY_USE_LOG) || now < r->reform_ms) {
        return;
    }
    r->reform_ms = now + REFORM_MS;
    op_tick(r, now);
    if (raftlog_serving(r) && r->op.kind != CHANGE_REMOVE) {
        reform(r, now);
    }
}
