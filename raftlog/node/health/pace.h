/* pace.h: a node measures its waits, judges itself by pace_rule.h, and reports the result.
 *
 * Time in which the loop computes is not a wait, so a leader is not slow just because it has more
 * to do. Load can still cause waits that only a leader has, such as reads of cold messages. So the
 * successor of a slow leader takes that one's figures as normal, until it has done clearly better. */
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

/* From a peer's last report. */
struct pace_report {
    bool known; /* Release 0.4.0 reports none of this. */
    enum condition condition;
    int64_t worst_ms[PACE_WAITS];
    int64_t round_trip_ms;
};

struct pace {
    enum condition condition;
    struct pace_facts facts;
    struct pace_meter meters[PACE_WAITS];
    struct pace_timer sync, apply, read;
    struct pace_timer commit; /* Of a leader's own entries. */
    int64_t tick_ms, cpu_ms;  /* Both clocks at the last tick. */
    int64_t turn_ms[2]; /* The longest delay of a tick, in this second and the last. */
    uint64_t writes;
    int64_t written_ms;
    int64_t checkpoint_ms;          /* When the checkpoint began that is being timed. */
    uint64_t commits[PACE_COMMITS]; /* The commit index of each second, oldest first. */

    bool caught_up;
    struct pace_timer round; /* Of catching up. */
    int64_t last_round_ms;

    int64_t inherited_ms[PACE_WAITS]; /* The figures of the last slow leader. */
    int64_t inherited_at_ms;
};

struct peer_report;

/* The driver was opened. */
void pace_begin(struct raftlog *r);
void pace_tick(struct raftlog *r, int64_t now);
/* Each second, before the reports are sent. */
void pace_second(struct raftlog *r, int64_t now);

/* This part of a report. `p` is what the other node said last; pace_write accepts NULL. */
void pace_write(const struct raftlog *r, const struct peer_report *p,
                struct bytes_writer *out);
void pace_read(struct raftlog *r, struct peer_report *p, int64_t echo_ms,
               struct bytes_reader *in);

/* Of this node or another one; CONDITION_OK if it does not report. */
enum condition pace_condition(const struct raftlog *r, uint64_t raft_id);
enum health_grade pace_grade(const struct raftlog *r, uint64_t raft_id);

#endif
