/* cluster_time.h: the time with which log entries are stamped.
 *
 * Leases and schedules must not end early or go back when one machine's clock is wrong or jumps.
 * So during a term, cluster time follows the leader's monotonic clock. It is slewed towards the
 * wall clocks of a majority of the voters (voter_clocks.h): forward by at most 0.1 %, and back by
 * at most 1 %. The leader's own wall clock is only one of those.
 *
 * A node that has just started uses its own wall clock until it hears a report of cluster time. A
 * follower continues from its leader's last report, and the next term begins there. If that
 * leader had reported being in step with the majority's clocks ("settled"), the term begins
 * exactly at those clocks, which all nodes see alike. So a change of leader causes no jump.
 *
 * Slewing is too slow if all clocks were corrected after the start, or all machines slept. If a
 * majority agrees for CLUSTER_TIME_AGREE_MS that cluster time is behind, the leader steps it
 * forward (clock_watch.c).
 *
 * Cluster time cannot step back, because stored deadlines would then be late. If it is far ahead
 * of the majority's clocks, the leader keeps the difference as the offset: a date is cluster time
 * minus the offset, and slewing brings that date to the clocks. When the clocks jump forward, the
 * offset is used up before cluster time steps, also if all nodes were stopped meanwhile. See
 * raftlog/machine/date_offset.h.
 *
 * These functions read no clock themselves; the caller passes both in. */
#ifndef HF_RAFTLOG_CLUSTER_TIME_H
#define HF_RAFTLOG_CLUSTER_TIME_H

#include "raftlog/node/propose/voter_clocks.h"

#define CLUSTER_TIME_FORWARD_PER_MILLE 1
#define CLUSTER_TIME_BACK_PER_MILLE    10
/* If all clocks are within this of each other, the leader's wall clock is followed exactly. */
#define CLUSTER_TIME_PHASE_MS 3
/* Well synchronized clocks differ by at most this. */
#define CLUSTER_TIME_NEAR_MS 100
/* A larger gap between the date and the wall clocks is not left to slewing. */
#define CLUSTER_TIME_GAP_MS 2000
/* Cluster time must be behind for this long before it is stepped forward. */
#define CLUSTER_TIME_AGREE_MS 30000

struct cluster_time {
    int64_t now_us; /* microseconds, so that nothing is lost to rounding */
    int64_t mono_ms;
    int64_t floor_ms; /* the largest stamp given out or applied */
    /* Cluster time minus the date; never negative. The caller sets it to the applied offset before
     * cluster_time_start and cluster_time_begin. */
    int64_t offset_ms;
    /* This node has led or has heard a report, so its time is the cluster's and not just its own
     * clock. */
    bool known;
    bool leads;
    /* The leader reported that cluster time is in step with the majority's clocks. */
    bool settled;
    struct clock_range clocks; /* Where the majority's wall clocks are. */
    /* Since when cluster time has been behind, on the monotonic clock, or 0. */
    int64_t behind_since_ms;
    /* The size of a step forward that is not committed yet, or 0. */
    int64_t stepped_ms;
};

/* Call this when the node starts. Until a report arrives, the time is the node's wall clock, or
 * the last applied stamp if that is later. */
void cluster_time_start(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                        int64_t mono_ms);
/* Update the range of the voters' wall clocks. */
void cluster_time_clocks(struct cluster_time *t, const struct clock_range *clocks);
/* Take over the cluster time from a report. It replaces what this node had derived from its own
 * clock. Applied stamps remain a lower bound, because cluster_time_begin is given the last one. */
void cluster_time_told(struct cluster_time *t, int64_t cluster_ms, bool settled,
                       int64_t mono_ms);
/* Call these when this node's term as leader begins and ends. After a start of all nodes, the first
 * may lower the offset. */
void cluster_time_begin(struct cluster_time *t, int64_t applied_ms, int64_t wall_ms,
                        int64_t mono_ms);
void cluster_time_end(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms);
/* Returns the stamp for an entry that is made now. Later calls never return less. */
int64_t cluster_time_now(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms);
/* Whether the majority's clocks are close together, and cluster time is in step with them. */
bool cluster_time_is_settled(const struct cluster_time *t);
/* By how much the date is ahead of the majority's clocks, if `offset_ms` is the offset. It is
 * negative if the date is behind, and 0 if the gap is at most CLUSTER_TIME_GAP_MS or unknown. */
int64_t cluster_time_far_ahead(struct cluster_time *t, int64_t offset_ms,
                               int64_t wall_ms, int64_t mono_ms);
/* A leader calls this often. It moves the offset so that the date meets the majority's clocks, as
 * far as that is possible, and returns the change. */
int64_t cluster_time_adjust_offset(struct cluster_time *t, int64_t wall_ms,
                                   int64_t mono_ms);
/* By how much a leader's time would step forward if the clocks stayed as they are. Usually 0. */
int64_t cluster_time_lag_ms(const struct cluster_time *t);
/* A leader calls this each second. It returns by how much to step forward now, which is usually
 * 0. */
int64_t cluster_time_owes(struct cluster_time *t, int64_t wall_ms, int64_t mono_ms);
/* Step forward. The next entry must be a GRACE, which keeps the step from ending leases. Until
 * that entry is committed, nobody may be told the new time. */
void cluster_time_step(struct cluster_time *t, int64_t by_ms);
/* Call this when that GRACE has ended. If it was not committed, the step is taken back. */
void cluster_time_stepped(struct cluster_time *t, bool committed);
/* Whether this node may put its cluster time into a report. */
bool cluster_time_may_tell(const struct cluster_time *t);
/* Call this with the stamp of each applied entry, so that cluster time is never less than that. */
void cluster_time_seen(struct cluster_time *t, int64_t stamp_ms);

#endif
