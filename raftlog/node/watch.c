/* watch.c: what a node looks at each second: room on its disk, and the clocks. (Room in the
 * store also after each entry: a burst of sends fills a small one within a second.)
 *
 * Below disk_refuse_bytes sends are refused and leadership goes to somebody with more
 * room; below disk_stop_bytes the node stops, while there is still room to do so in
 * order. WEAK: statvfs may wait for a disk that hangs; so would the log.
 *
 * A disk that hangs says nothing: a leader would go on sending heartbeats and answer
 * nobody, although the others have synced what it sent them. One of these leads then.
 */
#include "raftlog/node/node.h"

#include <inttypes.h>
#include <stdio.h>

#define WATCH_HANDOVER_PAUSE_MS 10000 /* between two attempts to hand over */
#define WATCH_REPORT_FRESH_MS   3000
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
        const struct peer_report *report = report_of(r, x->raft_id);
        uint64_t match = driver_match(r->driver, x->raft_id);

        if (x->role == MEMBER_VOTER && x->raft_id != r->raft_id && report != NULL &&
            node_mono(r) - report->heard_ms <= WATCH_REPORT_FRESH_MS &&
            !report->disk_low && match >= best_match) {
            best = x->raft_id;
            best_match = match;
        }
    }
    return best;
}

uint64_t node_room_bytes(const struct raftlog *r)
{
    uint64_t available = 0;

    return disk_posix_free_bytes(r->disk, &available) == HF_OK &&
                   available > r->config.disk_refuse_bytes
               ? available - r->config.disk_refuse_bytes
               : 0;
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
              "leadership goes to node %" PRIu64 ": only %" PRIu64
              " MiB are free on this disk",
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
              "leadership goes to node %" PRIu64
              ": this disk has synced nothing of the log for %" PRId64 " ms",
              identity_node_of(heir), stall_ms);
    (void)driver_transfer(r->driver, heir); /* tried again in a second */
}

/* Why this node takes no sends, or "". */
static void watch_space(struct raftlog *r)
{
    if (r->disk_free < r->config.disk_refuse_bytes) {
        (void)snprintf(r->disk_why, sizeof r->disk_why,
                       "node %" PRIu64 " has %" PRIu64 " MiB free on its disk, and sends "
                       "need %" PRIu64 " MiB (disk-refuse-bytes)",
                       r->config.node, r->disk_free >> 20,
                       r->config.disk_refuse_bytes >> 20);
    } else if (machine_store_full(r->machine)) {
        (void)snprintf(r->disk_why, sizeof r->disk_why,
                       "the state of node %" PRIu64 " has %" PRIu64 " MiB, all that "
                       "quota-bytes and map-bytes leave for sends",
                       r->config.node, machine_store_bytes(r->machine) >> 20);
    } else {
        r->disk_why[0] = '\0';
    }
}

void watch_room(struct raftlog *r)
{
    bool low;

    watch_space(r);
    low = r->disk_why[0] != '\0';
    if (low && !r->disk_low) {
        node_note(r, RAFTLOG_WARN, "sends are refused: %s; its data is in %.250s",
                  r->disk_why, r->config.dir);
    } else if (!low && r->disk_low) {
        node_note(r, RAFTLOG_WARN, "sends are taken again: %" PRIu64
                  " MiB are free where %.300s is", r->disk_free >> 20, r->config.dir);
    }
    r->disk_low = low;
}

static void watch_disk(struct raftlog *r)
{
    if (disk_posix_free_bytes(r->disk, &r->disk_free) != HF_OK) {
        node_fatal(r, "the data directory cannot be examined", "statvfs failed",
                   "check the disk");
        return;
    }
    if (r->disk_free < r->config.disk_stop_bytes) {
        char why[512];

        (void)snprintf(why, sizeof why,
                       "%" PRIu64 " MiB are free where %.300s is, and disk-stop-bytes "
                       "wants %" PRIu64 " MiB",
                       r->disk_free >> 20, r->config.dir,
                       r->config.disk_stop_bytes >> 20);
        node_fatal(r, "the disk is full", why,
                   "free space on the disk, then start again");
        return;
    }
    watch_room(r);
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
                  "this machine's wall clock is %" PRId64
                  " ms away from cluster time: check its time service",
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
    watch_disk(r);
    if (r->failed || r->driver == NULL) {
        return;
    }
    report_clocks(r);
    watch_step(r, now);
    watch_gap(r);
    report_all(r);
    watch_handover(r, now);
    watch_stall(r);
}
