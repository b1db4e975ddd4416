/* discard.c: see discard.h. */
#include "raftlog/node/node.h"

#include "proto/planted.h"

/* Long enough for the leader's next report. If the cluster turns out to need this node, the pause
 * stalls it for this long. */
#define PAUSE_MS (2 * NODE_SECOND_MS)
/* A shorter sleep is not noticed, and makes a permission hold for that much longer. */
#define SLEEP_MIN_MS 200

_Static_assert(DISCARD_TURN_MS >= DISCARD_VALID_MS + NODE_ALIVE_MS,
               "a node that got a permission may count as alive for this long");

void discard_notice_sleep(struct raftlog *r)
{
    const int64_t lead_ms = node_wall(r) - node_mono(r);

    if (r->discard.wall_lead_ms != 0 &&
        lead_ms - r->discard.wall_lead_ms > SLEEP_MIN_MS) {
        r->discard.woke_ms = node_mono(r);
    }
    r->discard.wall_lead_ms = lead_ms;
}

/* ---- the leader ---- */

void discard_second(struct raftlog *r)
{
    discard_notice_sleep(r);
    r->discard.commits[1] = r->discard.commits[0];
    r->discard.commits[0] = driver_commit(r->driver);
}

static bool confirms_entries(struct raftlog *r, uint64_t raft_id)
{
    const struct peer_link *l = peer_net_find(r->net, PURPOSE_RAFT, raft_id);
    const struct peer_report *p = report_of(r, raft_id);

    if (raft_id == r->raft_id) {
        return true;
    }
    return node_alive(r, raft_id) && driver_has_answered(r->driver, raft_id) &&
           l != NULL && report_verdict_of(l) == WITNESS_SOUND && p != NULL &&
           (!p->rolled_back || PLANTED(rolled_back_voter_counts)) &&
           !p->outgrown.lacks_room;
}

static void view_voters(struct raftlog *r, struct discard_view *v)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const struct member *member = &m->members[i];

        if (member->role == MEMBER_VOTER) {
            v->voters[v->voter_count++] = (struct discard_voter){
                .raft_id = member->raft_id,
                .confirms = confirms_entries(r, member->raft_id),
                .is_healthy = member_works(r, member),
                .stored = member->raft_id == r->raft_id
                              ? driver_progress(r->driver).stored
                              : driver_match(r->driver, member->raft_id),
            };
        }
    }
}

static uint64_t permit(struct raftlog *r, uint64_t raft_id, enum discard_cause cause)
{
    const struct witness_disk *disk = witness_find(&r->witness, raft_id);
    const struct peer_report *p = report_of(r, raft_id);
    struct discard_view v = {
        .raft_id = raft_id, .cause = cause, .now_ms = node_mono(r)};

    if (cause == DISCARD_NONE || !node_leads(r)) {
        return 0;
    }
    discard_notice_sleep(r);
    v.woke_ms = r->discard.woke_ms;
    v.refused_ms = disk != NULL ? disk->refused_ms : 0;
    v.is_verified = p != NULL && r->compare.verified_ms >= p->wants_refill_ms;
    v.state_fits = p != NULL && r->config.auto_rejoin && outgrown_state_fits(r, p);
    v.is_followed = raftlog_is_followed(r);
    /* A leader can send a report before it notes that it serves, also again in the same term. */
    if (r->serving && r->serving_term == driver_term(r->driver)) {
        v.led_ms = v.now_ms - r->opening_ms;
    }
    v.lacks_message = repair_is_pending(r);
    v.commit = driver_commit(r->driver);
    v.earlier_commit = r->discard.commits[1];
    v.permitted_id = r->discard.permitted_id;
    v.permitted_ms = r->discard.permitted_ms;
    view_voters(r, &v);
    if (!discard_is_permitted(&v)) {
        return 0;
    }
    if (discard_takes_turn(cause)) {
        r->discard.permitted_id = raft_id;
        r->discard.permitted_ms = v.now_ms;
    }
    return discard_kept_index(&v);
}

static enum discard_cause cause_of_peer(const struct raftlog *r,
                                        const struct peer_link *l)
{
    const struct peer_report *p = report_of(r, peer_link_raft_id(l));

    if (report_verdict_of(l) == WITNESS_FORGOT) {
        return DISCARD_ROLLED_BACK;
    }
    if (p == NULL || report_verdict_of(l) != WITNESS_SOUND) {
        return DISCARD_NONE;
    }
    /* Only another follower may remember that the disk once was newer. */
    if (p->rolled_back && !PLANTED(rollback_known_only_to_leader)) {
        return DISCARD_ROLLED_BACK;
    }
    if (p->damaged) {
        return p->halt.failure.kind != FAILURE_NONE ? DISCARD_OVERTAKEN
                                                    : DISCARD_DIVERGED;
    }
    if (p->wants_refill_ms != 0) {
        return DISCARD_REPAIRED;
    }
    return p->outgrown.capacity_bytes > 0 ? DISCARD_OUTGROWN : DISCARD_NONE;
}

uint64_t discard_permit(struct raftlog *r, const struct peer_link *l)
{
    return permit(r, peer_link_raft_id(l), cause_of_peer(r, l));
}

bool discard_permit_unloadable(struct raftlog *r, uint64_t raft_id)
{
    return membership_find(driver_membership(r->driver), raft_id) != NULL &&
           permit(r, raft_id, DISCARD_UNLOADABLE) != 0;
}

/* ---- the node ---- */

static enum discard_cause own_cause(const struct raftlog *r)
{
    if (!r->config.auto_rejoin) {
        return DISCARD_NONE;
    }
    if (node_is_rolled_back(r)) {
        return DISCARD_ROLLED_BACK;
    }
    if (unloadable_waits(r)) {
        return DISCARD_UNLOADABLE;
    }
    if (node_is_damaged(r)) {
        return node_is_halted(r) ? DISCARD_OVERTAKEN : DISCARD_DIVERGED;
    }
    if (repair_wants_refill(r)) {
        return DISCARD_REPAIRED;
    }
    return outgrown_wants_refill(r) ? DISCARD_OUTGROWN : DISCARD_NONE;
}

static void discard_state(struct raftlog *r, enum discard_cause cause)
{
    const struct discard_texts *texts = discard_texts_of(cause);
    struct disk disk = disk_posix_disk(r->disk);
    const int rc = identity_renew(&disk, &r->identity);

    if (rc != HF_OK) {
        node_fatal(r, "the disk's identity cannot be written", status_text(rc),
                   "check the disk, then restart the node");
    } else {
        node_fatal(r, texts->what, texts->why, texts->remedy);
    }
}

void discard_hear_permission(struct raftlog *r,
                             const struct discard_permission *permission)
{
    const enum discard_cause cause = own_cause(r);
    struct discard_permission heard = *permission;
    struct discard_log own = {0};

    discard_notice_sleep(r);
    heard.spans_sleep =
        r->discard.woke_ms != 0 && node_mono(r) - r->discard.woke_ms <= heard.age_ms;
    if (r->driver != NULL) {
        own =
            (struct discard_log){driver_term(r->driver), driver_last_index(r->driver)};
    }
    switch (discard_action_for(cause, &heard, own)) {
    case DISCARD_NOW:
        discard_state(r, cause);
        break;
    case DISCARD_PAUSE:
        r->discard.paused_until_ms = node_mono(r) + PAUSE_MS;
        break;
    case DISCARD_IGNORE:
        break;
    }
}

bool discard_is_paused(const struct raftlog *r)
{
    return r->discard.paused_until_ms != 0 && node_mono(r) < r->discard.paused_until_ms;
}
