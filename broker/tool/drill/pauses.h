/* pauses.h: how long sends waited, in bounded memory.
 *
 * A send waits from its planned time until it is confirmed. If it fails or is skipped,
 * its wait ends with the next confirmation, so an outage is measured in full even if it
 * outlasts the timeout. All times are those of the stopwatch, except `at_ms`. */
#ifndef HF_BROKER_TOOL_DRILL_PAUSES_H
#define HF_BROKER_TOOL_DRILL_PAUSES_H

#include <stdbool.h>
#include <stdint.h>

#define PAUSES_POINTS 600u

/* Zero-initialize. */
struct pauses {
    int64_t longest_ms;
    int64_t window_ms; /* The longest since the owner last set this to 0. */
    int64_t recent_ms; /* The longest that ended in the last few seconds. */
    int64_t recent_at_ms;
    int64_t served_ms; /* The planned time of the newest confirmed send. */
    bool unserved;     /* A send has failed since the last confirmation. */
    int64_t unserved_ms;
    /* The longest wait, plus 1, that ended in each interval of the drill; 0 = none. The
     * intervals double when the array is full. */
    int64_t points[PAUSES_POINTS];
    unsigned doublings;
};

void pauses_missed(struct pauses *p, int64_t planned_ms);
/* `at_ms` is the time on the timeline. */
void pauses_confirmed(struct pauses *p, int64_t planned_ms, int64_t now_ms,
                      int64_t at_ms);
/* Count an outage that has not ended. */
void pauses_end(struct pauses *p, int64_t now_ms, int64_t at_ms);

int64_t pauses_interval_ms(const struct pauses *p);

#endif
