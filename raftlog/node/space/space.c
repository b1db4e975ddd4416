/* space.c: see space.h.
 *
 * The rule is asked after each entry. The disk is measured each second, after each commit of the
 * store, and after every SPACE_LOOK_BYTES of entries, because a burst can use up the reserve within
 * a second. statvfs and holes may wait for a disk that hangs; so would a commit. */
#include "raftlog/node/node.h"

#include "proto/planted.h"
#include "raftlog/machine/lease/dead_letter.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/state.h"
#include "raftlog/machine/routing/backfill.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define SPACE_LOOK_BYTES SCALED(4u << 20)
/* This much log is kept for lagging followers even when space is scarce. */
#define TRAILING_BYTES SCALED(1u << 20)

bool space_has_room(const struct raftlog *r, uint64_t bytes)
{
    return r->space.facts.free_bytes >= r->config.disk_refuse_bytes + bytes;
}

uint64_t space_refill_bytes(const struct raftlog *r)
{
    return bytes_above(r->space.facts.free_bytes,
                       space_floor_bytes(&r->space.facts, 1));
}

bool space_is_scarce(const struct raftlog *r)
{
    return !space_has_room(r, shrink_copy_bytes(machine_store_bytes(r->machine)));
}

/* ---- whether sends are refused ---- */

/* Returns the number of a full voter for whose sake sends must be rejected, or 0. That is so if
 * the voters with room are no majority, because more sends would stop the full ones, and receives
 * and acks would end too. It is also so if the full voter is still repacking after a removal,
 * because sends would outrun it. */
static uint64_t full_voter_needed(const struct raftlog *r, bool *repacks)
{
    const struct membership *m = driver_membership(r->driver);
    uint32_t voters = 0;
    uint32_t with_room = 0;
    uint64_t full = 0;
    uint64_t repacking = 0;
    bool made_room = repacker_ran_lately(r);

    for (uint32_t i = 0; i < m->count; i++) {
        uint64_t raft_id = m->members[i].raft_id;
        const struct peer_report *p = report_fresh(r, raft_id);

        if (m->members[i].role != MEMBER_VOTER) {
            continue;
        }
        voters++;
        if (p != NULL && p->disk_full) {
            full = identity_node_of(raft_id);
            repacking = p->repacks ? full : repacking;
        } else if (p != NULL || raft_id == r->raft_id) {
            with_room++;
            made_room = made_room || (p != NULL && p->repacked);
        }
    }
    *repacks = repacking != 0 && made_room;
    if (*repacks) {
        return repacking;
    }
    return with_room > voters / 2 ? 0 : full;
}

/* Whether the voters that have more room than this full one are a majority. */
static bool may_stop(const struct raftlog *r, const struct peer_report *full)
{
    const struct membership *m = driver_membership(r->driver);
    uint32_t voters = 0;
    uint32_t roomier = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_fresh(r, m->members[i].raft_id);

        if (m->members[i].role == MEMBER_VOTER) {
            voters++;
            roomier += m->members[i].raft_id == r->raft_id ||
                       (p != NULL && (p->room.fullness < SPACE_FULL ||
                                      p->room.left_bytes > full->room.left_bytes));
        }
    }
    return roomier > voters / 2;
}

/* The room of the fullest follower without which there is no majority. The leader treats it as its
 * own, or leases and dead letters would stop that follower, and the cluster with it. */
static struct space_room needed_room(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    struct space_room room = SPACE_ROOM_AMPLE;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_fresh(r, m->members[i].raft_id);

        if (m->members[i].role == MEMBER_VOTER && p != NULL &&
            p->room.fullness >= SPACE_FULL && !may_stop(r, p)) {
            room.fullness = MAX(room.fullness, p->room.fullness);
            room.left_bytes = MIN(room.left_bytes, p->room.left_bytes);
        }
    }
    return room;
}

/* Set `why` to the reason why this node rejects sends, or to "". */
static void explain(struct raftlog *r, uint64_t full, bool repacks)
{
    if (r->space.disk_is_full) {
        (void)snprintf(
            r->space.why, sizeof r->space.why,
            "node %" PRIu64 " has %" PRIu64 " MiB free on its disk, and sends "
            "need %" PRIu64 " MiB (disk-refuse-bytes)",
            r->config.node,
            bytes_above(r->space.facts.free_bytes, r->space.facts.store.coming_bytes) >>
                20,
            r->config.disk_refuse_bytes >> 20);
    } else if (r->space.facts.is_low) {
        (void)snprintf(r->space.why, sizeof r->space.why,
                       "the state of node %" PRIu64 " has %" PRIu64
                       " MiB, the most that "
                       "quota-bytes and map-bytes allow for sends",
                       r->config.node, machine_store_bytes(r->machine) >> 20);
    } else if (full != 0) {
        (void)snprintf(r->space.why, sizeof r->space.why,
                       "the disk of node %" PRIu64 " is nearly full, and %s", full,
                       repacks ? "it is still making room"
                               : "the nodes with room are not a majority");
    } else {
        r->space.why[0] = '\0';
    }
}

