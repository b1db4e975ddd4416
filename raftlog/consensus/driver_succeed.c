/* driver_succeed.c: replace a leader whose process has ended, without waiting for an election
 * timeout.
 *
 * When a leader's process ends, its connections close and its port refuses new ones. The driver's
 * owner reports that with driver_died. The report may be wrong, for example behind a proxy, so it
 * only shortens waits, and safety does not depend on it.
 *
 * A leader answers reads on the assumption that its followers vote for nobody else for
 * driver_lease_ms after they heard it (driver_may_read). So a follower first lets that time pass.
 * It may then vote for others, and asks for votes itself when its turn has come. Turns go by Raft
 * id, so that two candidates do not split the votes.
 *
 * A campaign begins with a pre-vote, which a node that still hears the leader refuses. So a wrong
 * report raises no term. The ordinary election timeout keeps running in case anything
 * here fails. */
#include "raftlog/consensus/driver_state.h"

int64_t driver_lease_ms(const struct driver *d)
{
    return (int64_t)d->config.election_ms / 4;
}

void driver_died(struct driver *d, uint64_t raft_id)
{
    if (!d->failed && raft_id != 0 && core_role(d->core) == CORE_FOLLOWER &&
        core_leader(d->core) == raft_id) {
        d->dead_id = raft_id;
        d->dead_term = core_term(d->core);
        d->dead_heard_ms = d->leader_ms;
    }
}

/* How many other voters come before this node. */
static int64_t turn_of(const struct driver *d)
{
    int64_t turn = 0;

    for (uint32_t i = 0; i < d->membership.count; i++) {
        const struct member *m = &d->membership.members[i];

        turn += m->role == MEMBER_VOTER && m->raft_id != d->dead_id &&
                m->raft_id < d->config.raft_id;
    }
    return turn;
}

void driver_succeed(struct driver *d)
{
    int64_t election_ms = (int64_t)d->config.election_ms;
    int64_t waited = driver_now_ms(d) - d->dead_heard_ms - driver_lease_ms(d);

    if (d->dead_id == 0 || waited < 0) {
        return;
    }
    if (core_term(d->core) != d->dead_term || d->leader_ms != d->dead_heard_ms ||
        core_role(d->core) == CORE_LEADER || waited > election_ms) {
        d->dead_id = 0;
        return;
    }
    core_forget_leader(d->core, d->dead_id);
    if (waited >= turn_of(d) * election_ms / 10) {
        (void)driver_stepped(d, core_campaign(d->core, driver_core_ms(d)));
    }
}

/* Whether this slow or stuck node should let the others campaign first. Their timers all end
 * within two election timeouts. After that it campaigns too, because it may have the
 * longest log. */
bool driver_yields(struct driver *d)
{
    if (d->campaign_ms <= d->leader_ms) {
        d->campaign_ms = driver_now_ms(d);
    }
    return d->stands_last &&
           driver_now_ms(d) - d->campaign_ms < 2 * (int64_t)d->config.election_ms;
}
