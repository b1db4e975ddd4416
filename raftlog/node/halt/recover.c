/* recover.c: the recovery, in which a halted Raft leader logs a SKIP. See halt.h.
 *
 * Skipping a command loses nothing only if no node has ever applied it, because such a node may have
 * confirmed it, and later commands too. So every voter must say in the leader's own term that it is
 * halted. A voter in that term no longer leads, and cannot confirm anything afterwards: as a later
 * leader it would first have to apply the SKIP. The operator can overrule a voter that is silent, but
 * never one that is past the failure.
 *
 * The leader needs no operator if all voters name the same command and the same queue or topic, and
 * none knows an obstacle. One obstacle is that something is frozen, so an unattended cluster freezes at
 * most one queue. */
#include "raftlog/node/node.h"

#include "raftlog/machine/frozen/frozen.h"

#include <inttypes.h>
#include <stdio.h>

/* The CLI repeats its request well within this time. */
#define WANTS_TO_LEAD_MS 1000
/* This ends the reason of a SKIP for which no operator has asked. */
#define AUTOMATIC ", frozen automatically"

static bool is_later(const struct failure *a, const struct failure *b)
{
    if (a->index != b->index) {
        return a->index > b->index;
    }
    return a->in_command && (!b->in_command || a->command > b->command);
}

/* A node that failed at an earlier place has a fault of its own, and is refilled afterwards. */
const struct failure *recover_target(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    const struct failure *target = &r->halt.failure;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct failure *f = halt_failure_of(r, m->members[i].raft_id);

        if (m->members[i].role == MEMBER_VOTER && f != NULL && is_later(f, target)) {
            target = f;
        }
    }
    return target;
}

bool recover_may_lose(const struct raftlog *r, const struct failure *target)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const uint64_t raft_id = m->members[i].raft_id;
        const struct failure *f = halt_failure_of(r, raft_id);

        if (f != NULL && failure_is_same_command(f, target) &&
            (raft_id == r->raft_id ? r->halt.was_applied_before
                                   : report_of(r, raft_id)->halt.was_applied_before)) {
            return true;
        }
    }
    return false;
}

/* Returns HF_E_UNAVAILABLE if the recovery must wait for this voter. */
static int check_voter(const struct raftlog *r, uint64_t raft_id, bool force, char *why)
{
    const struct peer_report *p = report_fresh(r, raft_id);
    const uint64_t node = identity_node_of(raft_id);

    /* The voter's word on whether the entry was applied before counts once it has scanned the log. */
    if (force || (p != NULL && halt_failure_of(r, raft_id) != NULL &&
                  p->halt.term == driver_term(r->driver) &&
                  p->halt.commit >= driver_commit(r->driver))) {
        return HF_OK;
    }
    (void)snprintf(
        why, RAFTLOG_ADVICE_BYTES,
        "node %" PRIu64 " %s. If it cannot come soon, run 'holdfast cluster recover "
        "--force': that loses nothing unless this one node got past the failure",
        node,
        p == NULL ? "does not respond: start it"
                  : "has not reached the failure yet: wait for it");
    return HF_E_UNAVAILABLE;
}

static int check_voters(const struct raftlog *r, bool force, char *why)
{
    const struct membership *m = driver_membership(r->driver);
    int rc = HF_OK;

    for (uint32_t i = 0; i < m->count && rc == HF_OK; i++) {
        if (m->members[i].role == MEMBER_VOTER && m->members[i].raft_id != r->raft_id) {
            rc = check_voter(r, m->members[i].raft_id, force, why);
        }
    }
    return rc;
}

/* The operator may reach only this node, so it asks the leader to hand over. */
static int check_self(struct raftlog *r, char *why)
{
    const bool has_asked = node_mono(r) < r->halt.wants_to_lead_until_ms;
    uint64_t overtaker;

    if (!node_may(r, MAY_RECOVER)) {
        (void)snprintf(why, RAFTLOG_ADVICE_BYTES, "this node is not halted");
        return HF_E_UNAVAILABLE;
    }
    overtaker = halt_overtaker(r);
    if (overtaker != 0) {
        (void)snprintf(why, RAFTLOG_ADVICE_BYTES,
                       "node %" PRIu64
                       " got past the failure, so nothing needs to be skipped, "
                       "and the halted nodes follow it",
                       identity_node_of(overtaker));
        return HF_E_UNAVAILABLE;
    }
    r->halt.wants_to_lead_until_ms = node_mono(r) + WANTS_TO_LEAD_MS;
    if (node_leads(r)) {
        return HF_OK;
    }
    if (!has_asked) {
        report_all(r);
    }
    (void)snprintf(
        why, RAFTLOG_ADVICE_BYTES,
        "the halted nodes have not elected a leader yet: a majority of the nodes "
        "must be running");
    return HF_E_UNAVAILABLE;
}

