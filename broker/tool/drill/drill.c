/* drill.c: `holdfast drill` from its command line to its exit code. */
#include "broker/tool/drill/drill.h"

#include "broker/tool/drill/worker.h"
#include "broker/tool/tool_commands.h"
#include "proto/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* The queues of a killed drill delete themselves after this time. */
#define UNUSED_MS   60000
#define DISCOVER_MS 3000
#define AFTER_MS    1000

/* A local cluster takes none of the logins and TLS settings that are meant for the real one. */
static int open_client(struct drill *d, struct hf_client **out, struct hf_error *error)
{
    struct hf_options options;
    char name[48];

    hf_options_init(&options);
    (void)snprintf(name, sizeof name, OTHERS_DRILL_NAME "%d", (int)getpid());
    options.name = name;
    options.inflight_max = 512;
    options.timeout_ms = d->t->timeout_ms;
    return d->options.local ? hf_client_open(d->sandbox.cluster, &options, out, error)
                            : tool_open_client(d->t, &options, out, error);
}

static bool refused(struct drill *d, const char *what, const struct hf_error *error)
{
    return journal_doubt(&d->journal, "%s: %s, %s", what, hf_status_name(error->status),
                         error->sentence);
}

static bool find_cluster(struct drill *d)
{
    struct hf_error error;
    int64_t end_ms;

    if (d->options.local && !sandbox_open(&d->sandbox, &d->journal)) {
        return false;
    }
    if (d->options.local && open_client(d, &d->monitor.client, &error) != HF_OK) {
        return refused(d, "cannot open a client", &error);
    }
    end_ms = drill_now_ms(d) + (d->options.local ? DRILL_PATIENCE_MS : DISCOVER_MS);
    while (monitor_discover(&d->monitor, d->t->timeout_ms, &error) != HF_OK) {
        if (drill_now_ms(d) >= end_ms || error.status == HF_E_AUTH_FAILED) {
            return refused(d, "cannot reach the cluster", &error);
        }
        if (!drill_pause(d, 50)) {
            return false;
        }
    }
    d->first_voters = d->options.local ? SANDBOX_NODES : 0;
    if (!drill_await_health(d, "at the start")) {
        return false;
    }
    d->first_members = d->monitor.count;
    d->first_voters = d->monitor.health.voters.voters;
    return true;
}

static bool create_queues(struct drill *d)
{
    struct queues_state state;
    struct hf_error error;

    if (!queues_name(&d->queues)) {
        return journal_doubt(&d->journal, "the system has no random numbers");
    }
    d->queues.unused_ms =
        d->options.local ? 0 : MIN(MAX(UNUSED_MS, 2 * d->options.hold_ms), 86400000);
    if (queues_create(&d->queues, drill_client(d), &error) != HF_OK ||
        queues_inspect(&d->queues, drill_client(d), &state, &error) != HF_OK) {
        return refused(d, "cannot create the drill's queues", &error);
    }
    return state.altered[0] == '\0' || journal_doubt(&d->journal, "%s", state.altered);
}

static bool start_workload(struct drill *d)
{
    struct workload_setup setup = {.queues = &d->queues,
                                   .journal = &d->journal,
                                   .stopwatch = &d->stopwatch,
                                   .checker = &d->checker,
                                   .pauses = &d->pauses,
                                   .seed = (uint64_t)d->options.seed};
    struct hf_error error;

    if (!create_queues(d) || !drill_await_health(d, "at the start")) {
        return false;
    }
    if (open_client(d, &setup.client, &error) != HF_OK ||
        hf_ping(setup.client, &error) !=
            HF_OK) { /* The login must not count as a pause. */
        hf_client_close(setup.client);
        return refused(d, "cannot connect", &error);
    }
    d->workload = workload_start(&setup);
    if (d->workload == NULL) {
        hf_client_close(setup.client);
        return journal_doubt(&d->journal, "cannot start a thread");
    }
    d->told.term = d->monitor.term;
    d->monitor.tells = true;
    if (!d->options.local) {
        others_refresh(&d->others);
    }
    journal_note(&d->journal,
                 "cluster %s is healthy; node %" PRIu64
                 " leads; sending %d messages per "
                 "second",
                 d->monitor.cluster, d->monitor.leader, WORKLOAD_RATE);
    return true;
}

static bool inject_faults(struct drill *d)
{
    switch (d->options.mode) {
    case MODE_TRANSFER:
        return drill_transfer(d);
    case MODE_BREAK:
        return drill_break(d);
    case MODE_LOCAL:
        return drill_pause(d, AFTER_MS) && drill_local_faults(d);
    case MODE_WORKER:
        return worker_run(d);
    default:
        return true;
    }
}

