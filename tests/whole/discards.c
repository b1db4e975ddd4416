/* discards.c: see discards.h. */
#include "tests/whole/discards.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/host.h"

#include "raftlog/node/node.h"

#include <inttypes.h>
#include <sys/param.h>

#define LOOK_MS 100
/* A leader's decision can be this old when the node acts on it, and cannot know of later faults. */
#define DECISION_MS 3500
/* A peer that has lost its power counts as alive for this long. */
#define SILENCE_MS    2500
#define NEW_LEADER_MS (5000 - 2 * LOOK_MS)

struct host_view {
    struct disk_log log;
    struct disk_log
        former_log; /* Before a fault has replaced the disk, at replaced_ms. */
    int64_t replaced_ms;
    int64_t led_ms;     /* When it last heard a leader, or led. */
    int64_t running_ms; /* When it was last seen running as a member. */
};

static struct {
    unsigned nodes;
    struct verdict *verdict;
    struct host_view hosts[HOSTS_MAX + 1];
    struct disk_log committed;
    struct membership membership; /* As of that entry. */
    int64_t waited_ms; /* When a leader that had served for long was last seen. */
    uint64_t count;
} discards;

static struct disk_log log_up_to(const struct raftlog *r, uint64_t index)
{
    const uint64_t term = driver_entry_term(r->driver, index);

    return (struct disk_log){
        r->raft_id, term != 0 ? term : machine_applied_term(r->machine), index};
}

static void look_at(unsigned host)
{
    const struct raftlog *r = host_log(host);
    struct host_view *h = &discards.hosts[host];
    uint64_t commit;

    if (r == NULL || r->driver == NULL || !node_may(r, MAY_RUN)) {
        return;
    }
    h->log = log_up_to(r, driver_progress(r->driver).stored);
    if (node_may(r, MAY_REPLICATE)) {
        h->running_ms = clockwork_now();
        h->led_ms = MAX(h->led_ms, clockwork_now() - driver_leader_age_ms(r->driver));
    }
    commit =
        node_leads(r) ? driver_commit(r->driver) : driver_committed_here(r->driver);
    if (commit > discards.committed.index ||
        (commit == discards.committed.index && node_leads(r))) {
        discards.committed = log_up_to(r, commit);
        discards.membership = *driver_membership(r->driver);
    }
    if (raftlog_serving(r) && node_mono(r) - r->opening_ms >= NEW_LEADER_MS) {
        discards.waited_ms = clockwork_now();
    }
}

static void look_at_all(void)
{
    for (unsigned host = 1; host <= discards.nodes; host++) {
        look_at(host);
    }
}

static void on_look(void *ctx)
{
    look_at_all();
    clockwork_after(LOOK_MS, on_look, ctx);
}

void discards_init(unsigned nodes, struct verdict *v)
{
    discards.nodes = nodes;
    discards.verdict = v;
    clockwork_after(LOOK_MS, on_look, NULL);
}

void discards_note_end(unsigned host)
{
    look_at(host);
}

void __real_driver_close(struct driver *d);
void __wrap_driver_close(struct driver *d);

/* A node that stops in order may have stored entries since the last look. */
void __wrap_driver_close(struct driver *d)
{
    for (unsigned host = 1; host <= discards.nodes; host++) {
        const struct raftlog *r = host_log(host);

        if (r != NULL && r->driver == d) {
            discards.hosts[host].log = log_up_to(r, driver_progress(d).stored);
        }
    }
    __real_driver_close(d);
}

struct disk_log discards_log_of(unsigned host)
{
    look_at(host);
    return discards.hosts[host].log;
}

void discards_note_disk(unsigned host, struct disk_log log)
{
    struct host_view *h = &discards.hosts[host];

    h->former_log = h->log;
    h->replaced_ms = clockwork_now();
    h->log = log;
}

void discards_forget_all(void)
{
    memset(discards.hosts, 0, sizeof discards.hosts);
    discards.committed = (struct disk_log){0};
}

static bool has_everything(const struct disk_log *log, uint64_t raft_id)
{
    return log->raft_id == raft_id && log->index >= discards.committed.index &&
           log->term >= discards.committed.term;
}

static bool keeps_everything(const struct host_view *h, uint64_t raft_id)
{
    return has_everything(&h->log, raft_id) ||
           (clockwork_now() - h->replaced_ms <= DECISION_MS + SILENCE_MS &&
            has_everything(&h->former_log, raft_id));
}

void discards_judge(unsigned host, const struct raftlog *r)
{
    const struct membership *m = &discards.membership;
    const int64_t now = clockwork_now();
    uint32_t keeping = 0;
    uint32_t running = 0;

    look_at_all();
    discards.count++;
    discards.hosts[host] = (struct host_view){0};
    for (uint32_t i = 0; i < m->count; i++) {
        const uint64_t raft_id = m->members[i].raft_id;
        const struct host_view *h = &discards.hosts[identity_node_of(raft_id)];

        if (m->members[i].role == MEMBER_VOTER) {
            keeping += keeps_everything(h, raft_id);
            running +=
                now - h->running_ms <= DECISION_MS + SILENCE_MS &&
                now - h->led_ms <= DECISION_MS + SILENCE_MS + r->config.election_ms;
        }
    }
    if (keeping <= membership_voters(m) / 2) {
        violation(
            discards.verdict,
            "node %u discards its state, and only %u of %u voters keep entry %" PRIu64,
            host, keeping, membership_voters(m), discards.committed.index);
    } else if (running <= membership_voters(m) / 2) {
        violation(discards.verdict,
                  "node %u discards its state, and only %u of %u voters have been "
                  "running and connected",
                  host, running, membership_voters(m));
    } else if (r->driver != NULL && !node_is_rolled_back(r) &&
               now - discards.waited_ms > DECISION_MS) {
        violation(discards.verdict,
                  "node %u discards its state at the word of a new leader", host);
    }
}

uint64_t discards_count(void)
{
    return discards.count;
}
