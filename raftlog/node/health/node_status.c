/* node_status.c: what a node says about itself and its cluster; see raftlog.h. */
#include "raftlog/node/node.h"
#include "proto/planted.h"
#include "raftlog/store/store.h"

struct machine *raftlog_machine(struct raftlog *r)
{
    return r->machine;
}

bool node_may_propose(const struct raftlog *r)
{
    return node_may(r, MAY_SERVE) && driver_serving(r->driver);
}

bool raftlog_serving(const struct raftlog *r)
{
    return node_may_propose(r) && !r->opening;
}

int64_t raftlog_clock_ms(const struct raftlog *r)
{
    return node_mono(r);
}

bool raftlog_may_read(const struct raftlog *r, int64_t since_ms)
{
    return raftlog_serving(r) &&
           (PLANTED(read_deposed) || driver_may_read(r->driver, since_ms));
}

bool raftlog_surely_leads(const struct raftlog *r)
{
    return raftlog_may_read(r, node_mono(r));
}

bool raftlog_is_followed(const struct raftlog *r)
{
    return raftlog_serving(r) && driver_is_followed(r->driver);
}

bool raftlog_may_show(const struct raftlog *r)
{
    return r->machine != NULL && node_may(r, MAY_READ_STALE);
}

int64_t raftlog_now_ms(const struct raftlog *r)
{
    /* Remembers what it gave out; a caller sees only that time never goes back. */
    struct cluster_time *t = (struct cluster_time *)(uintptr_t)&r->time;

    return cluster_time_now(t, node_wall(r), node_mono(r));
}

bool raftlog_hands_over(const struct raftlog *r)
{
    bool known = r->leader_id != 0 && r->leader_id != r->raft_id;

    if (!r->handing_over || r->serving || r->driver == NULL || r->machine == NULL ||
        node_mono(r) - r->resigned_ms > NODE_SUCCESSOR_MS) {
        return false;
    }
    /* It serves when the first entry of its term is committed. */
    return !known || machine_applied_term(r->machine) < driver_term(r->driver);
}

/* A node that has stopped still knows who led last. */
const char *raftlog_leader_address(const struct raftlog *r, uint64_t *node)
{
    if (r->leader_id == 0 ||
        (r->driver != NULL && driver_leader(r->driver) != r->leader_id)) {
        *node = 0;
        return "";
    }
    *node = r->leader.node;
    return r->leader.client_address;
}

static const char *state_name(const struct raftlog *r)
{
    if (node_is_stopping(r)) {
        return "stopping";
    }
    if (node_is_blank(r)) {
        return unloadable_waits(r) ? "damaged" : "blank";
    }
    if (node_is_removed(r)) {
        return "removed";
    }
    if (node_is_rolled_back(r)) {
        return "outdated";
    }
    if (node_is_damaged(r)) {
        return "damaged";
    }
    if (node_is_halted(r)) {
        return "halted";
    }
    if (roster_find(driver_membership(r->driver), r->raft_id) == NULL ||
        replica_receiving(r) != 0) {
        return "joining";
    }
    switch (driver_role(r->driver)) {
    case DRIVER_LEADER:
        return "leader";
    case DRIVER_CANDIDATE:
        return "candidate";
    case DRIVER_FOLLOWER:
        break;
    }
    return "follower";
}

static uint8_t security_of(const struct raftlog *r, uint64_t raft_id)
{
    const struct peer_report *p = report_fresh(r, raft_id);

    if (raft_id == r->raft_id) {
        return r->security;
    }
    return p != NULL ? p->security : 0;
}

static void status_members(const struct raftlog *r, struct raftlog_status *out)
{
    /* The addresses that are lent out are kept in the node. */
    struct roster_entry *entries = ((struct raftlog *)(uintptr_t)r)->status_members;
    const struct membership *m = driver_membership(r->driver);
    bool leads = node_leads(r);
    uint32_t i;

    for (i = 0; i < m->count && out->member_count < RAFTLOG_PEERS_MAX; i++) {
        struct roster_entry *e = &entries[out->member_count];
        struct op_member *member = &out->members[out->member_count];

        if (roster_parse(&m->members[i], e) != HF_OK) {
            continue;
        }
        member->node = e->node;
        member->role = e->role == MEMBER_VOTER     ? NODE_VOTER
                       : e->role == MEMBER_STANDBY ? NODE_STANDBY
                                                   : NODE_SPARE;
        member->peer_address = slice_text(e->peer_address);
        member->client_address = slice_text(e->client_address);
        member->match = leads ? driver_match(r->driver, e->raft_id) : 0;
        member->reachable = member_works((struct raftlog *)(uintptr_t)r, &m->members[i]);
        member->condition = member_condition((struct raftlog *)(uintptr_t)r, &m->members[i]);
        member->security = security_of(r, e->raft_id);
        out->member_count++;
    }
}

