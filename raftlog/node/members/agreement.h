/* agreement.h: the voters compare their states before a new member is filled.
 *
 * A new member gets a copy of one voter's state. If that state has damage that nothing has found
 * yet, the voter and its copy could then outvote a sound node, which would discard its state. So
 * the leader first calls for a comparison of digests (compare.h). It fills and promotes a member
 * only when a majority of the voters has one digest, at an entry since the last change of the
 * membership. A copy of any other state stays in the minority, and is found like any damage.
 *
 * Voters that know of their own damage, or are halted, do not count. They may need the new member
 * before they can be refilled themselves. A message that is damaged on all nodes (repair.h) explains
 * different digests, and stops no promotion.
 *
 * If two voters differ, nothing shows which one is damaged. The member then waits until the operator
 * removes one of them. None of this is stored. */
#ifndef HF_RAFTLOG_AGREEMENT_H
#define HF_RAFTLOG_AGREEMENT_H

#include "raftlog/raftlog.h"

struct agreement {
    /* The leadership and the membership to which the other members refer. */
    uint64_t term;
    uint64_t membership_index;

    int64_t next_call_ms;
    int64_t pause_ms;
    bool is_split; /* The voters' latest digests differ, and none has a majority. */
};

/* Whether a member may be filled and promoted now. While this returns false, the leader must keep
 * calling it, because that repeats the comparison. */
bool agreement_allows_promotion(struct raftlog *r);
/* Whether a member waits because the voters differ. */
bool agreement_is_split(const struct raftlog *r);

#endif
