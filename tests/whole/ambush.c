/* ambush.c: see ambush.h. */
#include "tests/whole/ambush.h"
#include "tests/whole/damage.h"
#include "tests/whole/ledger.h"

#include "raftlog/node/node.h"
#include "tests/lib/probe.h"

/* The fault that waits for the next permission to discard a state. */
static struct fault *waiting;

static struct task *take_away(struct fault *cause, unsigned host, int lasts_ms)
{
    static const struct kind ways[] = {{"a kill", fault_kill, 0, false},
                                       {"a frozen process", fault_freeze, 0, false},
                                       {"a partition", fault_partition, 0, true}};
    struct fault *f = clockwork_alloc(sizeof *f);

    f->chance = chance_of(chance_draw(&cause->chance), 'f');
    f->kind = &PICK(&f->chance, ways);
    f->host = host;
    f->lasts_ms = lasts_ms;
    return fault_start(f);
}

static unsigned other_follower(unsigned host)
{
    do {
        host = 1 + host % scene.nodes;
    } while (host == host_leader());
    return host;
}

void ambush_beside_absence(struct fault *f)
{
    const int away_ms = 7000 + scene.election_ms;
    const struct task *absence =
        take_away(f, other_follower(f->host), away_ms + f->lasts_ms + 3000);

    probe_pause(away_ms);
    fault_damage_bodies(f);
    fault_await(absence);
}

uint64_t __real_discard_permit(struct raftlog *r, const struct peer_link *l);
uint64_t __wrap_discard_permit(struct raftlog *r, const struct peer_link *l);

uint64_t __wrap_discard_permit(struct raftlog *r, const struct peer_link *l)
{
    const uint64_t kept_index = __real_discard_permit(r, l);

    if (kept_index != 0 && waiting != NULL) {
        waiting->host = (unsigned)identity_node_of(peer_link_raft_id(l));
        host_freeze(waiting->host, waiting->lasts_ms);
        waiting = NULL;
    }
    return kept_index;
}

/* The node reads its permission late, when the leader has changed or a third node is gone. */
void ambush_delay_permission(struct fault *f)
{
    const int64_t end = clockwork_now() + PATIENCE_OF_FAULT_MS;

    if (waiting != NULL || !fault_may_damage_bodies()) {
        return;
    }
    waiting = f;
    fault_damage_bodies(f);
    while (waiting == f && clockwork_now() < end) {
        probe_pause(100);
    }
    if (waiting == f) {
        waiting = NULL;
    } else if (chance_is(&f->chance, 400) && host_leader() != 0) {
        host_hand_over(host_leader(), other_follower(f->host));
    } else {
        fault_await(take_away(f, other_follower(f->host), f->lasts_ms + 2000));
    }
}
