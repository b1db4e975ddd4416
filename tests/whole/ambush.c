/* ambush.c: see ambush.h. */
#include "tests/whole/ambush.h"
#include "tests/whole/damage.h"
#include "tests/whole/disk.h"
#include "tests/whole/ledger.h"
#include "tests/whole/truth.h"

#include "raftlog/node/node.h"
#include "tests/lib/probe.h"

#define BUSY_PAUSE_MS 15

/* The fault that waits for the next permission to discard a state, and what it does then. */
static struct fault *waiting;
static void (*waiting_strike)(struct fault *f);

static struct fault *further_fault(struct fault *cause, unsigned host, int lasts_ms)
{
    struct fault *f = clockwork_alloc(sizeof *f);

    f->chance = chance_of(chance_draw(&cause->chance), 'f');
    f->host = host;
    f->lasts_ms = lasts_ms;
    return f;
}

static struct task *take_away(struct fault *cause, unsigned host, int lasts_ms)
{
    static const struct kind ways[] = {{"a kill", fault_kill, 0, false},
                                       {"a frozen process", fault_freeze, 0, false},
                                       {"a partition", fault_partition, 0, true}};
    struct fault *f = further_fault(cause, host, lasts_ms);

    f->kind = &PICK(&f->chance, ways);
    return fault_start(f);
}

unsigned ambush_other_follower(unsigned host)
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
        take_away(f, ambush_other_follower(f->host), away_ms + f->lasts_ms + 3000);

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
        waiting_strike(waiting);
        waiting = NULL;
    }
    return kept_index;
}

void ambush_watch_permission(struct fault *f, void (*strike)(struct fault *f))
{
    waiting = f;
    waiting_strike = strike;
}

void ambush_freeze_host(struct fault *f)
{
    host_freeze(f->host, f->lasts_ms);
}

/* The node reads its permission late, when the leader has changed or a third node is gone. */
void ambush_delay_permission(struct fault *f)
{
    const int64_t end = clockwork_now() + PATIENCE_OF_FAULT_MS;

    if (waiting != NULL || !fault_may_damage_bodies()) {
        return;
    }
    ambush_watch_permission(f, ambush_freeze_host);
    fault_damage_bodies(f);
    while (waiting == f && clockwork_now() < end) {
        probe_pause(100);
    }
    if (waiting == f) {
        waiting = NULL;
    } else if (chance_is(&f->chance, 400) && host_leader() != 0) {
        host_hand_over(host_leader(), ambush_other_follower(f->host));
    } else {
        fault_await(take_away(f, ambush_other_follower(f->host), f->lasts_ms + 2000));
    }
}

void ambush_damage_follower(unsigned host)
{
    fault_damage_next_message(1U << host);
    damage_verify(host);
}

/* The node's vote commits entries that the other followers get only a moment later. */
void ambush_beside_slow_disks(struct fault *f)
{
    const unsigned victim = ambush_other_follower(f->host);

    if (!fault_may_damage_bodies()) {
        return;
    }
    ledger_pace(BUSY_PAUSE_MS);
    for (unsigned host = 1; host <= scene.nodes; host++) {
        if (host != victim && host != host_leader()) {
            disk_delay(host, 1 + chance_below(&f->chance, scene.election_ms / 2), 0);
        }
    }
    ambush_damage_follower(victim);
    probe_pause(DISCARD_TURN_MS + f->lasts_ms);
    for (unsigned host = 1; host <= scene.nodes; host++) {
        disk_delay(host, 0, 0);
    }
}

/* The node holds the last sound copy of a message, and no other node knows that yet. */
void ambush_hide_damage(struct fault *f)
{
    const unsigned victim = ambush_other_follower(f->host);

    if (fault_may_damage_bodies()) {
        fault_damage_next_message(~(1U << victim));
        ambush_damage_follower(victim);
    }
}

/* One node does not hear how far the disk gets after its copy, and leads when the copy is back. */
void ambush_roll_back_unseen(struct fault *f)
{
    const unsigned victim = ambush_other_follower(f->host);
    const unsigned stranger = ambush_other_follower(victim);

    if (!fault_take_data(victim, HARM_LOST)) {
        return;
    }
    fault_cut_links(victim, 1U << stranger, 1U << stranger, true);
    damage_take_copy(victim);
    ledger_pace(BUSY_PAUSE_MS);
    probe_pause(1500 + (int)chance_below(&f->chance, 2000));
    host_hold(victim, true);
    host_kill(victim, false);
    fault_cut_links(victim, 1U << stranger, 1U << stranger, false);
    if (host_leader() != 0) {
        host_hand_over(host_leader(), stranger);
    }
    f->host = victim;
    fault_put_copy_back(f);
    host_hold(victim, false);
}

/* The request of a node that cannot load its state reaches the leader as it wakes, and another
 * follower has gone meanwhile. */
void ambush_sleep_before_permission(struct fault *f)
{
    const unsigned leader = host_leader();
    const unsigned victim = ambush_other_follower(f->host);
    const struct task *absence;

    if (leader == 0 || !fault_take_data(victim, HARM_LOST)) {
        return;
    }
    host_spoil_state(victim, true);
    host_kill(victim, false);
    host_start(victim);
    probe_pause((int)chance_below(&f->chance, 1200));
    f->host = leader;
    f->lasts_ms += 2 * DISCARD_TURN_MS;
    absence = take_away(f, ambush_other_follower(victim), f->lasts_ms + 3000);
    fault_sleep_one(f);
    fault_await(absence);
}

/* The cause ends while no node runs, so none of them sees that. */
void ambush_outlast_wrong_clocks(struct fault *f)
{
    static const struct kind kind = {"an error of clocks", fault_wrong_clocks, 0,
                                     false};
    struct fault *error = further_fault(f, f->host, f->lasts_ms + 5000);
    const struct task *task;

    error->kind = &kind;
    task = fault_start(error);
    probe_pause(f->lasts_ms);
    f->lasts_ms = MINUTE_MS;
    fault_stop_all(f);
    fault_await(task);
}
