/* watch.c: what a node looks at each second: its disk (space.c), and the clocks. A leader
 * without room for sends hands leadership to a node that has room.
 *
 * A disk that hangs says nothing: a leader would go on sending heartbeats and answer
 * nobody, although the others have synced what it sent them. One of these leads then.
 */
#include "raftlog/node/node.h"

#include <inttypes.h>
#include <stdio.h>

#define WATCH_HANDOVER_PAUSE_MS 10000 /* between two attempts to hand over */
#define WATCH_STALL_ELECTIONS                                                          \
    4 /* election timeouts that a leader's log may stand still */

/* A voter other than this one that is alive and has room on its disk. */
uint64_t watch_heir(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    uint64_t best = 0;
    uint64_t best_match = 0;
    uint32_t i;

    for (i = 0; i < m->count; i++) {
        const struct member *x = &m->members[i];
        const struct peer_report *report = report_fresh(r, x->raft_id);
        uint64_t match = driver_match(r->driver, x->raft_id);

        if (x->role == MEMBER_VOTER && x->raft_id != r->raft_id && report != NULL &&
            !report->disk_low && match >= best_match) {
            best = x->raft_id;
            best_match = match;
        }
    }
    return best;
}

static void watch_handover(struct raftlog *r, int64_t now)
{
    uint64_t heir;

    if (!r->disk_low || !r->serving || now < r->disk_handover_ms) {
        return;
    }
    heir = watch_heir(r);
    if (heir == 0) {
        return;
    }
    r->disk_handover_ms = now + WATCH_HANDOVER_PAUSE_MS;
    node_note(r, RAFTLOG_WARN,
              "transferring leadership to node %" PRIu64 ": only %" PRIu64 " MiB are "
              "free on this disk",
              identity_node_of(heir), r->disk_free >> 20);
    (void)driver_transfer(r->driver, heir); /* tried again after the pause */
}

static void watch_stall(struct raftlog *r)
{
    int64_t stall_ms = driver_stall_ms(r->driver);
    uint64_t heir;

    if (!r->serving ||
        stall_ms < WATCH_STALL_ELECTIONS * (int64_t)r->config.election_ms) {
        return;
    }
    heir = watch_heir(r);
    if (heir == 0) {
        return;
    }
    node_note(r, RAFTLOG_WARN,
              "transferring leadership to node %" PRIu64 ": this disk has not "
              "completed a log sync for %" PRId64 " ms",
              identity_node_of(heir), stall_ms);
    (void)driver_transfer(r->driver, heir); /* tried again in a second */
}

static void on_step_grace(void *ctx, int status, const struct op_reply *reply)
{
    struct raftlog *r = ctx;

    (void)reply;
    cluster_time_stepped(&r->time, status == HF_OK);
}

/* Most clocks have agreed for a while that cluster time is behind. Who holds a lease sees
 * nothing of the step, so no lease ends by itself right after it. What was proposed before
 * keeps its time, and the grace is the first that is decided by the new one. */
static void watch_step(struct raftlog *r, int64_t now)
{
    int64_t by_ms =
        r->serving ? cluster_time_owes(&r->time, node_wall(r), now) : 0;
    struct command command = {.type = COMMAND_GRACE};
    uint8_t body[8];

    if (by_ms == 0) {
        return;
    }
    propose_flush(&r->propose);
    if (r->propose.waiting != NULL) {
        return; /* tried again in a second */
    }
    command_pack_grace(raftlog_now_ms(r) + by_ms + LIMIT_STEP_GRACE_MS, body);
    command.body = slice_of(body, sizeof body);
    if (raftlog_propose(r, &command, on_step_grace, r) != HF_OK) {
        return;
    }
    cluster_time_step(&r->time, by_ms);
    propose_flush(&r->propose);
    node_note(r, RAFTLOG_WARN,
              "cluster time steps forward by %" PRId64
              " ms, because the clocks of most nodes agree that it is behind",
              by_ms);
}

static void watch_gap(struct raftlog *r)
{
    int64_t gap;

    if (r->serving) {
        r->gap_ms =
            node_wall(r) - raftlog_now_ms(r); /* others: from the leader's report */
    }
    gap = r->gap_ms < 0 ? -r->gap_ms : r->gap_ms;
    if (gap > CLUSTER_TIME_GAP_MS && !r->gap_warned) {
        node_note(r, RAFTLOG_WARN,
                  "this machine's wall clock differs by %" PRId64 " ms from cluster "
                  "time: check its time service",
                  r->gap_ms);
    }
    r->gap_warned = gap > CLUSTER_TIME_GAP_MS;
}

void watch_tick(struct raftlog *r, int64_t now)
{
    if (now < r->second_ms) {
        return;
    }
    r->second_ms = now + NODE_SECOND_MS;
    space_watch(r);
    if (r->failed || r->driver == NULL) {
        return;
    }
    if (space_is_scarce(r)) {
        space_cut_log(r); /* an idle node writes no checkpoint */
    }
    if (r->failed) {
        return;
    }
    shrink_consider(r, now);
    report_clocks(r);
    watch_step(r, now);
    watch_gap(r);
    report_all(r);
    watch_handover(r, now);
    watch_stall(r);
}
