/* agreement.c: see agreement.h. */
#include "proto/planted.h"
#include "raftlog/node/node.h"

#include <inttypes.h>
#include <sys/param.h>

/* A comparison comes to nothing if a voter is busy, so it is repeated with growing pauses. */
#define FIRST_PAUSE_MS   4000
#define LONGEST_PAUSE_MS 30000

/* The voters that count, by their digests at the entry of this node's digest. */
struct tally {
    uint32_t voters;
    uint32_t agreeing;
    uint32_t differing;
};

static struct tally count_voters(struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);
    const struct compare *own = &r->compare;
    const bool is_recent =
        own->index >= r->agreement.membership_index && !own->saw_damage;
    struct tally tally = {.voters = 1, .agreeing = 1};

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *p = report_of(r, m->members[i].raft_id);

        if (m->members[i].role != MEMBER_VOTER || m->members[i].raft_id == r->raft_id ||
            (p != NULL &&
             (p->damaged || p->rolled_back || p->halt.failure.kind != FAILURE_NONE))) {
            continue;
        }
        tally.voters++;
        if (is_recent && p != NULL && p->digest_index == own->index) {
            const bool agrees =
                p->digest == own->value || id_set_count(&r->repair.lost) > 0;

            tally.agreeing += agrees;
            tally.differing += !agrees;
        }
    }
    return tally;
}

/* The next call must leave a slower voter the time to finish, or no two digests would be of one entry. */
static void call_if_due(struct raftlog *r)
{
    struct agreement *a = &r->agreement;
    const int64_t now_ms = node_mono(r);

    if (compare_busy(r)) {
        a->next_call_ms =
            MAX(a->next_call_ms, now_ms + 4 * (now_ms - r->compare.begun_ms));
    } else if (now_ms >= a->next_call_ms) {
        compare_call(r);
        a->next_call_ms = now_ms + a->pause_ms;
        a->pause_ms = MIN(2 * a->pause_ms, LONGEST_PAUSE_MS);
    }
}

static bool is_current(const struct raftlog *r)
{
    return r->agreement.term == driver_term(r->driver) &&
           r->agreement.membership_index == driver_membership_index(r->driver);
}

bool agreement_allows_promotion(struct raftlog *r)
{
    struct agreement *a = &r->agreement;
    struct tally tally;

    if (!is_current(r)) {
        *a = (struct agreement){.term = driver_term(r->driver),
                                .membership_index = driver_membership_index(r->driver),
                                .pause_ms = FIRST_PAUSE_MS};
    }
    tally = count_voters(r);
    if (tally.agreeing > tally.voters / 2 || PLANTED(promotion_without_agreement)) {
        a->is_split = false;
        return true;
    }
    if (!a->is_split && tally.voters - tally.differing <= tally.voters / 2) {
        a->is_split = true;
        node_note(r, RAFTLOG_ERROR,
                  "at entry %" PRIu64
                  " the voters' states differ, and no majority shows which is "
                  "damaged, so no new member is filled: wipe none of them, and remove "
                  "the node "
                  "whose disk or memory you suspect with 'holdfast cluster remove'",
                  r->compare.index);
    }
    call_if_due(r);
    return false;
}

bool agreement_is_split(const struct raftlog *r)
{
    return r->agreement.is_split && r->driver != NULL && is_current(r);
}
