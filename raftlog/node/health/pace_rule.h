/* pace_rule.h: the one rule that says whether a node is slow or stuck. It has no I/O and no clock.
 *
 * A node measures four kinds of waits. Each second in which it waited gives one sample: the mean
 * wait, weighted by its length and including an unfinished one. So a short hiccup counts little,
 * and a hang counts more each second. A few slow reads would vanish in that mean, so a long time per
 * page read raises the sample for applying.
 *
 * Slow is relative: three of the last nine samples are above a floor, and four times as long as the
 * worst sample of the other voters. Nodes that slow down together therefore never accuse each
 * other, although their reports are a second old. The floors are fractions of the election timeout,
 * by which the operator has said how much jitter is normal. A healthy node becomes slow only if its
 * latest sample is one of the long ones: a peer that has restarted has no record of earlier seconds.
 *
 * Stuck is absolute: some work has waited for PACE_STUCK_MS. So is a disk whose usual sync and last
 * sync take PACE_STUCK_USUAL_SYNC_MS, because a send waits for two or three in a row. */
#ifndef HF_RAFTLOG_PACE_RULE_H
#define HF_RAFTLOG_PACE_RULE_H

#include "proto/op.h"

#define PACE_SAMPLES             9U
#define PACE_FACTOR              4
#define PACE_STUCK_MS            10000
#define PACE_STUCK_USUAL_SYNC_MS 4000
#define PACE_STUCK_CHECKPOINT_MS 60000
#define PACE_UNKNOWN             (-1)

/* A paused process makes its other waits long too, so the first one that is slow is the cause. */
enum pace_wait { PACE_CPU, PACE_SYNC, PACE_APPLY, PACE_LINK, PACE_WAITS };

/* A zeroed struct is ready for use. */
struct pace_meter {
    /* The weighted sum of this second's waits, and the sum of their weights. */
    int64_t sum, weight;
    int64_t samples_ms[PACE_SAMPLES];
    uint64_t count;
};

void pace_meter_add(struct pace_meter *m, int64_t wait_ms);
/* Raise the mean of this second's waits to at least `wait_ms`. */
void pace_meter_raise(struct pace_meter *m, int64_t wait_ms);
void pace_meter_end_second(struct pace_meter *m, int64_t unfinished_ms);
/* The worst recent sample, with which the other nodes compare themselves. It is PACE_UNKNOWN
 * until there are enough samples. */
int64_t pace_meter_worst(const struct pace_meter *m, enum pace_wait wait);
/* The wait that at least three recent samples reach (five for links). The node itself is judged
 * by this. */
int64_t pace_meter_usual(const struct pace_meter *m, enum pace_wait wait);
int64_t pace_meter_latest(const struct pace_meter *m);

/* The figure that half of the other voters achieve; PACE_UNKNOWN if `count` is 0. */
int64_t pace_baseline(const int64_t *figures_ms, uint32_t count);

struct pace_facts {
    enum condition before;
    int64_t election_ms;
    int64_t usual_ms[PACE_WAITS];
    int64_t latest_ms[PACE_WAITS];
    int64_t baseline_ms[PACE_WAITS];
    /* How long the unfinished sync, read and checkpoint have been waiting. */
    int64_t sync_age_ms, read_age_ms, checkpoint_age_ms;
    int64_t last_sync_ms; /* How long the last finished sync took. */
    uint64_t stored, applied;
    uint64_t overdue; /* The last entry that was committed PACE_STUCK_MS ago. */
    bool catching_up;
};

enum condition pace_rule(const struct pace_facts *f);

#endif
