/* compare.h: digests, which tell whether this node's state is that of the others.
 *
 * LMDB has no checksums, so a faulty disk or a bug can change one node's state unnoticed. All
 * nodes therefore hash their state at the same entry, on a worker, and exchange the results in
 * their reports. A node whose digest differs from that of a majority stops serving and voting,
 * and is refilled. compare.c has the details. */
#ifndef HF_RAFTLOG_COMPARE_H
#define HF_RAFTLOG_COMPARE_H

#include "raftlog/image/bodies.h"
#include "raftlog/node/life.h"
#include "raftlog/node/space/space.h"

#include <stdatomic.h>

struct compare {
    /* The log index and the value of the newest digest. The index is 0 if there is none yet. */
    uint64_t index, value;
    /* It covers a damaged message, so the peers are not told of it (repair.h). */
    bool saw_damage;
    /* When the newest digest without such damage began; 0 = there is none. */
    int64_t verified_ms;

    /* While this node doubts its state: the pause between two of its calls for a comparison, and
     * the cluster time at which all nodes shall take the next digest. Otherwise both are 0. */
    int64_t doubt_pause_ms;
    int64_t called_ms;
    /* The latest such time of any node, and the latest for which this one has taken its digest. */
    int64_t latest_call_ms, answered_ms;

    /* The digest that is being computed. */
    /* A digest is wanted, and waits until applier_prepare_view allows it to begin. */
    bool waits;
    struct digest *digest;
    int64_t begun_ms;
    struct body_check check;
    uv_work_t work;
    int status;
    atomic_bool stop;
    uint64_t run_index, run_value;
    void (*done)(void *ctx, int status, uint64_t index, uint64_t digest);
    void *ctx;
};

/* Identifies the digest algorithm: digests of another one cannot be compared. */
uint32_t compare_program(void);
/* Compare the newest digest with those that other nodes reported. */
void compare_judge(struct raftlog *r);
/* This node's state has diverged. `how` tells the operator how that became known. */
void compare_damaged(struct raftlog *r, const char *how);
/* Begin a digest for the sake of its check of the messages, if that is possible now. */
void compare_verify(struct raftlog *r);
/* Call for comparisons until another voter has confirmed this state, or a majority refutes it. */
void compare_doubt(struct raftlog *r);
/* Call for one comparison: all nodes take a digest at the same entry, within about two seconds. */
void compare_call(struct raftlog *r);
void compare_hear_call(struct raftlog *r, int64_t called_ms);
void compare_tick(struct raftlog *r);
bool compare_busy(const struct raftlog *r);
void compare_yield(struct raftlog *r, enum yield_reason why);
/* Call this after each entry, with the cluster time before that entry. It begins a periodic
 * digest if one is due. */
void compare_applied(struct raftlog *r, int64_t before_ms);

#endif