/* A halted node sends no snapshot, so voters that need one cannot help to commit anything. */
static bool lacks_majority_for_good(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    uint32_t able = 0;
    uint32_t lacking = 0;

    for (uint32_t i = 0; i < m->count; i++) {
        const uint64_t raft_id = m->members[i].raft_id;

        if (m->members[i].role != MEMBER_VOTER) {
            continue;
        }
        if (raft_id != r->raft_id && driver_lacks_state(r->driver, raft_id)) {
            lacking++;
        } else if (raft_id == r->raft_id || report_fresh(r, raft_id) != NULL) {
            able++;
        }
    }
    return lacking > 0 && able <= membership_voters(m) / 2;
}

static int check_log(const struct raftlog *r, const struct failure *target,
                     bool accept_loss, char *why)
{
    const struct halt *h = &r->halt;

    if (lacks_majority_for_good(r)) {
        (void)snprintf(
            why, RAFTLOG_ADVICE_BYTES,
            "too few of the running nodes have the log up to the failure: start the "
            "others; if their disks are lost, see 'holdfastd --rescue'");
        return HF_E_UNAVAILABLE;
    }
    if (h->recovery.done != NULL || h->scanned_index < driver_last_index(r->driver)) {
        (void)snprintf(why, RAFTLOG_ADVICE_BYTES,
                       "the log is not committed and read to its end yet: try again");
        return HF_E_UNAVAILABLE;
    }
    if (target->in_skip) {
        (void)snprintf(
            why, RAFTLOG_ADVICE_BYTES,
            "the recovery itself has failed: install a release that corrects the "
            "bug, or restore the archive");
        return HF_E_CONFLICT;
    }
    if (target->in_command &&
        skip_list_has(&h->skips, target->index, target->command)) {
        (void)snprintf(why, RAFTLOG_ADVICE_BYTES,
                       "the cluster was already recovered, and the nodes are going on");
        return HF_E_UNAVAILABLE;
    }
    if (recover_may_lose(r, target) && !accept_loss) {
        (void)snprintf(
            why, RAFTLOG_ADVICE_BYTES,
            "an earlier process applied entry %" PRIu64
            ", so skipping it can undo confirmed requests. Start every node that is "
            "down. If the nodes were upgraded, start the previous version. Only if "
            "neither helps, add --accept-loss",
            target->index);
        return HF_E_CONFLICT;
    }
    return HF_OK;
}

static void on_applied(void *ctx, int status)
{
    (void)ctx;
    (void)status;
}

/* The entry is stamped with the time of the state, so that it does not move cluster time. */
static int submit(struct raftlog *r, const struct skip *skip)
{
    struct entry_builder entry = {.date_offset_ms = date_offset_ms(r->machine)};
    int rc = skip_add_to_entry(skip, &entry);

    if (rc == HF_OK) {
        entry_seal(&entry, machine_cluster_ms(r->machine));
        rc = driver_submit_unapplied(
            r->driver, slice_of(entry.buffer.data, entry.buffer.len), on_applied, NULL);
    }
    op_buffer_done(&entry.buffer);
    return rc == HF_E_NOT_LEADER ? HF_E_UNAVAILABLE : rc;
}

static int begin(struct raftlog *r, struct raftlog_recovery how,
                 struct raftlog_failure *result)
{
    const struct failure *target;
    char effect[SKIP_EFFECT_BYTES];
    struct skip skip;
    int rc = check_self(r, result->advice);

    if (rc != HF_OK) {
        return rc;
    }
    target = recover_target(r);
    rc = check_log(r, target, how.accept_loss, result->advice);
    if (rc == HF_OK) {
        rc = check_voters(r, how.force, result->advice);
    }
    if (rc != HF_OK) {
        return rc;
    }
    skip = skip_for_failure(target, how.whole_feature);
    if (how.subject_only) { /* Only recover_tick asks for this. */
        const size_t len = strlen(skip.reason);

        (void)snprintf(skip.reason + len, sizeof skip.reason - len, AUTOMATIC);
        skip.feature[0] = '\0';
    }
    advice_describe(target, result);
    rc = submit(r, &skip);
    if (rc == HF_OK) {
        skip_describe(&skip, effect);
        (void)snprintf(result->advice, sizeof result->advice, "The cluster %s", effect);
    }
    return rc;
}

