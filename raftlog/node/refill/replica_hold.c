/* replica_hold.c: keep the log that a refilled node needs.
 *
 * While a large state is on its way, more may be logged than is kept for followers that lag, and
 * the refill would have to begin again. So every node keeps the log after that state until the
 * receiver has caught up, because any of them may be the leader by then.
 *
 * A hold also ends when the receiver has not come closer for a minute, when it gives up a
 * transfer, or when the disk is full. */
#include "raftlog/node/node.h"

/* After a transfer has failed, its hold lasts this long, so that another sender can continue. */
#define RESUME_MS 5000

static struct replica_hold *hold_find(struct raftlog *r, uint64_t raft_id)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (r->replica.holds[i].raft_id == raft_id) {
            return &r->replica.holds[i];
        }
    }
    return NULL;
}

static void holds_apply(struct raftlog *r)
{
    uint64_t lowest = 0;

    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct replica_hold *h = &r->replica.holds[i];

        /* A hold is useless if the log has already been cut beyond its index. */
        if (h->raft_id != 0 && h->index + 1 >= driver_first_index(r->driver) &&
            (lowest == 0 || h->index < lowest)) {
            lowest = h->index;
        }
    }
    driver_hold(r->driver, lowest);
}

static void hold_set(struct raftlog *r, uint64_t raft_id, uint64_t index)
{
    struct replica_hold *h = hold_find(r, raft_id);

    h = h != NULL ? h : hold_find(r, 0);
    if (h != NULL) {
        *h = (struct replica_hold){.raft_id = raft_id,
                                   .index = index,
                                   .lag_bytes = UINT64_MAX,
                                   .until_ms = node_mono(r) + REPLICA_STUCK_MS};
    }
}

void replica_hold(struct raftlog *r, uint64_t raft_id, uint64_t index)
{
    hold_set(r, raft_id, index);
    holds_apply(r);
}

void replica_hold_end(struct raftlog *r, uint64_t raft_id)
{
    struct replica_hold *h = hold_find(r, raft_id);

    if (h != NULL) {
        h->raft_id = 0;
    }
}

/* Move a hold forward, for a node that has installed its state and reports `applied`. Returns
 * false if the node has caught up. */
static bool hold_follow(struct raftlog *r, struct replica_hold *h, uint64_t applied)
{
    uint64_t own = driver_applied(r->driver);
    uint64_t lag_bytes;

    if (applied >= own || (h->goal != 0 && applied >= h->goal)) {
        return false;
    }
    if (applied == h->index) {
        return true;
    }
    h->index = applied;
    /* If the node's next report has reached this index, it lags by a second at most. */
    h->goal = own;
    lag_bytes = driver_bytes_above(r->driver, applied);
    if (lag_bytes < h->lag_bytes) {
        h->lag_bytes = lag_bytes;
        h->until_ms = node_mono(r) + REPLICA_STUCK_MS;
    }
    return true;
}

static bool hold_lasts(struct raftlog *r, struct replica_hold *h)
{
    const struct peer_report *p = report_of(r, h->raft_id);

    if (node_mono(r) >= h->until_ms || r->space.verdict.fullness >= SPACE_FULL ||
        roster_find(driver_membership(r->driver), h->raft_id) == NULL) {
        return false;
    }
    if (p != NULL && h->receiving && p->refill_index == 0 && p->applied < h->index) {
        h->until_ms = node_mono(r) + RESUME_MS;
    }
    h->receiving = p != NULL && p->refill_index != 0;
    return p == NULL || p->refill_index != 0 || p->applied < h->index ||
           hold_follow(r, h, p->applied);
}

void replica_hold_tick(struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_fresh(r, m->members[i].raft_id);

        if (p != NULL && p->refill_index != 0) {
            hold_set(r, p->raft_id, p->refill_index);
        }
    }
    if (replica_sends(r) && !transfer_out_ends(r->replica.out.transfer)) {
        hold_set(r, r->replica.out.to, r->replica.out.index);
    }
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct replica_hold *h = &r->replica.holds[i];

        if (h->raft_id != 0 && !hold_lasts(r, h)) {
            h->raft_id = 0;
        }
    }
    holds_apply(r);
}