void space_judge(struct raftlog *r)
{
    bool repacks = false;
    uint64_t full = r->driver != NULL ? full_voter_needed(r, &repacks) : 0;
    bool refused = r->space.why[0] != '\0';

    if (!node_may(r, MAY_RUN) || r->machine == NULL) {
        return;
    }
    r->space.facts.accepted_bytes =
        full == 0 ? UINT64_MAX
                  : MIN(r->space.facts.accepted_bytes, machine_store_bytes(r->machine));
    if (!r->space.disk_is_full && r->space.verdict.fullness >= SPACE_FULL) {
        r->second_ms = 0; /* the next tick tells the other nodes */
    }
    if (!r->space.facts.is_low) {
        r->space.low_index = machine_applied(r->machine);
    }
    r->space.disk_is_full = r->space.verdict.fullness >= SPACE_FULL;
    r->space.facts.is_low = r->space.disk_is_full || machine_store_full(r->machine);
    r->space.needed = node_leads(r) ? needed_room(r) : SPACE_ROOM_AMPLE;
    explain(r, node_leads(r) ? full : 0, repacks);
    if (!refused && r->space.why[0] != '\0') {
        node_note(r, RAFTLOG_WARN, "sends are rejected: %s; its data is in %.250s",
                  r->space.why, r->config.dir);
    } else if (refused && r->space.why[0] == '\0') {
        node_note(r, RAFTLOG_WARN,
                  "sends are accepted again: %" PRIu64 " MiB are free on the disk of "
                  "%.300s",
                  r->space.facts.free_bytes >> 20, r->config.dir);
    }
}

bool space_denies(const struct raftlog *r, enum space_use use)
{
    struct space_verdict verdict;

    if (r->space.why[0] == '\0' || use == SPACE_FOR_NOTHING) {
        return false;
    }
    if (r->machine == NULL) {
        return use < SPACE_FOR_FAILURE;
    }
    verdict = r->space.verdict;
    verdict.fullness = MAX(verdict.fullness, r->space.needed.fullness);
    verdict.left_bytes = raftlog_space_left_bytes(r);
    return space_rule_denies(&r->space.facts, &verdict, use);
}

static bool a_voter_denies_leases(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_fresh(r, m->members[i].raft_id);

        if (m->members[i].role == MEMBER_VOTER && p != NULL && p->denies_leases) {
            return true;
        }
    }
    return false;
}

/* In the last room, leases take whatever acks free. The same records can take many more pages on
 * another node, which would then grow until it stops. So a leader that is short of room itself
 * also denies the leases that any voter would deny. */
bool raftlog_lacks_space(const struct raftlog *r, enum space_use use)
{
    return space_denies(r, use) ||
           (use == SPACE_FOR_LEASE && space_denies(r, SPACE_FOR_FAILURE) &&
            r->driver != NULL && a_voter_denies_leases(r));
}

/* Whether the queue or its dead-letter queue has messages to deliver. If not, its leases must
 * expire even when space is short, or the queue could never be drained. */
static bool has_ready_messages(const struct machine *m, const struct queue *q)
{
    const struct queue *dead = dead_letter_queue(m, q);

    return queue_available(q) > 0 || (dead != NULL && queue_available(dead) > 0);
}

static enum fire_scope saving_scope(const struct raftlog *r, int64_t due_ms)
{
    return due_ms > raftlog_now_ms(r) ? FIRE_NOTHING : FIRE_SAVING;
}

static enum fire_scope scope_of_timers(const struct raftlog *r, uint32_t queue)
{
    const struct machine *m = r->machine;
    const struct queue *q;

    if (queue == 0 && m != NULL && raftlog_lacks_space(r, SPACE_FOR_ROUTING)) {
        return saving_scope(r, due_next_saving_chore_ms(m));
    }
    q = raftlog_lacks_space(r, SPACE_FOR_FAILURE) ? queue_find_number(&m->queues, queue)
                                                  : NULL;
    if (q == NULL || (q->flags & QUEUE_DELETED) != 0) {
        return FIRE_ALL;
    }
    if (q->config.value[QUEUE_on_expire] == EXPIRE_DEAD_LETTERS &&
        (q->flags & QUEUE_SWEEPING) == 0) {
        return FIRE_NOTHING;
    }
    return raftlog_lacks_space(r, SPACE_FOR_LEASE) && has_ready_messages(m, q)
               ? saving_scope(r, due_next_saving_ms(m, q))
               : FIRE_ALL;
}

