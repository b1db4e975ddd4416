/* step.c: the waits of a drill, and what it notices meanwhile. */
#include "broker/tool/drill/drill.h"

#include "broker/tool/drill/worker.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>

#define STEP_MS       20
#define TOLD_PAUSE_MS 1000

static atomic_int signals;

static void on_signal(int number)
{
    (void)number;
    signals++;
}

void drill_catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    struct sigaction hangup;

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) {
        (void)sigaction(SIGHUP, &action, NULL); /* Unless it runs under nohup. */
    }
    /* The repair must run even if nobody reads the output any more. */
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL);
}

bool drill_is_impatient(void)
{
    return signals > 1;
}

int64_t drill_now_ms(struct drill *d)
{
    return stopwatch_now_ms(&d->stopwatch);
}

struct hf_client *drill_client(struct drill *d)
{
    hf_client_set_timeout(d->monitor.client, d->t->timeout_ms);
    return d->monitor.client;
}

bool drill_goes_on(const struct drill *d)
{
    return !d->journal.failed && !d->journal.doubted && !d->view.violated;
}

/* ---- what a step notices ---- */

static void notice_stall(struct drill *d)
{
    int64_t stalled_ms = stopwatch_stalled_ms(&d->stopwatch, clock_mono_ms());
    char span[FORMAT_SPAN];

    if (stalled_ms - d->told.stalled_ms >= DRILL_TOLD_STALL_MS) {
        format_span(stalled_ms - d->told.stalled_ms, span);
        journal_note(&d->journal,
                     "the drill itself stalled for %s, which counts as no pause", span);
    }
    d->told.stalled_ms = stalled_ms;
}

/* An election is told together with its pause, as soon as a later send is confirmed. */
static void notice_pauses(struct drill *d, int64_t now_ms)
{
    char span[FORMAT_SPAN];

    if (d->monitor.leader != 0 && d->monitor.term != d->told.term) {
        d->told.term = d->monitor.term;
        d->told.elected_ms = now_ms;
        d->leader_changes++;
    }
    if (d->view.recent_ms != d->told.pause_ms) {
        d->told.pause_ms = d->view.recent_ms;
        d->told.pause_seen_ms = d->view.recent_ms >= TOLD_PAUSE_MS ? now_ms : 0;
    }
    format_span(d->view.recent_ms, span);
    if (d->monitor.leader == 0) {
        return;
    }
    if (d->told.elected_ms != 0 &&
        (d->draining || d->view.served_ms >= d->told.elected_ms)) {
        journal_note(&d->journal, "node %" PRIu64 " leads%s%s", d->monitor.leader,
                     d->draining ? "" : "; sends paused for ", d->draining ? "" : span);
        d->told.elected_ms = d->told.pause_seen_ms = 0;
    } else if (d->told.elected_ms == 0 && d->told.pause_seen_ms != 0 &&
               now_ms - d->told.pause_seen_ms >= TOLD_PAUSE_MS) {
        journal_note(&d->journal, "sends paused for %s", span);
        d->told.pause_seen_ms = 0;
    }
}

static void notice_errors(struct drill *d)
{
    const struct hf_error *trouble = &d->view.trouble;

    if (d->view.violated && !d->told.violation) {
        d->told.violation = true;
        journal_note(&d->journal, "a check has failed");
    }
    if (trouble->status != HF_OK && !d->told.trouble) {
        d->told.trouble = true;
        journal_doubt(&d->journal, "the drill cannot use its queues: %s, %s",
                      hf_status_name(trouble->status), trouble->sentence);
    }
    if (d->view.rejected.status != HF_OK && !d->told.rejection && !d->told.trouble) {
        d->told.rejection = true;
        journal_warn(&d->journal, "a send was rejected: %s, %s",
                     hf_status_name(d->view.rejected.status),
                     d->view.rejected.sentence);
    }
}

/* Queues that the drill cannot reach for long enough delete themselves. */
static void notice_gap(struct drill *d)
{
    int64_t now_ms = clock_mono_ms();

    if (d->told.contact_ms != 0 && now_ms - d->told.contact_ms > d->longest_gap_ms) {
        d->longest_gap_ms = now_ms - d->told.contact_ms;
    }
    if (d->told.contact_ms == 0 || d->view.served_ms != d->told.served_ms) {
        d->told.contact_ms = now_ms;
        d->told.served_ms = d->view.served_ms;
    }
}

/* A node of the first members that has been down since `ms` or longer, or NULL. */
static const struct monitor_node *down_since(const struct drill *d, int64_t ms)
{
    for (size_t i = 0; i < d->first_members; i++) {
        const struct monitor_node *n = &d->monitor.nodes[i];

        if (n->down && n->down_ms <= ms &&
            (n->member || d->options.mode != MODE_WATCH)) {
            return n;
        }
    }
    return NULL;
}

/* False: a node or the leader has been missing since `ms`, and that is a failure. */
static bool check_returns(struct drill *d, int64_t ms)
{
    const struct monitor_node *n = down_since(d, ms);
    char span[FORMAT_SPAN];

    format_span(d->options.recover_ms, span);
    if (n != NULL) {
        return journal_fail(
            &d->journal, "node %" PRIu64 " did not return within %s (--recover-within)",
            n->id, span);
    }
    return d->monitor.leader != 0 || d->monitor.leaderless_ms > ms ||
           journal_fail(&d->journal,
                        "the cluster had no leader for %s (--recover-within)", span);
}

