/* life.c: see life.h. */
#include "raftlog/node/life.h"

#include "proto/check.h"
#include "raftlog/node/node.h"

#define TO(value)   LIFE_BIT(NODE_##value)
#define MAY(action) LIFE_BIT(MAY_##action)

#define EVERYTHING       (LIFE_BIT(NODE_ACTIONS) - 1U)
#define ALL_BUT(actions) (EVERYTHING & ~(actions))

/* The actions that need neither the network nor a running loop. */
#define LOCAL_WORK                                                                     \
    (MAY(RUN) | MAY(USE_LOG) | MAY(APPLY) | MAY(PASS_FAILURE) | MAY(READ_STALE))
/* What a stopping node has begun with its peers goes on until it closes. */
#define LAST_WORK (LOCAL_WORK | MAY(REPLICATE) | MAY(SEND_SNAPSHOT))
/* The actions with which a stopping node still counts towards a majority. */
#define QUORUM_WORK (MAY(HEAR_PEERS) | MAY(TICK_RAFT) | MAY(VOTE))

/* A damaged state must not reach clients or peers, nor be written into a new file. */
#define NEEDS_SOUND_STATE                                                              \
    (MAY(SERVE) | MAY(READ_STALE) | MAY(EXPORT) | MAY(COMPACT) | MAY(SEND_SNAPSHOT))
/* A halted node still votes, because its log is sound, and all nodes may be halted. */
#define NEEDS_PROGRESS (NEEDS_SOUND_STATE | MAY(PASS_FAILURE) | MAY(WATCH_MEMBERS))
/* A node does these actions on behalf of its cluster, so it must be a member. */
#define NEEDS_MEMBERSHIP                                                               \
    (MAY(TICK_RAFT) | MAY(VOTE) | MAY(RECOVER) | MAY(SEND_SNAPSHOT) |                  \
     MAY(WATCH_MEMBERS))
/* A disk that lost what it had confirmed must confirm nothing more. */
#define NEEDS_WHOLE_LOG (NEEDS_MEMBERSHIP | MAY(REPLICATE) | MAY(SERVE))
#define NEEDS_DRIVER                                                                   \
    (NEEDS_MEMBERSHIP | MAY(USE_LOG) | MAY(SERVE) | MAY(EXPORT) | MAY(CHECKPOINT) |    \
     MAY(RECEIVE_SNAPSHOT))

const struct life_table life_table = {
    .phase[NODE_STARTING] = {"starting", TO(RUNNING) | TO(FAILED), LOCAL_WORK},
    .phase[NODE_RUNNING] = {"running", TO(FINISHING) | TO(FAILED), EVERYTHING},
    .phase[NODE_FINISHING] = {"finishing", TO(HANDING_OVER) | TO(DRAINING) | TO(FAILED),
                              LAST_WORK | QUORUM_WORK | MAY(ADMIT_PEERS)},
    .phase[NODE_HANDING_OVER] = {"handing over", TO(DRAINING) | TO(FAILED),
                                 LAST_WORK | QUORUM_WORK | MAY(ADMIT_PEERS)},
    .phase[NODE_DRAINING] = {"draining", TO(FLUSHING) | TO(FAILED),
                             LAST_WORK | QUORUM_WORK},
    .phase[NODE_FLUSHING] = {"flushing", TO(CLOSING) | TO(FAILED), LAST_WORK},
    .phase[NODE_CLOSING] = {"closing", TO(STOPPED) | TO(FAILED), MAY(READ_STALE)},
    .phase[NODE_STOPPED] = {"stopped", 0, 0},
    /* A node that fails while it is closing still closes its handles. */
    .phase[NODE_FAILED] = {"failed", TO(STOPPED), 0},

    .trust[NODE_SOUND] = {"sound", TO(DIVERGED) | TO(HALTED), ALL_BUT(MAY(RECOVER))},
    .trust[NODE_DIVERGED] = {"diverged", 0,
                             ALL_BUT(NEEDS_SOUND_STATE | MAY(VOTE) | MAY(RECOVER))},
    .trust[NODE_HALTED] = {"halted", TO(SOUND) | TO(OVERTAKEN),
                           ALL_BUT(NEEDS_PROGRESS)},
    .trust[NODE_OVERTAKEN] = {"overtaken", TO(SOUND) | TO(HALTED),
                              ALL_BUT(NEEDS_PROGRESS)},

    .membership[NODE_BLANK_DISK] = {"blank", TO(UNCHECKED) | TO(MEMBER),
                                    ALL_BUT(NEEDS_DRIVER)},
    .membership[NODE_UNCHECKED] = {"unchecked",
                                   TO(MEMBER) | TO(REMOVED) | TO(ROLLED_BACK),
                                   ALL_BUT(MAY(VOTE))},
    .membership[NODE_MEMBER] = {"member", TO(REMOVED) | TO(ROLLED_BACK), EVERYTHING},
    .membership[NODE_REMOVED] = {"removed", TO(UNCHECKED) | TO(ROLLED_BACK_AND_REMOVED),
                                 ALL_BUT(NEEDS_MEMBERSHIP)},
    .membership[NODE_ROLLED_BACK] = {"rolled back", TO(ROLLED_BACK_AND_REMOVED),
                                     ALL_BUT(NEEDS_WHOLE_LOG)},
    .membership[NODE_ROLLED_BACK_AND_REMOVED] = {"rolled back and removed", 0,
                                                 ALL_BUT(NEEDS_WHOLE_LOG)},
};

