/* stopwatch.h: a monotonic clock that stands still while the drill itself is stalled.
 *
 * The workload beats it every few milliseconds. If a beat is missing, the process was
 * stopped or starved, and that time must not count against the cluster: every pause and
 * every time limit of a drill is measured on this clock. Any thread may read it. */
#ifndef HF_BROKER_TOOL_DRILL_STOPWATCH_H
#define HF_BROKER_TOOL_DRILL_STOPWATCH_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/* The longest time between two beats that counts in full. */
#define STOPWATCH_GAP_MS 50

/* Initialize `lock`, and zero the rest. */
struct stopwatch {
    pthread_mutex_t lock;
    bool beating;
    int64_t beat_ms;
    int64_t stalled_ms;
};

/* `mono_ms` is the result of clock_mono_ms. After a beat with `more` false, the
 * stopwatch expects no further one, and runs like an ordinary clock. */
void stopwatch_beat(struct stopwatch *s, int64_t mono_ms, bool more);

/* The total time for which it has stood still. */
int64_t stopwatch_stalled_ms(struct stopwatch *s, int64_t mono_ms);

int64_t stopwatch_now_ms(struct stopwatch *s);

#endif
