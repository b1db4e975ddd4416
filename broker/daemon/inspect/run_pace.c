/* run_pace.c: see run_pace.h. */
#include "broker/daemon/inspect/run_pace.h"

#include "proto/limits.h"

#define WINDOW_RUNS 5U
#define WINDOW_MS   5000

static double mean_between(const struct op_sample *from, const struct op_sample *to)
{
    return (double)(to->run_ms - from->run_ms) / (double)(to->runs - from->runs);
}

/* The counters start again when a node loads its state, so older samples cannot be compared. */
static uint32_t first_comparable(const struct op_queue_history_reply *history,
                                 const struct op_sample *now)
{
    const struct op_sample *later = now;
    uint32_t first = history->count;

    while (first > 0 && history->samples[first - 1].runs <= later->runs &&
           history->samples[first - 1].run_ms <= later->run_ms) {
        later = &history->samples[--first];
    }
    return first;
}

struct run_pace run_pace_of(const struct op_queue_info *queue,
                            const struct op_queue_history_reply *history, bool is_whole,
                            int64_t now_ms)
{
    static const struct op_sample zero;
    const struct op_sample now = {.runs = queue->runs, .run_ms = queue->run_ms};
    const uint32_t first = first_comparable(history, &now);
    const struct op_sample *oldest =
        is_whole || first > 0 || history->count == 0 ? &zero : history->samples;
    const struct op_sample *recent = oldest;
    struct run_pace pace = {.known = now.runs > oldest->runs};
    uint32_t end = history->count;

    if (!pace.known) {
        return pace;
    }
    for (; end > first; end--) {
        const struct op_sample *sample = &history->samples[end - 1];

        if (now.runs - sample->runs >= WINDOW_RUNS &&
            now_ms - sample->cluster_ms >= WINDOW_MS) {
            recent = sample;
            break;
        }
    }
    pace.run_ms = mean_between(recent, &now);
    for (uint32_t i = first; i < end; i++) {
        if (history->samples[i].runs - oldest->runs >= WINDOW_RUNS) {
            pace.earlier_at_ms = history->samples[i].cluster_ms;
            pace.earlier_run_ms = mean_between(oldest, &history->samples[i]);
            break;
        }
    }
    return pace;
}

int64_t run_pace_backlog_ms(const struct run_pace *pace, uint64_t messages,
                            uint64_t running)
{
    const double ms = pace->known && running > 0
                          ? (double)messages * pace->run_ms / (double)running
                          : 0;

    return ms < (double)LIMIT_TIME_MAX_MS ? (int64_t)ms : LIMIT_TIME_MAX_MS;
}
