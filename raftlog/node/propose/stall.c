/* stall.c: see stall.h. */
#include "raftlog/node/propose/stall.h"

#include "proto/limits.h"

#include <sys/param.h>

/* A grace period is extended only this close to its end, so that few entries are spent on it. */
#define STALL_EXTEND_MS 500

void stall_begin(struct stall *s, int64_t now_ms)
{
    *s = (struct stall){.progress_ms = now_ms,
                        .series_end_ms = now_ms,
                        .owed_until_ms = now_ms,
                        .granted_until_ms = now_ms};
}

static void note_stall(struct stall *s, int64_t now_ms)
{
    const int64_t grace_ms = MIN(now_ms - s->progress_ms, LIMIT_GRACE_MS);

    if (s->progress_ms >= s->series_end_ms) {
        s->series_ms = s->progress_ms;
    }
    s->series_end_ms = now_ms + STALL_CALM_MS;
    if (s->progress_ms - s->series_ms < STALL_SERIES_MS) {
        s->owed_until_ms = MAX(s->owed_until_ms, now_ms + grace_ms);
    }
}

int64_t stall_watch(struct stall *s, uint64_t submitted, uint32_t in_flight,
                    int64_t now_ms)
{
    if (now_ms - s->progress_ms >= STALL_MIN_MS) {
        note_stall(s, now_ms);
    }
    if (in_flight == 0 || submitted - in_flight != s->completed) {
        s->completed = submitted - in_flight;
        s->progress_ms = now_ms;
    }
    if (s->granted_until_ms >= MIN(s->owed_until_ms, now_ms + STALL_EXTEND_MS)) {
        return 0;
    }
    return MAX(s->owed_until_ms - now_ms, 0);
}

void stall_granted(struct stall *s)
{
    s->granted_until_ms = s->owed_until_ms;
}
