/* cluster_time.h: the time that entries are stamped with: it never goes back, whatever
 * a wall clock does.
 *
 * In a term it follows the leader's monotonic clock, and is drawn to where the clocks of
 * most voters are (voter_clocks.h): forward by at most one second in a thousand, back by
 * one in a hundred. The leader's own wall clock is only one of them, so a single clock
 * that is wrong, on whichever node, ends no lease and no message early.
 *
 * A follower goes on from the last report of its leader, and from nothing else. The next
 * term begins there; if the leader said that it stood where most clocks are (settled), it
 * begins at exactly that place, which all nodes see alike: a change of leaders is no jump.
 *
 * When most clocks agree for CLUSTER_TIME_AGREE_MS that cluster time is behind, the
 * leader steps forward (watch.c): all clocks were put right after the start, or all
 * machines slept.
 *
 *     started --told, or a term--> follower <--term begins, ends--> leader
 *     its own wall clock           the last report                  the voters' clocks
 *
 * Pure data: both clocks are passed in. */
#ifndef HF_RAFTLOG_CLUSTER_TIME_H
#define HF_RAFTLOG_CLUSTER_TIME_H

#include "raftlog/node/propose/voter_clocks.h"

#define CLUSTER_TIME_FORWARD_PER_MILLE 1
#define CLUSTER_TIME_BACK_PER_MILLE    10
#define CLUSTER_TIME_PHASE_MS          3     /* a smaller gap is followed at once */
#define CLUSTER_TIME_NEAR_MS           100   /* what good clocks may be apart */
#define CLUSTER_TIME_GAP_MS            2000  /* to the wall clock: worth a warning */
#define CLUSTER_TIME_AGREE_MS          30000 /* so long it was behind before a step */

struct cluster_time {
    int64_t now_us; /* microseconds, so that nothing is lost to rounding */
    int64_t mono_ms;
    int64_t floor_ms; /* the largest stamp given out or applied */
    bool known;       /* it is the cluster's: this node has led, or was told */
    bool leads;
    bool settled;              /* the leader said that most clocks are there */
    struct clock_range clocks; /* of the voters */
    int64_t behind_since_ms;   /* monotonic; 0 = it is not behind */
    int64_t stepped_ms;        /* by so much, and the log does not say so yet; 0 = no */
};

/* The node starts: until it is told, this is its own wall clock. */
void cluster_time_start(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                        int64_t mono_ms);
/* Where the voters' clocks are now. */
void cluster_time_clocks(struct cluster_time *t, const struct clock_range *clocks);
/* A report of cluster time: what this node made of its own clock until then counts no
 * more. Stamps that were applied do: cluster_time_begin is given them. */
void cluster_time_told(struct cluster_time *t, int64_t cluster_ms, bool settled,
                       int64_t mono_ms);
/* A term begins, or ends. */
void cluster_time_begin(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                        int64_t mono_ms);
void cluster_time_end(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms);
/* What an entry would be stamped with now; remembers that it was given out. */
int64_t cluster_time_now(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms);
/* Most clocks are close together, and it is there. */
bool cluster_time_is_settled(const struct cluster_time *t);
/* Each second, of a leader: by how much to step forward; 0 = not, or not yet. */
int64_t cluster_time_owes(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms);
/* Step forward. The entry that is stamped next holds the leases; until it is committed
 * nobody may be told of the new time. */
void cluster_time_step(struct cluster_time *t, int64_t by_ms);
/* That entry was committed, or the term ended before: then there was no step. */
void cluster_time_stepped(struct cluster_time *t, bool committed);
/* May others be told what time it is? */
bool cluster_time_may_tell(const struct cluster_time *t);
/* A stamp of another leader was applied: never answer less than that. */
void cluster_time_seen(struct cluster_time *t, int64_t stamp_ms);

#endif