void raftlog_recover(struct raftlog *r, struct raftlog_recovery how,
                     raftlog_recover_fn done, void *ctx)
{
    struct halt *h = &r->halt;
    struct raftlog_failure result = {0};
    const int rc = begin(r, how, &result);

    if (rc != HF_OK) {
        done(ctx, rc, &result);
        return;
    }
    h->recovery.done = done;
    h->recovery.ctx = ctx;
    h->recovery.index = driver_last_index(r->driver);
    h->recovery.term = driver_term(r->driver);
    h->recovery.result = result;
}

static void finish(struct raftlog *r, int status, const struct raftlog_failure *result)
{
    const raftlog_recover_fn done = r->halt.recovery.done;

    r->halt.recovery.done = NULL;
    done(r->halt.recovery.ctx, status, result);
}

void recover_abandon(struct raftlog *r)
{
    static const struct raftlog_failure unknown = {
        .advice = "the leader changed before the recovery was committed: run it again"};

    if (r->halt.recovery.done != NULL) {
        finish(r, HF_E_UNKNOWN_OUTCOME, &unknown);
    }
}

/* ---- without an operator ---- */

const char *recover_obstacle(const struct raftlog *r)
{
    const struct halt *h = &r->halt;

    if (!r->config.auto_recover) {
        return "auto-recover is off";
    }
    if (h->failure.kind != FAILURE_DEFECT ||
        membership_voters(driver_membership(r->driver)) < 2) {
        return "the cause may be a machine";
    }
    if (!h->failure.in_command || h->failure.in_skip ||
        h->failure.subject_kind == FAILURE_OF_NOTHING) {
        return "no single queue is to blame";
    }
    if (!h->was_new || h->was_applied_before) {
        return "an earlier process had that entry too";
    }
    if (machine_applied(r->machine) + 1 < h->failure.index) {
        return NULL; /* The rest is known only when the log has been replayed. */
    }
    if (machine_level(r->machine) < LEVEL_HIGHEST) {
        return "an upgrade is not finished";
    }
    for (enum frozen_kind kind = FROZEN_QUEUE; kind <= FROZEN_FEATURE; kind++) {
        if (frozen_count(r->machine, kind) > 0) {
            return "something is frozen already";
        }
    }
    return NULL;
}

/* A peer consents only when its state has reached the failing entry, so its obstacles are current. */
static bool all_voters_consent(const struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    const struct failure *own = &r->halt.failure;

    for (uint32_t i = 0; i < m->count; i++) {
        const uint64_t raft_id = m->members[i].raft_id;
        const struct failure *f = halt_failure_of(r, raft_id);

        if (m->members[i].role != MEMBER_VOTER || raft_id == r->raft_id) {
            continue;
        }
        if (f == NULL || !report_of(r, raft_id)->halt.consents ||
            !failure_is_same_command(f, own) || f->subject_kind != own->subject_kind ||
            strcmp(f->subject, own->subject) != 0) {
            return false;
        }
    }
    return recover_obstacle(r) == NULL;
}

/* After a failure, the next tick tries again. A success is logged by recover_announce. */
static void on_recovered(void *ctx, int status, const struct raftlog_failure *result)
{
    (void)ctx;
    (void)status;
    (void)result;
}

void recover_announce(struct raftlog *r, const struct skip *skip, uint64_t index)
{
    struct raftlog_failure failure = {0};
    char effect[SKIP_EFFECT_BYTES];

    skip_describe(skip, effect);
    node_note(r, RAFTLOG_WARN,
              "the cluster was recovered in entry %" PRIu64 ", which %s", index,
              effect);
    if (strstr(skip->reason, AUTOMATIC) != NULL) {
        advice_describe(&r->halt.failure, &failure);
        node_note(
            r, RAFTLOG_ERROR,
            "recovered automatically: on all voters, %s. The cluster %s This is a bug "
            "in Holdfast: please report it",
            failure.description, effect);
    }
}

void recover_tick(struct raftlog *r)
{
    const struct halt *h = &r->halt;

    if (h->recovery.done == NULL) {
        if (node_is_halted(r) && node_leads(r) && all_voters_consent(r)) {
            raftlog_recover(r, (struct raftlog_recovery){.subject_only = true},
                            on_recovered, r);
        }
        return;
    }
    if (!node_leads(r) || driver_term(r->driver) != h->recovery.term) {
        recover_abandon(r);
    } else if (driver_commit(r->driver) >= h->recovery.index) {
        finish(r, HF_OK, &h->recovery.result);
    }
}