bool life_permits(struct life life, enum node_action action)
{
    const uint32_t permitted = life_table.phase[life.phase].permits &
                               life_table.trust[life.trust].permits &
                               life_table.membership[life.membership].permits;

    return (permitted & LIFE_BIT(action)) != 0;
}

bool node_may(const struct raftlog *r, enum node_action action)
{
    return life_permits(r->life, action);
}

/* The driver decides on votes by itself, so it keeps a copy of this one permission. */
static void tell_driver(const struct raftlog *r)
{
    if (r->driver != NULL) {
        driver_abstain(r->driver, !node_may(r, MAY_VOTE));
    }
}

void node_set_phase(struct raftlog *r, enum node_phase phase)
{
    if (node_is_failed(r) && phase != NODE_STOPPED) {
        return;
    }
    CHECK((life_table.phase[r->life.phase].next & LIFE_BIT(phase)) != 0);
    r->life.phase = phase;
    tell_driver(r);
}

void node_set_trust(struct raftlog *r, enum node_trust trust)
{
    CHECK((life_table.trust[r->life.trust].next & LIFE_BIT(trust)) != 0);
    r->life.trust = trust;
    tell_driver(r);
}

void node_set_membership(struct raftlog *r, enum node_membership membership)
{
    CHECK((life_table.membership[r->life.membership].next & LIFE_BIT(membership)) != 0);
    r->life.membership = membership;
    tell_driver(r);
}

bool node_is_stopping(const struct raftlog *r)
{
    return r->life.phase >= NODE_FINISHING && r->life.phase <= NODE_STOPPED;
}

bool node_is_failed(const struct raftlog *r)
{
    return r->life.phase == NODE_FAILED;
}

bool node_is_damaged(const struct raftlog *r)
{
    return r->life.trust == NODE_DIVERGED || r->life.trust == NODE_OVERTAKEN;
}

bool node_is_halted(const struct raftlog *r)
{
    return r->life.trust == NODE_HALTED || r->life.trust == NODE_OVERTAKEN;
}

bool node_is_blank(const struct raftlog *r)
{
    return r->life.membership == NODE_BLANK_DISK;
}

bool node_is_removed(const struct raftlog *r)
{
    return r->life.membership == NODE_REMOVED ||
           r->life.membership == NODE_ROLLED_BACK_AND_REMOVED;
}

bool node_is_rolled_back(const struct raftlog *r)
{
    return r->life.membership == NODE_ROLLED_BACK ||
           r->life.membership == NODE_ROLLED_BACK_AND_REMOVED;
}
