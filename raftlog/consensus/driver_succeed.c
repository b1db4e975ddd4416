/* driver_succeed.c: a leader whose process has ended is replaced at once.
 *
 * Its connections close, and nobody listens on its port: the owner says so (driver_died).
 * That may be wrong, as behind a proxy, so nothing depends on it but time:
 *
 *     last heard --lease--> vote for others --turn--> ask for votes, every tick
 *
 * The leader counts on it that its followers vote for nobody else for driver_lease_ms after
 * they heard it (driver_may_read); they keep to that here, too. Asking begins with a
 * pre-vote, as ever, and who still hears the leader refuses it: no term is raised. So that
 * two candidates do not split the votes, each has its turn, by its number; the next one
 * comes when those before it are gone as well, or lack entries. Whatever goes wrong, the
 * ordinary election timeout goes on beside this. */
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
        (void)driver_stepped(d, core_campaign(d->core, driver_now_ms(d)));
    }
}

/* Every other voter's timer ends within two election timeouts. After that this node asks too,
 * because it may have the longest log. */
bool driver_yields(struct driver *d)
{
    if (d->campaign_ms <= d->leader_ms) {
        d->campaign_ms = driver_now_ms(d);
    }
    return d->stands_last &&
           driver_now_ms(d) - d->campaign_ms < 2 * (int64_t)d->config.election_ms;
}