static void run(struct drill *d)
{
    enum drill_mode mode = d->options.mode;
    struct hf_error error;

    if (mode == MODE_WORKER) {
        journal_note(&d->journal, "warning: the worker really runs every job at least "
                                  "twice, with all its side effects");
    }
    if (find_cluster(d) &&
        (d->options.local || mode == MODE_WATCH || drill_confirm(d)) &&
        start_workload(d)) {
        int64_t end_ms = drill_now_ms(d) + d->options.duration_ms;

        if (inject_faults(d) &&
            drill_pause(
                d, MAX(end_ms - drill_now_ms(d), mode == MODE_WATCH ? 0 : AFTER_MS)) &&
            drill_await_recovery(d)) {
            (void)drill_await_others(d);
        }
        drill_finish(d);
    }
    if (d->queues.created && !d->options.local &&
        queues_delete(&d->queues, drill_client(d), &error) != HF_OK) {
        journal_warn(&d->journal,
                     "the queues drill/%s/* will delete themselves: %s, %s",
                     d->queues.run, hf_status_name(error.status), error.sentence);
    }
}

/* ---- output ---- */

static int open_file(struct tool *t, const char *flag, const char *path, FILE **out)
{
    *out = path != NULL ? fopen(path, "we") : NULL;
    return path == NULL || *out != NULL
               ? TOOL_DONE
               : tool_usage(t, "--%s %s: %s", flag, path, strerror(errno));
}

/* A run whose evidence is missing must not pass. */
static void check_file(struct drill *d, FILE *file, const char *path)
{
    if (fflush(file) != 0 || ferror(file)) {
        journal_doubt(&d->journal, "cannot write %s: %s", path, strerror(errno));
    }
}

static void print_verdict(const json_t *result)
{
    const char *verdict = json_string_value(json_object_get(result, "verdict"));
    const json_t *lines = json_object_get(result, "summary");

    printf("\n%s", verdict != NULL ? verdict : "INCONCLUSIVE");
    for (size_t i = 0; i < json_array_size(lines); i++) {
        printf("%s%s\n", i == 0 ? "  " : "      ",
               json_string_value(json_array_get(lines, i)));
    }
}

static int conclude(struct drill *d, FILE *report)
{
    json_t *result;

    if (d->journal.history != NULL) {
        check_file(d, d->journal.history, d->options.history);
    }
    if (report != NULL) {
        result = drill_result(d);
        drill_write_report(report, result);
        json_decref(result);
        check_file(d, report, d->options.report);
    }
    result = drill_result(d);
    if (d->t->json) {
        tool_print(result);
    } else {
        print_verdict(result);
        json_decref(result);
    }
    return d->journal.failed    ? TOOL_REFUSED
           : d->journal.doubted ? TOOL_UNREACHABLE
                                : TOOL_DONE;
}

static int prepare(struct drill *d, FILE **history, FILE **report)
{
    struct tool *t = d->t;
    struct hf_error error;
    int rc = drill_read_options(t, &d->options);

    if (rc == TOOL_DONE && d->options.mode == MODE_WORKER) {
        rc = worker_open(d);
    }
    if (rc == TOOL_DONE && !d->options.local &&
        open_client(d, &d->monitor.client, &error) != HF_OK) {
        rc = tool_usage(t, "cluster %s: %s", t->cluster, error.sentence);
    }
    if (rc == TOOL_DONE) {
        rc = open_file(t, "history", d->options.history, history);
    }
    return rc == TOOL_DONE ? open_file(t, "report", d->options.report, report) : rc;
}

int tool_drill(struct tool *t)
{
    struct drill *d = calloc(1, sizeof *d);
    FILE *history = NULL;
    FILE *report = NULL;
    int rc;

    if (d == NULL) {
        (void)tool_failed(t, "out of memory", "free some memory and try again");
        return TOOL_UNREACHABLE;
    }
    d->t = t;
    d->started_at = clock_wall_ms();
    d->faults = json_array();
    d->monitor.journal = &d->journal;
    d->monitor.stopwatch = &d->stopwatch;
    d->monitor.outages = json_array();
    d->others.monitor = &d->monitor;
    pthread_mutex_init(&d->stopwatch.lock, NULL);
    rc = prepare(d, &history, &report);
    if (rc == TOOL_DONE) {
        journal_init(&d->journal, t->json ? stderr : stdout, history);
        drill_catch_signals();
        run(d);
    }
    hf_client_close(d->monitor.client);
    sandbox_close(&d->sandbox);
    if (rc == TOOL_DONE) {
        rc = conclude(d, report);
    }
    if (history != NULL) {
        (void)fclose(history); /* Both were flushed and checked. */
    }
    if (report != NULL) {
        (void)fclose(report);
    }
    worker_close(d->worker);
    others_done(&d->others);
    checker_done(&d->checker);
    journal_close(&d->journal);
    json_decref(d->faults);
    json_decref(d->monitor.outages);
    pthread_mutex_destroy(&d->stopwatch.lock);
    free(d);
    return rc;
}
