/* health.c: see health.h. */
#include "proto/health.h"

#include "proto/op.h"

#include <inttypes.h>
#include <stdio.h>

static const struct health_condition conditions[] = {
    [CONDITION_OK] = {HEALTH_OK, "ok", "none", "healthy"},
    [CONDITION_CATCHING_UP] =
        {HEALTH_CATCHING_UP, "catching_up", "none",
         "catching up with the leader: wait before you stop another node"},
    [CONDITION_SLOW_SYNC] = {HEALTH_SLOW, "slow", "sync",
                             "slow: its log syncs take much longer than those of the "
                             "others: check its disk"},
    [CONDITION_SLOW_APPLY] = {HEALTH_SLOW, "slow", "apply",
                              "slow: it reads and applies much more slowly than the "
                              "others: check its disk and memory"},
    [CONDITION_SLOW_CPU] =
        {HEALTH_SLOW, "slow", "cpu",
         "slow: its event loop is often paused: check its CPU limit, load and memory"},
    [CONDITION_SLOW_LINK] = {HEALTH_SLOW, "slow", "link",
                             "slow: its round trips take much longer than those of the "
                             "others: check its network"},
    [CONDITION_STUCK_SYNC] = {HEALTH_STUCK, "stuck", "sync",
                              "stuck: a log sync has not finished for 10 s, or each "
                              "takes over 4 s: check its disk"},
    [CONDITION_STUCK_APPLY] = {HEALTH_STUCK, "stuck", "apply",
                               "stuck: reads or committed entries have waited for 10 "
                               "s: check its disk and memory"},
    [CONDITION_STUCK_CHECKPOINT] =
        {HEALTH_STUCK, "stuck", "checkpoint",
         "stuck: a checkpoint has not finished for a minute: check its disk"},
    [CONDITION_STUCK_BEHIND] =
        {HEALTH_STUCK, "stuck", "behind",
         "stuck: it is more than 10 s behind the leader: check its disk and network"},
};

const struct health_condition *health_condition(unsigned condition)
{
    return &conditions[condition < sizeof conditions / sizeof *conditions ? condition
                                                                          : 0];
}

static uint32_t majority(const struct health *h)
{
    return h->voters / 2 + 1;
}

bool health_serves(const struct health *h)
{
    return h->working >= majority(h);
}

uint32_t health_may_fail(const struct health *h)
{
    return h->working > majority(h) ? h->working - majority(h) : 0;
}

void health_sentence(const struct health *h, char *out, size_t size)
{
    uint32_t spare = health_may_fail(h);
    const char *others = h->working + h->lagging < h->voters
                             ? "start the others"
                             : "the others are stuck or catching up";

    if (!health_serves(h)) {
        (void)snprintf(
            out, size,
            "NO SERVICE: %" PRIu32 " of %" PRIu32 " voting nodes are healthy, %" PRIu32
            " "
            "are needed: %s%s",
            h->working, h->voters, majority(h), others,
            h->working + h->lagging < majority(h)
                ? "; if their disks are permanently lost, see 'holdfastd --rescue'"
                : "");
    } else if (h->working < h->voters && spare == 0) {
        (void)snprintf(out, size,
                       "DEGRADED: %" PRIu32 " of %" PRIu32
                       " voting nodes are healthy: one more "
                       "failure stops service: %s",
                       h->working, h->voters, others);
    } else if (h->working < h->voters) {
        (void)snprintf(out, size,
                       "DEGRADED: %" PRIu32 " of %" PRIu32 " voting nodes are healthy: "
                       "%" PRIu32 " more may fail without stopping service: %s",
                       h->working, h->voters, spare, others);
    } else if (h->voters == 1) {
        (void)snprintf(
            out, size,
            "DEGRADED: only 1 node votes: service stops if it fails: add two more "
            "('holdfast cluster add ID')");
    } else if (spare == 0) {
        (void)snprintf(out, size,
                       "DEGRADED: only %" PRIu32 " nodes vote: service stops if one of "
                       "them fails: add another ('holdfast cluster add ID')",
                       h->voters);
    } else {
        (void)snprintf(out, size, "%s", "");
    }
}

/* All gateways fail together, so only what stops sends counts. A follower that is stuck in a
 * checkpoint or in applying still stores entries. */
bool health_sends_are_stuck(const struct op_node_status_reply *leader)
{
    struct health storing = {0};
    bool sync_hangs = false;

    for (uint32_t i = 0; i < leader->member_count; i++) {
        const struct op_member *m = &leader->members[i];
        bool hangs = m->condition == CONDITION_STUCK_SYNC;

        if (m->node == leader->leader_id &&
            (hangs || m->condition == CONDITION_STUCK_APPLY)) {
            return true;
        }
        if (m->role == NODE_VOTER) {
            storing.voters++;
            storing.working += !hangs && (m->reachable || m->condition != CONDITION_OK);
            sync_hangs |= hangs;
        }
    }
    return sync_hangs && !health_serves(&storing);
}
