/* discard_rule.c: see discard_rule.h. */
#include "raftlog/node/refill/discard_rule.h"

#include "proto/check.h"
#include "proto/planted.h"

/* Entries that a refused disk has confirmed may still be on their way for this long. */
#define REFUSAL_MS 1000

enum need {
    /* The leader has served for DISCARD_TURN_MS. A new leader does not know whom the former one has
     * just permitted, so it waits before it gives up a node that may still vote. */
    NEEDS_OLD_LEADER = 1,
    /* The node may have counted as alive just now, so the others wait after its permission. */
    NEEDS_TURN = 2,
    /* The node is sound apart from its cause, and may hold the last sound copy of a message. */
    NEEDS_ALL_MESSAGES = 4,
    NEEDS_VERIFICATION = 8,
    /* The state fits on the emptied disk, and the majority is healthy. */
    NEEDS_ROOM = 16,
    /* The node still takes entries, so the others may be a second behind until it pauses. */
    NEEDS_PAUSE = 32,
};

#define VOTES (NEEDS_OLD_LEADER | NEEDS_TURN)

#define RESTART "restart the node: it will resync from the others"
#define DAMAGED                                                                        \
    "the state is damaged", "the disk or the memory has corrupted data",               \
        "check both, then " RESTART

static const struct {
    unsigned needs;
    struct discard_texts texts;
} rows[DISCARD_CAUSES] = {
    [DISCARD_ROLLED_BACK] =
        {0,
         {"the data directory is older than what this node reported to the others",
          "it was restored from a copy, or the disk lost synced writes", RESTART}},
    [DISCARD_UNLOADABLE] = {NEEDS_TURN, {DAMAGED}},
    [DISCARD_OVERTAKEN] = {VOTES | NEEDS_PAUSE,
                           {"this node discards its state",
                            "another node got past this node's failure", RESTART}},
    [DISCARD_DIVERGED] = {VOTES | NEEDS_PAUSE, {DAMAGED}},
    [DISCARD_REPAIRED] = {VOTES | NEEDS_PAUSE | NEEDS_ALL_MESSAGES | NEEDS_VERIFICATION,
                          {DAMAGED}},
    [DISCARD_OUTGROWN] =
        {VOTES | NEEDS_ALL_MESSAGES | NEEDS_ROOM,
         {"this node discards its state",
          "it has no room to catch up, but the cluster's data fits its disk", RESTART}},
};

static bool needs(enum discard_cause cause, enum need need)
{
    return (rows[cause].needs & need) != 0;
}

/* ---- the leader ---- */

static bool counts(const struct discard_view *v, const struct discard_voter *voter)
{
    return voter->raft_id != v->raft_id &&
           (PLANTED(discard_without_majority) ||
            (voter->confirms && (voter->is_healthy || !needs(v->cause, NEEDS_ROOM))));
}

uint64_t discard_kept_index(const struct discard_view *v)
{
    uint64_t kept = 0;

    for (uint32_t i = 0; i < v->voter_count; i++) {
        const uint64_t index = v->voters[i].stored;
        uint32_t keepers = 0;

        for (uint32_t k = 0; k < v->voter_count; k++) {
            keepers += counts(v, &v->voters[k]) && (v->voters[k].stored >= index ||
                                                    PLANTED(discard_of_needed_entries));
        }
        if (keepers > v->voter_count / 2 && index > kept) {
            kept = index;
        }
    }
    return kept;
}

static bool majority_keeps_log(const struct discard_view *v)
{
    const uint64_t kept = discard_kept_index(v);

    return kept != 0 &&
           kept >= (needs(v->cause, NEEDS_PAUSE) ? v->earlier_commit : v->commit);
}

static bool is_its_turn(const struct discard_view *v)
{
    return v->permitted_id == 0 || v->permitted_id == v->raft_id ||
           v->now_ms - v->permitted_ms > DISCARD_TURN_MS || PLANTED(discards_overlap);
}

/* After a sleep, all that the leader had heard before seems recent to it. */
static bool has_fresh_facts(const struct discard_view *v)
{
    return v->woke_ms == 0 || v->now_ms - v->woke_ms > DISCARD_TURN_MS ||
           PLANTED(discard_after_sleep);
}

static bool meets_needs_of_cause(const struct discard_view *v)
{
    if (needs(v->cause, NEEDS_OLD_LEADER) && v->led_ms <= DISCARD_TURN_MS &&
        !PLANTED(new_leader_permits_discard)) {
        return false;
    }
    if (needs(v->cause, NEEDS_ALL_MESSAGES) && v->lacks_message &&
        !PLANTED(discard_during_repair)) {
        return false;
    }
    if (needs(v->cause, NEEDS_VERIFICATION) && !v->is_verified &&
        !PLANTED(discard_of_last_sound_copy)) {
        return false;
    }
    return !needs(v->cause, NEEDS_ROOM) || v->state_fits;
}

bool discard_is_permitted(const struct discard_view *v)
{
    CHECK(v->cause < DISCARD_CAUSES && v->voter_count <= MEMBERS_MAX);

    return v->cause != DISCARD_NONE &&
           (v->is_followed || PLANTED(unfollowed_leader_permits)) &&
           has_fresh_facts(v) &&
           (v->now_ms - v->refused_ms > REFUSAL_MS ||
            PLANTED(discard_right_after_refusal)) &&
           is_its_turn(v) && meets_needs_of_cause(v) && majority_keeps_log(v);
}

bool discard_takes_turn(enum discard_cause cause)
{
    return needs(cause, NEEDS_TURN);
}

/* ---- the node ---- */

enum discard_action discard_action_for(enum discard_cause cause,
                                       const struct discard_permission *permission,
                                       struct discard_log own)
{
    const bool has_expired =
        permission->age_ms > DISCARD_VALID_MS || permission->spans_sleep;

    if (cause == DISCARD_NONE ||
        (has_expired && !PLANTED(discard_after_old_permission))) {
        return DISCARD_IGNORE;
    }
    /* The term and the log of such a disk say nothing about what it has confirmed. */
    if (cause == DISCARD_ROLLED_BACK) {
        return DISCARD_NOW;
    }
    /* The node may have confirmed entries of a later leader. */
    if (own.term > permission->term && !PLANTED(discard_in_later_term)) {
        return DISCARD_IGNORE;
    }
    /* In an earlier term it has confirmed nothing to this leader, and what it has beyond the
     * leader's log is not committed. */
    if (own.term == permission->term && permission->kept_index != 0 &&
        own.last_index > permission->kept_index && !PLANTED(discard_without_pause)) {
        return DISCARD_PAUSE;
    }
    return DISCARD_NOW;
}

const struct discard_texts *discard_texts_of(enum discard_cause cause)
{
    CHECK(cause != DISCARD_NONE && cause < DISCARD_CAUSES);
    return &rows[cause].texts;
}