bool drill_step(struct drill *d)
{
    /* Errors reach the calls. */
    (void)hf_poll(d->monitor.client, NULL, 0, d->hurries ? 1 : STEP_MS);
    if (signals > 0 && !d->told.interrupt) {
        d->told.interrupt = true;
        journal_doubt(&d->journal, "the drill was interrupted");
    }
    notice_stall(d);
    monitor_step(&d->monitor);
    if (d->options.local) {
        sandbox_check(&d->sandbox, d->first_members > 0);
    }
    if (d->workload == NULL) {
        return drill_goes_on(d);
    }
    workload_look(d->workload, &d->view);
    notice_gap(d);
    notice_pauses(d, drill_now_ms(d));
    notice_errors(d);
    if (!d->options.local && !d->draining) {
        others_step(&d->others);
    }
    if (d->options.mode == MODE_WATCH && drill_goes_on(d)) {
        (void)check_returns(d, drill_now_ms(d) - d->options.recover_ms);
    }
    if (d->worker != NULL && drill_goes_on(d)) {
        worker_step(d);
    }
    return drill_goes_on(d);
}

/* ---- waits ---- */

bool drill_pause(struct drill *d, int64_t ms)
{
    int64_t end_ms = drill_now_ms(d) + ms;

    while (drill_step(d) && drill_now_ms(d) < end_ms) {
    }
    return drill_goes_on(d);
}

static bool has_problem(struct drill *d, int64_t since_ms, uint64_t *index,
                        char why[HEALTH_FINDING])
{
    if (monitor_problem(&d->monitor, since_ms, index, why)) {
        return true;
    }
    /* An operator may change the members during --watch. */
    if (d->options.mode != MODE_WATCH &&
        d->monitor.health.voters.voters < d->first_voters) {
        (void)snprintf(why, HEALTH_FINDING, "only %u of %u nodes vote",
                       (unsigned)d->monitor.health.voters.voters,
                       (unsigned)d->first_voters);
        return true;
    }
    if (d->workload != NULL &&
        (d->view.served_ms < since_ms || d->told.elected_ms != 0)) {
        (void)snprintf(why, HEALTH_FINDING, "no send is confirmed");
        return true;
    }
    return false;
}

bool drill_await_health(struct drill *d, const char *when)
{
    int64_t limit_ms = d->options.local ? DRILL_PATIENCE_MS : d->t->timeout_ms;
    int64_t since_ms = drill_now_ms(d);
    uint64_t index = 0;
    char why[HEALTH_FINDING];

    while (drill_step(d) && has_problem(d, since_ms, &index, why)) {
        if (drill_now_ms(d) - since_ms >= limit_ms) {
            return journal_doubt(&d->journal, "the cluster is not healthy %s: %s", when,
                                 why);
        }
    }
    return drill_goes_on(d);
}

bool drill_await_recovery(struct drill *d)
{
    int64_t limit_ms = d->options.recover_ms;
    int64_t since_ms = drill_now_ms(d);
    uint64_t index = 0;
    char why[HEALTH_FINDING];

    while (drill_step(d) && has_problem(d, since_ms, &index, why)) {
        int64_t now_ms = drill_now_ms(d);

        if (now_ms - since_ms >= limit_ms && !check_returns(d, now_ms - limit_ms)) {
            return false;
        }
        /* A node that went down during this wait has had its full time by now. */
        if (now_ms - since_ms >= 2 * limit_ms + d->t->timeout_ms) {
            return journal_doubt(&d->journal, "the cluster did not become healthy: %s",
                                 why);
        }
    }
    return drill_goes_on(d);
}

bool drill_has_failed_over(const struct drill *d, uint64_t old, uint64_t term)
{
    return d->monitor.leader != 0 && d->monitor.leader != old &&
           d->monitor.term > term && d->told.elected_ms == 0;
}

bool drill_await_failover(struct drill *d, uint64_t old, uint64_t term)
{
    int64_t end_ms = drill_now_ms(d) + d->options.recover_ms;
    char span[FORMAT_SPAN];

    while (drill_step(d)) {
        if (drill_has_failed_over(d, old, term)) {
            return true;
        }
        if (drill_now_ms(d) >= end_ms) {
            format_span(d->options.recover_ms, span);
            return journal_fail(&d->journal,
                                "no other node took over from node %" PRIu64
                                " within %s (--recover-within)",
                                old, span);
        }
    }
    return false;
}

/* ---- the list of faults ---- */

void drill_mark(struct drill *d, json_t *fault, const char *key)
{
    json_object_set_new(fault, key, json_integer(journal_at_ms(&d->journal)));
}

json_t *drill_begin_fault(struct drill *d, const char *name, uint64_t node)
{
    json_t *fault = json_pack("{s:s, s:o*}", "fault", name, "node",
                              node != 0 ? json_integer((json_int_t)node) : NULL);

    drill_mark(d, fault, "at_ms");
    workload_new_window(d->workload);
    return json_array_append_new(d->faults, fault) == 0 ? fault : NULL;
}

void drill_end_fault(struct drill *d, json_t *fault, bool observed)
{
    drill_mark(d, fault, "ended_ms");
    json_object_set_new(fault, "observed", json_boolean(observed));
    json_object_set_new(fault, "pause_ms", json_integer(d->view.window_ms));
}
