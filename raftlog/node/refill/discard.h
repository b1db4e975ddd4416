/* discard.h: how a node discards its state. discard_rule.h decides when it may.
 *
 * The node names its cause in its reports, and the leader answers with its permission in its own
 * (report.c). A node whose state cannot be loaded asks by a request to join instead (join.h). The
 * node then takes a new disk id and ends. Its next start empties the directory, and it joins again
 * like any node with an empty disk. */
#ifndef HF_RAFTLOG_DISCARD_H
#define HF_RAFTLOG_DISCARD_H

#include "raftlog/node/refill/discard_rule.h"
#include "raftlog/raftlog.h"

struct peer_link;

struct discard {
    /* The last node that this leader has permitted to discard its state, and when. */
    uint64_t permitted_id;
    int64_t permitted_ms;
    uint64_t commits
        [2]; /* The commit index at the last two whole seconds, the newer first. */
    int64_t paused_until_ms;
    /* The wall clock minus the monotonic one, which stops while the machine sleeps. */
    int64_t wall_lead_ms;
    int64_t woke_ms; /* When that last grew by a jump; 0 = never. */
};

/* Compare the two clocks, to learn whether the machine has slept since the last call. */
void discard_notice_sleep(struct raftlog *r);

/* ---- the leader ---- */

/* Each second, before the reports. */
void discard_second(struct raftlog *r);
/* If the node at the other end of this link may discard its state, for the cause that it has
 * reported, returns the last entry that the others keep. Otherwise returns 0. */
uint64_t discard_permit(struct raftlog *r, const struct peer_link *l);
/* The same for a member that asks to join because it cannot load its state. */
bool discard_permit_unloadable(struct raftlog *r, uint64_t raft_id);

/* ---- the node ---- */

/* If the permission holds, the process ends. */
void discard_hear_permission(struct raftlog *r,
                             const struct discard_permission *permission);
/* Whether this node drops the messages of Raft, because it is about to discard its state. */
bool discard_is_paused(const struct raftlog *r);

#endif
