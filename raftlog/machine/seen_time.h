/* seen_time.h: the time that running nodes have seen pass. Data is deleted only for that time.
 *
 * Cluster time jumps forward after an outage, a sleep or a restore, and when the clocks are set
 * forward. No node can tell whether that time has really passed. So the leader logs the length of
 * each jump with a GRACE, in the first entry that has the new time (node/health/clock_watch.c), and
 * the state keeps it as a *gap*. *Seen time* is cluster time without the gaps before it.
 *
 * Records keep cluster time. A rule that deletes for age asks seen_time_end_of when its period
 * ends, both for its decision and for its timer. The answer never falls as `since_ms` rises, so
 * indexes keep their order. A new gap only makes it later, so a timer that is set stays a lower bound.
 *
 * When the table is full, one gap is moved forward until it joins the next. Their total stays the
 * same, so the present seen time does too. What was stored between the two becomes younger.
 *
 * `meta`, key 'G', only if there is a gap. Value, for each gap in order:
 *     0  i64 the cluster time at which it ends    8  i64 its length plus that of all earlier gaps */
#ifndef HF_RAFTLOG_SEEN_TIME_H
#define HF_RAFTLOG_SEEN_TIME_H

#include "proto/slice.h"

#include <stdbool.h>
#include <stdint.h>

#define LEVEL_SEEN_TIME     11U
#define SEEN_TIME_TAG       'G'
#define SEEN_TIME_GAPS      64U
#define SEEN_TIME_GAP_BYTES 16U
/* An idle leader logs an entry this often, because an outage begins at the last stamp. */
#define SEEN_TIME_IDLE_MS 60000

struct machine;

struct time_gap {
    int64_t end_ms;
    int64_t total_ms;
};

struct time_gaps {
    struct time_gap last; /* A copy for the usual case, or zeros if there is no gap. */
    uint32_t count;
    struct time_gap
        all[SEEN_TIME_GAPS + 1]; /* The spare one is used only while a gap is added. */
};

/* ---- pure functions ---- */

/* The seen time at this cluster time. It never falls, and stands still during a gap. */
int64_t seen_time_at(const struct time_gaps *gaps, int64_t cluster_ms);
/* The first cluster time at which this seen time is reached, unless a further gap precedes it. */
int64_t seen_time_reached(const struct time_gaps *gaps, int64_t seen_ms);

/* The cluster time at which a period ends that begins at `since_ms`, with its gaps added. */
static inline int64_t seen_time_end_of(const struct time_gaps *gaps, int64_t since_ms,
                                       int64_t period_ms)
{
    return since_ms >= gaps->last.end_ms || period_ms <= 0
               ? since_ms + period_ms
               : seen_time_reached(gaps, seen_time_at(gaps, since_ms) + period_ms);
}

/* Whether a timer would miss the end of a period. Joining two gaps can move an end that lies before
 * the last gap, but a timer for such a time is due in any case. */
static inline bool seen_time_is_late(const struct time_gaps *gaps, int64_t timer_ms,
                                     int64_t end_ms)
{
    return timer_ms > end_ms && timer_ms > gaps->last.end_ms;
}

/* The latest cluster time at which a period can have begun that has ended by `now_ms`. */
int64_t seen_time_latest_start(const struct time_gaps *gaps, int64_t now_ms,
                               int64_t period_ms);
/* Add the gap that ends at `end_ms`. It is shortened if it would overlap the last one. */
void seen_time_add_gap(struct time_gaps *gaps, int64_t end_ms, int64_t length_ms);
/* Returns false if the record is damaged. */
bool seen_time_decode(struct slice value, struct time_gaps *gaps);

/* ---- the state ---- */

/* The seen time at the last applied stamp. Only the difference between two such values has a
 * meaning: that much time has certainly passed between the two states, whatever the clocks did. It
 * never falls along a log, and a restored state goes on from the value of its backup. On an idle
 * cluster it is up to SEEN_TIME_IDLE_MS old. Below LEVEL_SEEN_TIME it is cluster time. */
int64_t seen_time_now(const struct machine *m);
const struct time_gaps *seen_time_gaps(const struct machine *m);
/* For a GRACE: the last `length_ms` before the present stamp are a gap. */
void seen_time_apply_gap(struct machine *m, int64_t length_ms);
int seen_time_load(struct machine *m);

#endif
