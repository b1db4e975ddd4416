/* drill.h: one run of `holdfast drill`, as its main thread sees it.
 *
 * The plans (faults_*.c, worker.c) are ordinary sequential code. Whenever they wait, they
 * call drill_step, which keeps the monitor and the timeline going. A function that returns
 * bool says whether the drill goes on; if not, the journal has the reason. */
#ifndef HF_BROKER_TOOL_DRILL_DRILL_H
#define HF_BROKER_TOOL_DRILL_DRILL_H

#include "broker/tool/drill/monitor.h"
#include "broker/tool/drill/options.h"
#include "broker/tool/drill/others.h"
#include "broker/tool/drill/sandbox.h"
#include "broker/tool/drill/workload.h"

/* The limit of a wait that only a hang can exhaust, however slow the machine is. */
#define DRILL_PATIENCE_MS 120000
/* A shorter stall of the drill itself is not worth a line. */
#define DRILL_TOLD_STALL_MS 250

enum drill_digests {
    DIGESTS_SKIPPED,
    DIGESTS_SAME,
    DIGESTS_DIFFERENT,
    DIGESTS_UNKNOWN
};

struct worker;

struct drill {
    struct tool *t;
    struct drill_options options;
    struct journal journal;
    struct stopwatch stopwatch;
    struct sandbox sandbox;
    struct monitor monitor;
    struct others others;
    struct queues queues;
    struct worker *worker; /* NULL without a worker's command. */
    int64_t started_at;    /* Unix time. */

    /* While the workload runs, its thread owns the checker and the pauses. */
    struct workload *workload;
    struct workload_view view; /* As of the last step. */
    struct checker checker;
    struct pauses pauses;

    size_t first_members; /* The monitor's nodes at the start. */
    uint32_t first_voters;
    json_t *faults;
    unsigned leader_changes;
    int64_t longest_gap_ms; /* Real time without a confirmed send. */
    bool hurries;           /* A step waits for only a millisecond. */
    bool draining;
    bool drained; /* It is known which messages are lost. */
    bool altered; /* The queues were changed, so no check applies. */
    enum drill_digests digests;
    bool check_ran;
    bool check_passed;

    /* What the timeline has told so far (step.c). */
    struct {
        uint64_t term;
        int64_t elected_ms; /* Not 0 until the pause of this election is known. */
        int64_t pause_ms;
        int64_t pause_seen_ms; /* Not 0 until that pause has been told. */
        int64_t stalled_ms;
        bool interrupt;
        bool violation;
        bool trouble;
        bool rejection;
        int64_t served_ms;
        int64_t contact_ms; /* The real time when `served_ms` last changed. */
    } told;
};

/* ---- step.c: waiting ---- */

/* From now on SIGINT, SIGTERM and SIGHUP interrupt the drill, and do not end it. */
void drill_catch_signals(void);
/* The first signal ends the plan. A second one also ends the waits of the clean-up. */
bool drill_is_impatient(void);

int64_t drill_now_ms(struct drill *d);
/* The main thread's client, with the timeout of the command line. */
struct hf_client *drill_client(struct drill *d);
bool drill_goes_on(const struct drill *d);

/* Wait for a few milliseconds at most, and take note of what has happened. It also works
 * after the drill has stopped going on. */
bool drill_step(struct drill *d);
bool drill_pause(struct drill *d, int64_t ms);
/* Before a fault. If the cluster is not healthy in time, that is a doubt. */
bool drill_await_health(struct drill *d, const char *when);
/* Whether a node other than `old` leads in a term after `term`, and sends work. */
bool drill_has_failed_over(const struct drill *d, uint64_t old, uint64_t term);
/* Wait for that. If it does not happen in time, that is a failure. */
bool drill_await_failover(struct drill *d, uint64_t old, uint64_t term);
/* After a fault: wait until the cluster is healthy, and sends work. */
bool drill_await_recovery(struct drill *d);

/* Add a fault to the result, and return its entry; `node` is 0 for all nodes. */
json_t *drill_begin_fault(struct drill *d, const char *name, uint64_t node);
void drill_mark(struct drill *d, json_t *fault, const char *key);
void drill_end_fault(struct drill *d, json_t *fault, bool observed);

/* ---- faults_real.c ---- */

/* Print the plan, and ask for confirmation if need be. */
bool drill_confirm(struct drill *d);
bool drill_transfer(struct drill *d);
bool drill_break(struct drill *d);
/* Wait until the other clients have followed a new leader, or have had their time. */
bool drill_await_others(struct drill *d);

/* ---- faults_local.c ---- */

bool drill_local_faults(struct drill *d);

/* ---- finish.c ---- */

/* Run --check. `when` is appended to its result in the timeline and the verdict. */
bool drill_run_check(struct drill *d, const char *when);
/* Receive what is left, run the last checks, and stop the workload. */
void drill_finish(struct drill *d);

/* ---- result.c, summary.c, report.c ---- */

/* Gives the object of --json. The other two are derived from it. */
json_t *drill_result(struct drill *d);
/* Gives the lines that follow the word of the verdict. */
json_t *drill_summary(const json_t *result);
void drill_write_report(FILE *out, const json_t *result);

#endif