/* While sends are rejected, a consumer group that is behind copies only what it consumes. */
enum fire_scope raftlog_fire_scope(const struct raftlog *r, uint32_t queue)
{
    const enum fire_scope scope = scope_of_timers(r, queue);
    const struct queue *q = r->machine != NULL && raftlog_lacks_space(r, SPACE_FOR_SEND)
                                ? queue_find_number(&r->machine->queues, queue)
                                : NULL;

    return scope == FIRE_ALL && q != NULL && group_state_has_gap(q) &&
                   !due_ends_leases(r->machine, q, r->machine->now_ms)
               ? FIRE_SAVING
               : scope;
}

uint64_t raftlog_space_left_bytes(const struct raftlog *r)
{
    return MIN(r->space.verdict.left_bytes, r->space.needed.left_bytes);
}

void raftlog_note_removal(struct raftlog *r)
{
    r->space.removal_index = machine_applied(r->machine);
}

uint64_t raftlog_excess_bytes(const struct raftlog *r)
{
    uint64_t excess;

    if (machine_durable(r->machine) < r->space.removal_index) {
        return 0;
    }
    excess =
        MAX(machine_store_excess_bytes(r->machine), r->space.verdict.lacking_bytes);
    /* A smaller state also helps a follower, and lets a file with free pages shrink. */
    if (excess == 0 && raftlog_lacks_space(r, SPACE_FOR_SEND) &&
        !machine_store_full(r->machine)) {
        excess = machine_store_bytes(r->machine) / 16;
    }
    return excess;
}

/* ---- looking ---- */

static bool measure(struct raftlog *r)
{
    struct space_facts *f = &r->space.facts;

    if (disk_posix_free_bytes(r->disk, &f->free_bytes) != HF_OK) {
        node_fatal(r, "the data directory cannot be examined", "statvfs failed",
                   "check the disk");
        return false;
    }
    r->space.unseen_bytes = 0;
    f->file_disk_bytes = store_disk_bytes(machine_store(r->machine));
    /* LMDB reuses the oldest pages first, so a burst could fill all holes within the pause. */
    f->may_punch = node_mono(r) >= r->space.punch_ms ||
                   (f->free_bytes < space_floor_bytes(f, 1) &&
                    r->space.punched_index != machine_durable(r->machine));
    if (r->driver != NULL) {
        f->old_log_bytes = bytes_above(
            driver_bytes_above(r->driver, driver_first_index(r->driver) - 1),
            driver_bytes_above(r->driver, machine_applied(r->machine)));
    }
    return true;
}

/* Update the facts and the verdict. The disk is measured if `measures` is set or the store has
 * committed, and the result says whether it was. */
static bool ask_rule(struct raftlog *r, bool measures)
{
    struct space *s = &r->space;
    const uint64_t commits = s->facts.store.commits;

    s->facts.store = store_sizes(machine_store(r->machine));
    s->facts.may_checkpoint = applier_has_changes(r);
    measures = (measures || s->facts.store.commits != commits) && measure(r);
    s->verdict = space_rule(&s->facts);
    return measures;
}

/* Sends are rejected at once, but accepted again only each second. */
static void look(struct raftlog *r, bool measures)
{
    if (!node_may(r, MAY_RUN)) {
        return;
    }
    (void)ask_rule(r, measures);
    if ((!r->space.disk_is_full && r->space.verdict.fullness >= SPACE_FULL) ||
        (!r->space.facts.is_low && machine_store_full(r->machine))) {
        space_judge(r);
    }
    r->space.facts.exhausted_bytes =
        raftlog_lacks_space(r, SPACE_FOR_FAILURE)
            ? MIN(r->space.facts.exhausted_bytes, machine_store_bytes(r->machine))
            : UINT64_MAX;
}

bool space_fits_export(struct raftlog *r)
{
    look(r, true);
    return space_has_room(r, machine_store_bytes(r->machine));
}

void space_applied(struct raftlog *r, uint64_t entry_bytes)
{
    struct space *s = &r->space;

    s->unseen_bytes += entry_bytes;
    look(r, s->unseen_bytes >= SPACE_LOOK_BYTES);
    if (s->facts.store.copied_bytes > s->verdict.writable_bytes / 4 &&
        store_commit_filed(machine_store(r->machine)) == HF_OK) {
        look(r, false); /* Only a commit shows how many pages were copied. */
    }
}

