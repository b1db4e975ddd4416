/* pace.h: a node measures how long it waits, judges itself by pace_rule.h, and reports the
 * result.
 *
 * Raft does not notice a node that still sends heartbeats but whose disk, CPU or network is slow.
 * So each tick times the node's unfinished work, and each second ends a sample, which is compared
 * with the other voters' reports. A slow or stuck leader hands its leadership over (watch.c), and
 * such a follower campaigns last.
 *
 * Time in which the loop computes is not a wait, so a leader is not slow just because it has more
 * to do. Load can still cause waits that only a leader has, such as reads of cold messages. So
 * the successor of a slow leader takes that one's figures as normal, until it has done clearly
 * better, or for a minute. That time doubles while one leader after the other is slow. */
#ifndef HF_RAFTLOG_PACE_H
#define HF_RAFTLOG_PACE_H

#include "proto/bytes.h"
#include "raftlog/node/health/pace_rule.h"
#include "raftlog/raftlog.h"

#define PACE_COMMITS (PACE_STUCK_MS / 1000 + 1)

/* Times how long a counter takes to reach a value. */
struct pace_timer {
    uint64_t goal;
    int64_t age_ms;
};

/* How long the reads of this second took, and how many pages they read from disk. */
struct pace_reads {
    int64_t took_ms, pages;
};

/* How much work the node had done at some time. */
struct pace_mark {
    uint64_t applied;
    uint64_t records;
    int64_t cpu_ms;
};

/* From a peer's last report. */
struct pace_report {
    /* False until the peer has reported a condition that this program knows. */
    bool known;
    enum condition condition;
    int64_t worst_ms[PACE_WAITS];
    int64_t round_trip_ms;
};

struct pace {
    enum condition condition;
    struct pace_facts facts;
    struct pace_meter meters[PACE_WAITS];
    struct pace_timer sync, apply, read;
    struct pace_reads reads;
    int64_t pages_read; /* The preloader's total when the timer of reads last ended. */
    /* Measures how long the leader's entries take to commit. */
    struct pace_timer commit;
    /* The monotonic clock and the loop's CPU time at the last tick. */
    int64_t tick_ms, cpu_ms;
    int64_t turn_ms[2]; /* The longest delay of a tick, in this second and the last. */
    uint64_t writes;
    int64_t written_ms;
    /* How long a sync of the other voters took when that was last known. */
    int64_t others_sync_ms;
    int64_t checkpoint_ms;          /* When the checkpoint began that is being timed. */
    uint64_t commits[PACE_COMMITS]; /* The commit index of each second, oldest first. */

    struct pace_mark second; /* At the end of the last second. */

    bool caught_up;
    uint64_t loaded_seconds; /* Since it has caught up. */
    /* Measures the current round of catching up with the commit index. */
    struct pace_timer round;
    int64_t last_round_ms;

    int64_t inherited_ms[PACE_WAITS]; /* The figures of the last slow leader. */
    int64_t inherited_at_ms;
    int64_t inherited_for_ms; /* How long they count as normal. */
    uint64_t inherited_term;
};

struct peer_report;

/* Begin measuring. Call this when the driver was opened. */
void pace_begin(struct raftlog *r);
void pace_tick(struct raftlog *r, int64_t now);
/* Call this each second, before the reports are sent. */
void pace_second(struct raftlog *r, int64_t now);

/* Write and read the part of a report that describes the pace. `p` is the other node's last
 * report, and may be NULL for pace_write. */
void pace_write(const struct raftlog *r, const struct peer_report *p,
                struct bytes_writer *out);
void pace_read(struct raftlog *r, struct peer_report *p, int64_t echo_ms,
               struct bytes_reader *in);

/* The condition of this node or another one. It is CONDITION_OK for a node without a recent
 * report. */
enum condition pace_condition(const struct raftlog *r, uint64_t raft_id);
enum health_grade pace_grade(const struct raftlog *r, uint64_t raft_id);

#endif
