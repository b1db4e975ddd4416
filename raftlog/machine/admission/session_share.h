/* session_share.h: each user's share of the producer and consumer sessions (level 7).
 *
 * A session names no queue, so no budget covers it, and one program that leaked sessions could take
 * all places. The leader therefore adds the caller's `user` to a request that may begin a session,
 * and the session stores that user's number as its owner. Root, and clusters without
 * authentication, have the owner 0, which has no share and no record.
 *
 * An owner gets half of the places that the others leave (budget_share_has_room). The results that
 * its producer sessions remember cannot be rejected, so in a cluster with a budget their window
 * shrinks when they grow too large. A repeat behind the window gets SequenceTooOld.
 *
 * `session_share`, key: the user's number u64, while it has a session:
 *     0  u32 producer sessions    4  u32 consumer sessions
 *     8  u64 the results of its producer sessions, each rounded down to SESSION_SHARE_UNIT_BYTES
 *
 * I34: these records equal the sums of the sessions that name their user. */
#ifndef HF_RAFTLOG_SESSION_SHARE_H
#define HF_RAFTLOG_SESSION_SHARE_H

#include "raftlog/machine/state.h"

#define SESSION_SHARE_RECORD_BYTES 16U
/* Results are counted in these units, so that few sends write the owner's record. */
#define SESSION_SHARE_UNIT_BYTES 4096U
/* An owner's sessions have the whole window up to this size of their results. Each further
 * SESSION_SHARE_HALVING_BYTES halve the window, down to one result. */
#define SESSION_SHARE_RESULT_BYTES  (64U << 20)
#define SESSION_SHARE_HALVING_BYTES (16U << 20)

struct session_share {
    int64_t producers;
    int64_t consumers;
    int64_t result_units;
};

/* The owner of the sessions that this user begins; 0 if `user` is absent or unknown. */
uint64_t session_share_owner(struct machine *m, struct slice user);
/* May the user begin a further session of this kind? Returns HF_OK or HF_E_RATE_LIMITED. */
int session_share_check_producer(struct machine *m, struct slice user,
                                 struct op_error *error);
int session_share_check_consumer(struct machine *m, struct slice user,
                                 struct op_error *error);
void session_share_add(struct machine *m, uint64_t owner, struct session_share change);
/* How many results each producer session of this owner may keep now. */
uint32_t session_share_window(struct machine *m, uint64_t owner);

/* Check I34. Returns HF_E_CORRUPT with the reason in `why`. */
int session_share_verify(struct machine *m, struct store_view *view, char *why,
                         size_t size);

#endif
