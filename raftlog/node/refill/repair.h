/* repair.h: what a node does about its messages that fail their checksums.
 *
 * The state machine verifies each message that it reads (machine/damage.h), and every digest and
 * every export verifies all of them (image/bodies.h). An export that meets damage fails,
 * and such a digest is not shown to the peers, so that damaged nodes cannot outvote a sound
 * one. The node then asks the voters for each damaged message, and writes the first sound copy over
 * its own. It keeps serving and voting meanwhile, because the cluster may need it for a majority,
 * and it may hold the last sound copy of another message.
 *
 * Whatever changed a message may have changed an index too, and those have no checksums. So a
 * repaired node asks to be refilled. The leader agrees once it has verified its own messages, and
 * has a majority without that node (discard_rule.h).
 *
 * A message is *lost* when every voter has answered that it has no sound copy. No node is refilled
 * for it, and exports include it as it is, so that the other messages can still be copied. A voter
 * that is down, or runs a release that does not answer, may have a sound copy and is waited for.
 *
 *   FRAME_BODY_WANTED  u64 id of a message
 *   FRAME_BODY         u64 id, u64 the sender's applied index, u8 enum message_health, and for a
 *                      sound message its header and payload
 *
 * None of this is stored. After a restart, the next read, digest or export finds what is left. */
#ifndef HF_RAFTLOG_REPAIR_H
#define HF_RAFTLOG_REPAIR_H

#include "raftlog/image/bodies.h"
#include "raftlog/raftlog.h"

struct peer_link;

struct repair {
    struct id_set wanted; /* Damaged messages of which a peer may have a sound copy. */
    struct id_set lost;
    uint64_t repaired; /* The number of messages that were repaired in this state. */
    bool wants_refill;

    /* The message that the peers are being asked for, or 0, and the voters that lack it. */
    uint64_t asked_id;
    struct id_set lacking;
    size_t turn; /* Rotates through the messages, so that none holds up the others. */
    int64_t progress_ms;  /* When a message was last found, repaired or given up. */
    int64_t next_step_ms; /* When repair_tick acts again. */
};

/* The callbacks `message_damaged` and `lease_withheld` of the machine; withheld.c has the second. */
bool repair_hear_damage(void *raftlog, uint64_t id);
void withheld_settle(void *raftlog, const struct withheld_lease *lease);

/* Prepare `check` for a digest or an export of this node's state. */
void repair_begin_check(struct raftlog *r, struct body_check *check);
/* Take over what the walk has found, and free `check`. Returns whether it found damage. */
bool repair_end_check(struct raftlog *r, struct body_check *check);
/* Whether damaged messages wait for a sound copy. An export would fail now. */
bool repair_is_pending(const struct raftlog *r);
bool repair_wants_refill(const struct raftlog *r);
/* Describe the damage for operators. Returns false, and leaves `out` alone, if there was none. */
bool repair_describe(const struct raftlog *r, struct raftlog_failure *out);

int repair_hear_question(struct raftlog *r, struct peer_link *l, struct slice payload);
int repair_hear_answer(struct raftlog *r, struct peer_link *l, struct slice payload);

void repair_tick(struct raftlog *r, int64_t now);
void repair_done(struct repair *p);

#endif
