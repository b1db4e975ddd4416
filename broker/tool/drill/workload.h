/* workload.h: the messages of a drill. A thread with its own client sends at a fixed
 * rate, receives, holds some leases for a while, and feeds every event to the checker.
 * It prints nothing, and never waits for the main thread. */
#ifndef HF_BROKER_TOOL_DRILL_WORKLOAD_H
#define HF_BROKER_TOOL_DRILL_WORKLOAD_H

#include "broker/tool/drill/checker.h"
#include "broker/tool/drill/journal.h"
#include "broker/tool/drill/pauses.h"
#include "broker/tool/drill/queues.h"
#include "broker/tool/drill/stopwatch.h"

#define WORKLOAD_RATE 100

struct workload;

/* The owner fills this in. Everything is borrowed until workload_stop. */
struct workload_setup {
    struct hf_client *client;
    const struct queues *queues;
    struct journal *journal;
    struct stopwatch *stopwatch;
    struct checker *checker;
    struct pauses *pauses;
    uint64_t seed;
};

struct workload_view {
    int64_t served_ms; /* These three are as in struct pauses. */
    int64_t window_ms;
    int64_t recent_ms;
    uint64_t deliveries;
    bool violated;
    bool idle;                /* No send, lease or settle is open. */
    struct hf_error trouble;  /* The first error that does not pass by itself. */
    struct hf_error rejected; /* The first rejection of a send by a working cluster. */
};

/* NULL: there is no memory or no thread. */
struct workload *workload_start(const struct workload_setup *setup);
void workload_look(struct workload *w, struct workload_view *out);
/* Begin a new `window_ms`. */
void workload_new_window(struct workload *w);
/* Send no more, and settle every message at once. */
void workload_drain(struct workload *w);
/* Takes the workload, and closes its client. */
void workload_stop(struct workload *w);

#endif
