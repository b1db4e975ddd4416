/* space.c: free space on the disk of a node.
 *
 *   scarce                   the log is cut early, and the data file shrinks sooner
 *   below twice the next     the leader removes expendable acked messages
 *   below disk_refuse_bytes  sends are refused, and leadership goes to a node with room
 *   halfway to the next      topics stop routing held messages
 *   below disk_stop_bytes    the node stops, while there is still room to do so in order
 *
 * The space between the last two is the reserve. Free pages of the data file take new messages,
 * so they count as room, but for at most half of the reserve: the log cannot use them.
 *
 * The disk is looked at each second, and after every SPACE_LOOK_BYTES of entries, because a burst
 * of sends can use up the reserve within a second. WEAK: statvfs may wait for a disk that hangs;
 * so would the log. */
#include "raftlog/node/node.h"

#include "raftlog/store/store.h"

#include <inttypes.h>
#include <stdio.h>

#define SPACE_LOOK_BYTES SCALED(4u << 20)
#define TRAILING_BYTES   SCALED(1u << 20) /* of the log, kept even when space is scarce */

static uint64_t reserve_bytes(const struct raftlog *r)
{
    const struct raftlog_config *c = &r->config;

    return c->disk_refuse_bytes > c->disk_stop_bytes
               ? c->disk_refuse_bytes - c->disk_stop_bytes
               : 0;
}

static uint64_t free_above(const struct raftlog *r, uint64_t floor_bytes)
{
    uint64_t available = 0;

    return disk_posix_free_bytes(r->disk, &available) == HF_OK &&
                   available > floor_bytes
               ? available - floor_bytes
               : 0;
}

uint64_t space_room_bytes(const struct raftlog *r)
{
    return free_above(r, r->config.disk_refuse_bytes);
}

uint64_t space_refill_floor_bytes(const struct raftlog *r)
{
    return r->config.disk_refuse_bytes - reserve_bytes(r) / 4 * 3;
}

uint64_t space_refill_bytes(const struct raftlog *r)
{
    return free_above(r, space_refill_floor_bytes(r));
}

bool space_is_scarce(const struct raftlog *r)
{
    return r->disk_free <
           r->config.disk_refuse_bytes + shrink_copy_bytes(r->live_bytes);
}

/* ---- whether sends are refused ---- */

static bool disk_is_full(const struct raftlog *r)
{
    uint64_t unused = r->file_bytes > r->live_bytes ? r->file_bytes - r->live_bytes : 0;
    uint64_t counted = unused < reserve_bytes(r) / 2 ? unused : reserve_bytes(r) / 2;

    return r->disk_free + counted < r->config.disk_refuse_bytes;
}

/* A voter with a full disk, if those with room are no majority: more sends would stop the full
 * ones, and then receives and acks would end too. 0 otherwise. */
static uint64_t full_voter_needed(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    uint32_t voters = 0;
    uint32_t with_room = 0;
    uint64_t full = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        uint64_t raft_id = m->members[i].raft_id;
        const struct peer_report *p = report_fresh(r, raft_id);

        if (m->members[i].role != MEMBER_VOTER) {
            continue;
        }
        voters++;
        if (p != NULL && p->disk_full) {
            full = identity_node_of(raft_id);
        } else if (p != NULL || raft_id == r->raft_id) {
            with_room++;
        }
    }
    return with_room > voters / 2 ? 0 : full;
}

/* Why this node takes no sends, or "". */
static void explain(struct raftlog *r)
{
    uint64_t full = node_leads(r) ? full_voter_needed(r) : 0;

    if (r->disk_full) {
        (void)snprintf(
            r->disk_why, sizeof r->disk_why,
            "node %" PRIu64 " has %" PRIu64 " MiB free on its disk, and sends "
            "need %" PRIu64 " MiB (disk-refuse-bytes)",
            r->config.node, r->disk_free >> 20, r->config.disk_refuse_bytes >> 20);
    } else if (r->disk_low) {
        (void)snprintf(r->disk_why, sizeof r->disk_why,
                       "the state of node %" PRIu64 " has %" PRIu64
                       " MiB, the most that "
                       "quota-bytes and map-bytes allow for sends",
                       r->config.node, machine_store_bytes(r->machine) >> 20);
    } else if (full != 0) {
        (void)snprintf(r->disk_why, sizeof r->disk_why,
                       "the disk of node %" PRIu64
                       " is nearly full, and the nodes with "
                       "room are not a majority",
                       full);
    } else {
        r->disk_why[0] = '\0';
    }
}

void space_judge(struct raftlog *r)
{
    bool refused = r->disk_why[0] != '\0';

    if (!r->disk_seen || r->failed || r->machine == NULL) {
        return;
    }
    r->disk_full = disk_is_full(r);
    r->disk_low = r->disk_full || machine_store_full(r->machine);
    explain(r);
    if (!refused && r->disk_why[0] != '\0') {
        node_note(r, RAFTLOG_WARN, "sends are rejected: %s; its data is in %.250s",
                  r->disk_why, r->config.dir);
    } else if (refused && r->disk_why[0] == '\0') {
        node_note(r, RAFTLOG_WARN,
                  "sends are accepted again: %" PRIu64 " MiB are free on the disk of "
                  "%.300s",
                  r->disk_free >> 20, r->config.dir);
    }
}