const char *raftlog_problem(const struct raftlog *r)
{
    if (chain_is_undecided(r)) {
        return "has come to another outcome than a peer, and no majority shows which state is "
               "damaged: see its log";
    }
    if (agreement_is_split(r)) {
        return "has another state than a peer, and fills no new member until you remove the one "
               "that is damaged: see its log";
    }
    if (id_set_count(&r->repair.lost) > 0) {
        return "has a damaged message of which no node has a sound copy: its log names the "
               "message; remove it with 'holdfast job cancel'";
    }
    if (repair_is_pending(r)) {
        return "has a damaged message, and is asking the other nodes for a sound copy";
    }
    if (repair_wants_refill(r)) {
        return "has repaired a damaged message, and waits to be refilled";
    }
    if (avoid_rejects_requests(&r->halt.avoid)) {
        return "keeps a request in quarantine, because it has made the node fail";
    }
    if (r->space.problem[0] != '\0') {
        return r->space.problem;
    }
    return clock_watch_problem(r);
}

void raftlog_status(const struct raftlog *r, struct raftlog_status *out)
{
    memset(out, 0, sizeof *out);
    out->cluster_id = r->identity.cluster_id;
    out->state = state_name(r);
    out->applied = r->machine == NULL ? 0 : machine_applied(r->machine);
    out->store_bytes = r->machine == NULL ? 0 : machine_store_bytes(r->machine);
    out->seen_ms = r->machine == NULL ? 0 : seen_time_now(r->machine);
    out->digest_index = r->compare.index;
    out->digest = r->compare.value;
    out->disk_free_bytes = r->space.facts.free_bytes;
    out->disk_why = r->space.why;
    out->quarantined = r->halt.avoid.quarantine.count;
    out->foreign_peers = rivals_count(r);
    out->shrinks = r->shrink.count;
    out->entries = r->propose.entries;
    out->commands = r->propose.commands;
    out->in_flight = r->propose.in_flight;
    out->level = r->machine == NULL ? 0 : machine_level(r->machine);
    out->level_highest = LEVEL_HIGHEST;
    out->date_offset_ms = raftlog_date_offset_ms(r);
    out->quorum_age_ms = INT64_MAX;
    if (r->machine != NULL) {
        out->file_bytes = store_file_bytes(machine_store(r->machine));
        out->store_writes = machine_store_writes(r->machine);
        out->filed_writes = machine_filed_writes(r->machine);
        out->queue_memory = machine_queue_memory(r->machine);
    }
    if (r->disk != NULL) {
        out->log_writes = disk_posix_syncs(r->disk);
        out->log_write_us = disk_posix_sync_us(r->disk);
    }
    space_status(r, out);
    replica_status(r, out);
    if (r->net != NULL) {
        peer_net_traffic(r->net, &out->peer_in, &out->peer_out);
    }
    if (r->driver == NULL) {
        return;
    }
    out->term = driver_term(r->driver);
    out->commit = driver_commit(r->driver);
    out->last_index = driver_last_index(r->driver);
    out->first_index = driver_first_index(r->driver);
    out->log_bytes = driver_log_bytes(r->driver);
    out->log_memory = driver_cached_bytes(r->driver);
    out->quorum_age_ms = driver_quorum_age_ms(r->driver);
    out->condition = pace_condition(r, r->raft_id);
    out->sync_wait_ms = r->pace.facts.usual_ms[PACE_SYNC];
    out->apply_wait_ms = r->pace.facts.usual_ms[PACE_APPLY];
    out->cpu_wait_ms = r->pace.facts.usual_ms[PACE_CPU];
    out->link_wait_ms = r->pace.facts.usual_ms[PACE_LINK];
    member_health((struct raftlog *)(uintptr_t)r, &out->voters, &out->silent);
    status_members(r, out);
}