void space_received(struct raftlog *r, uint64_t bytes)
{
    r->space.unseen_bytes += bytes;
    if (r->space.unseen_bytes < SPACE_LOOK_BYTES) {
        return;
    }
    look(r, true);
    if (r->space.facts.free_bytes < r->config.disk_stop_bytes) {
        space_cut_log(
            r); /* Its old log counts as room, so it must become room in time. */
    }
}

static void punch_holes(struct raftlog *r)
{
    r->space.punches++;
    if (!store_punch_holes(machine_store(r->machine))) {
        r->space.punch_ms = node_mono(r) + NODE_SECOND_MS;
        r->space.punched_index = r->space.pass_index;
        r->space.pass_index = machine_durable(r->machine);
    }
}

void space_open(struct raftlog *r)
{
    struct space *s = &r->space;

    s->facts.refuse_bytes = r->config.disk_refuse_bytes;
    s->facts.stop_bytes = r->config.disk_stop_bytes;
    s->facts.quota_bytes = r->config.quota_bytes;
    s->facts.accepted_bytes = machine_store_bytes(r->machine);
    s->facts.exhausted_bytes = UINT64_MAX;
    s->needed = SPACE_ROOM_AMPLE;
    while (ask_rule(r, true) && s->verdict.punch &&
           s->verdict.pressure == PRESSURE_STALL) {
        punch_holes(r);
    }
    s->started_full =
        r->life.phase == NODE_STARTING && s->facts.free_bytes < s->facts.stop_bytes;
}

/* Whether a shrink, a backup or a refill has a file. Such files change the free space without any
 * commit of the store. */
static bool jobs_have_files(const struct raftlog *r)
{
    return r->shrink.phase != SHRINK_IDLE || r->exports.copy != NULL || replica_busy(r);
}

bool space_is_used_up(const struct raftlog *r)
{
    return r->space.verdict.fullness == SPACE_NONE && !jobs_have_files(r);
}

void space_tick(struct raftlog *r)
{
    const struct space_verdict *v = &r->space.verdict;

    if (v->punch && node_may(r, MAY_RUN)) {
        punch_holes(r);
    }
    look(r, v->punch || jobs_have_files(r));
    if (!node_may(r, MAY_USE_LOG)) {
        return;
    }
    readers_yield(r, YIELD_DISK);
    if (v->pressure >= PRESSURE_READERS && r->space.facts.store.view_is_oldest) {
        readers_yield(r, YIELD_PAGES);
    }
    repacker_tick(r);
    (void)replay_size_step(r); /* Only a stop waits for its end. */
}

void space_status(const struct raftlog *r, struct raftlog_status *out)
{
    out->held_bytes = r->space.facts.store.held_bytes;
    out->stalls = r->space.stalls;
}

static void stop_node(struct raftlog *r)
{
    char why[512];

    (void)snprintf(why, sizeof why,
                   "%" PRIu64 " MiB are free on the disk of %.300s, and "
                   "disk-stop-bytes requires %" PRIu64 " MiB",
                   r->space.facts.free_bytes >> 20, r->config.dir,
                   r->config.disk_stop_bytes >> 20);
    node_fatal(r, "the disk is full", why, "free disk space, then restart the node");
}

void space_watch(struct raftlog *r)
{
    look(r, true);
    space_judge(r);
    if (space_is_used_up(r) && !replay_size_step(r) && !outgrown_awaits_leader(r)) {
        stop_node(r);
    }
}

/* ---- the log ---- */

void space_cut_log(struct raftlog *r)
{
    uint64_t trailing_bytes = r->config.trailing_bytes;

    /* After a start, the state is ahead of what the log knows to be committed. */
    if (!node_may(r, MAY_CHECKPOINT) ||
        machine_durable(r->machine) > driver_commit(r->driver)) {
        return;
    }
    if (outgrown_needs_log_cut(r)) {
        trailing_bytes = 0;
    } else if (space_is_scarce(r)) {
        /* For a follower that lags, a small state is as cheap as a long log. */
        uint64_t worth = r->space.verdict.fullness < SPACE_CRITICAL
                             ? machine_store_bytes(r->machine)
                             : 0;

        trailing_bytes = MIN(trailing_bytes, MAX(worth, TRAILING_BYTES));
    } else if (driver_log_bytes(r->driver) <= r->config.checkpoint_bytes ||
               (chain_is_contested(r) && !PLANTED(contested_log_cut))) {
        return;
    }
    if (driver_snapshot(r->driver, machine_durable(r->machine), trailing_bytes) !=
        HF_OK) {
        node_note(r, RAFTLOG_DEBUG,
                  "not truncating the log yet: a snapshot is in "
                  "progress");
    }
}