bool raftlog_disk_critical(const struct raftlog *r)
{
    uint64_t unused = r->file_bytes > r->live_bytes ? r->file_bytes - r->live_bytes : 0;
    uint64_t counted = unused < reserve_bytes(r) / 4 ? unused : reserve_bytes(r) / 4;
    uint64_t map_room;

    if (!raftlog_disk_low(r)) {
        return false;
    }
    if (!r->disk_low || r->machine == NULL) {
        return true; /* other nodes are full, and they do not report how full */
    }
    map_room = store_room_bytes(machine_store(r->machine));
    return map_room < (map_room + machine_store_bytes(r->machine)) / 8 ||
           r->disk_free + counted < r->config.disk_stop_bytes + reserve_bytes(r) / 2;
}

void raftlog_note_removal(struct raftlog *r)
{
    r->removal_index = machine_applied(r->machine);
}

uint64_t raftlog_excess_bytes(const struct raftlog *r)
{
    uint64_t wanted = 2 * r->config.disk_refuse_bytes;
    uint64_t excess;

    if (machine_durable(r->machine) < r->removal_index) {
        return 0;
    }
    excess = machine_store_excess_bytes(r->machine);
    if (r->disk_seen && r->disk_free < wanted) {
        /* The file does not grow while it has free pages. */
        uint64_t room = r->disk_free + r->file_bytes;

        wanted += store_live_bytes(machine_store(r->machine));
        excess = wanted > room + excess ? wanted - room : excess;
    }
    /* A smaller state also helps a follower, and lets a file with free pages shrink. */
    if (excess == 0 && raftlog_disk_low(r) && !machine_store_full(r->machine)) {
        excess = r->live_bytes / 16;
    }
    return excess;
}

/* ---- looking ---- */

static bool measure(struct raftlog *r)
{
    struct store *store = machine_store(r->machine);

    if (disk_posix_free_bytes(r->disk, &r->disk_free) != HF_OK) {
        node_fatal(r, "the data directory cannot be examined", "statvfs failed",
                   "check the disk");
        return false;
    }
    r->disk_seen = true;
    r->unseen_bytes = 0;
    r->file_bytes = store_file_bytes(store);
    r->live_bytes = store_live_bytes(store);
    return true;
}

void space_applied(struct raftlog *r, uint64_t entry_bytes)
{
    bool was_full = r->disk_full;

    r->unseen_bytes += entry_bytes;
    if (r->disk_low || r->failed) {
        return;
    }
    if (r->unseen_bytes >= SPACE_LOOK_BYTES ? measure(r)
                                            : machine_store_full(r->machine)) {
        space_judge(r);
    }
    if (r->disk_full && !was_full) {
        r->second_ms = 0; /* the next tick tells the other nodes */
    }
}

static void stop_node(struct raftlog *r)
{
    char why[512];

    (void)snprintf(why, sizeof why,
                   "%" PRIu64 " MiB are free on the disk of %.300s, and "
                   "disk-stop-bytes requires %" PRIu64 " MiB",
                   r->disk_free >> 20, r->config.dir, r->config.disk_stop_bytes >> 20);
    node_fatal(r, "the disk is full", why, "free disk space, then restart the node");
}

void space_watch(struct raftlog *r)
{
    if (r->failed || !measure(r)) {
        return;
    }
    if (r->disk_free >= r->config.disk_stop_bytes) {
        space_judge(r);
    } else if (r->shrink.phase != SHRINK_IDLE) {
        shrink_cancel(r, "the disk is full"); /* one of its two files goes soon */
        space_judge(r);
    } else {
        stop_node(r);
    }
}

/* ---- the log ---- */

void space_cut_log(struct raftlog *r)
{
    uint64_t trailing_bytes = r->config.trailing_bytes;

    /* After a start, the state is ahead of what the log knows to be committed. */
    if (r->failed || r->driver == NULL || r->phase != NODE_RUNNING ||
        machine_durable(r->machine) > driver_commit(r->driver) || !measure(r)) {
        return;
    }
    if (space_is_scarce(r)) {
        /* For a follower that lags, a small state is as cheap as a long log. */
        uint64_t worth =
            r->live_bytes > TRAILING_BYTES ? r->live_bytes : TRAILING_BYTES;

        trailing_bytes = worth < trailing_bytes ? worth : trailing_bytes;
    } else if (driver_log_bytes(r->driver) <= r->config.checkpoint_bytes) {
        return;
    }
    if (driver_snapshot(r->driver, machine_durable(r->machine), trailing_bytes) !=
        HF_OK) {
        node_note(r, RAFTLOG_DEBUG,
                  "not truncating the log yet: a snapshot is in "
                  "progress");
    }
}
