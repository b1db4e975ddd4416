/* worker.c: see worker.h.
 *
 * The drill knows nothing about the worker's language or protocol. It sees the process
 * and the queue, and a lease does not say which process holds it. So SIGTERM goes to both
 * workers at once, and SIGKILL to one that has run alone. To catch even a fast worker with
 * a message, the drill stops it with SIGSTOP, looks for leases, and then sends the signal. */
#include "broker/tool/drill/worker.h"

#include "broker/tool/drill/jobs.h"
#include "broker/tool/tool_spawn.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#define COPIES    2
#define BACKLOG   4 /* Jobs that are ready or leased while the workers are kept busy. */
#define FEED_MS   50
#define SETTLE_MS 150 /* For the requests that a worker wrote before it was stopped. */
#define HELD_MAX  64u
/* How long a gateway or a node may take to release the messages of a closed connection. */
#define RELEASE_MS 15000

struct held {
    struct hf_id id;
    unsigned failures;
};

struct worker {
    char *program;
    char **argv;
    struct jobs jobs;
    struct process copies[COPIES];
    bool may_exit;
    bool has_acked;
    bool feeding;
    int64_t fed_ms;
    struct jobs_counts counts; /* As of the last look. */
    struct held held[HELD_MAX];
    size_t held_count;
    int64_t held_lease_ms; /* The longest of their leases. */
    json_t *steps;
    json_t *step; /* The current one, which `steps` owns. */
};

int worker_open(struct drill *d)
{
    struct tool *t = d->t;
    struct worker *w = calloc(1, sizeof *w);
    char **argv = calloc(t->word_count + 1, sizeof *argv);

    if (w == NULL || argv == NULL) {
        free(w);
        free(argv);
        return tool_usage(t, "out of memory");
    }
    d->worker = w;
    w->argv = memcpy(argv, t->words, t->word_count * sizeof *argv);
    w->steps = json_array();
    w->program = spawn_find_program(argv[0]);
    if (w->program == NULL) {
        return tool_usage(t, "%s was not found, or is not executable", argv[0]);
    }
    return jobs_read(&w->jobs, t, d->options.queue, d->options.lines);
}

static void kill_all(struct worker *w)
{
    for (int i = 0; i < COPIES; i++) {
        process_kill(&w->copies[i]);
    }
}

void worker_close(struct worker *w)
{
    if (w != NULL) {
        kill_all(w);
        jobs_done(&w->jobs);
        json_decref(w->steps);
        free(w->program);
        free(w->argv);
        free(w);
    }
}

json_t *worker_json(const struct worker *w)
{
    return json_pack("{s:o, s:I, s:O}", "queue", journal_text("%s", w->jobs.queue),
                     "jobs", (json_int_t)w->jobs.count, "steps", w->steps);
}

/* ---- processes ---- */

static bool start(struct drill *d, int copy)
{
    static const char *const defaults[] = {
        "AWS_ACCESS_KEY_ID=drill", "AWS_SECRET_ACCESS_KEY=drill",
        "AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1"};
    struct worker *w = d->worker;
    char cluster[sizeof d->sandbox.cluster + 32];
    char endpoint[SANDBOX_ADDRESS + 32];
    const char *set[3 + sizeof defaults / sizeof *defaults] = {cluster, endpoint};
    size_t count = 2;
    int error;

    (void)snprintf(cluster, sizeof cluster, "HOLDFAST_CLUSTER=%s", d->sandbox.cluster);
    (void)snprintf(endpoint, sizeof endpoint, "AWS_ENDPOINT_URL_SQS=http://%s",
                   d->sandbox.gateway_listen);
    /* An SDK needs a key and a region. Those that are set may be meant for S3. */
    for (size_t i = 0; i < sizeof defaults / sizeof *defaults; i += 2) {
        bool has = i == 0 ? getenv("AWS_ACCESS_KEY_ID") != NULL
                          : getenv("AWS_REGION") != NULL ||
                                getenv("AWS_DEFAULT_REGION") != NULL;

        if (!has && getenv("AWS_PROFILE") == NULL) {
            set[count++] = defaults[i];
            set[count++] = defaults[i + 1];
        }
    }
    error = process_start(&w->copies[copy],
                          &(struct process_setup){.path = w->program,
                                                  .argv = w->argv,
                                                  .set = set,
                                                  .drop = sandbox_foreign_variables,
                                                  .janitor = &d->sandbox.janitor});
    return error == 0 || journal_doubt(&d->journal, "cannot start %s: %s", w->program,
                                       strerror(error));
}

static void signal_groups(struct worker *w, int number)
{
    for (int i = 0; i < COPIES; i++) {
        process_signal_group(&w->copies[i], number);
    }
}

/* Like a container runtime, it signals only the first process. False: it is still there
 * after --grace. */
static bool terminate(struct drill *d)
{
    struct worker *w = d->worker;
    int64_t end_ms = drill_now_ms(d) + d->options.grace_ms;
    bool runs = true;

    w->may_exit = true;
    for (int i = 0; i < COPIES; i++) {
        process_signal(&w->copies[i], SIGTERM);
    }
    signal_groups(w, SIGCONT);
    while (runs && drill_now_ms(d) < end_ms && drill_step(d)) {
        runs = false;
        for (int i = 0; i < COPIES; i++) {
            runs |= process_runs(&w->copies[i]);
        }
    }
    return !runs;
}

/* ---- the queue ---- */

static struct hf_client *patient_client(struct drill *d)
{
    hf_client_set_timeout(d->monitor.client, DRILL_PATIENCE_MS / 2);
    return d->monitor.client;
}

static bool feed(struct drill *d)
{
    struct jobs *jobs = &d->worker->jobs;
    struct hf_error error;

    return jobs_feed(jobs, patient_client(d), &error) == HF_OK ||
           journal_doubt(&d->journal, "cannot send line %zu to the queue %s: %s, %s",
                         jobs->sent + 1, jobs->queue, hf_status_name(error.status),
                         error.sentence);
}

/* A step, and then fresh counts. */
static bool look(struct drill *d)
{
    struct worker *w = d->worker;
    int64_t end_ms = drill_now_ms(d) + DRILL_PATIENCE_MS;

    while (drill_step(d)) {
        if (jobs_count(&w->jobs, drill_client(d), &w->counts) == HF_OK) {
            return true;
        }
        if (drill_now_ms(d) >= end_ms) {
            return journal_doubt(&d->journal, "cannot read the counts of the queue %s",
                                 w->jobs.queue);
        }
    }
    return false;
}

void worker_step(struct drill *d)
{
    struct worker *w = d->worker;
    struct jobs_counts counts;
    char end[PROCESS_END_TEXT];

    for (int i = 0; i < COPIES && !w->may_exit; i++) {
        struct process *p = &w->copies[i];

        if (p->pid == 0 || process_runs(p)) {
            continue;
        }
        if (w->has_acked) {
            journal_fail(&d->journal, "the worker %s, although it must keep running",
                         process_end_text(p, end));
        } else {
            journal_doubt(&d->journal, "the worker %s before the first fault",
                          process_end_text(p, end));
        }
        return;
    }
    /* Without a leader a request would block, and the fault might never be repaired. */
    if (w->feeding && drill_now_ms(d) - w->fed_ms >= FEED_MS &&
        d->monitor.leader != 0 && d->monitor.health.serves &&
        d->view.served_ms > w->fed_ms) {
        w->fed_ms = drill_now_ms(d);
        if (jobs_count(&w->jobs, drill_client(d), &counts) == HF_OK &&
            counts.ready + counts.leased < BACKLOG) {
            (void)feed(d);
        }
    }
}

/* False if the drill stops, or the workers ack nothing for --recover-within. */
static bool await_acks(struct drill *d, uint64_t more)
{
    struct worker *w = d->worker;
    uint64_t wanted = w->counts.acked + more;
    uint64_t seen = w->counts.acked;
    int64_t seen_ms = drill_now_ms(d);

    while (w->counts.acked < wanted) {
        if (!look(d) || drill_now_ms(d) - seen_ms >= d->options.recover_ms) {
            return false;
        }
        if (w->counts.acked != seen) {
            seen = w->counts.acked;
            seen_ms = drill_now_ms(d);
        }
    }
    return true;
}

/* `name` is for the error. */
static bool await_ack_of(struct drill *d, struct hf_id id, int64_t limit_ms,
                         const char *name)
{
    int64_t end_ms = drill_now_ms(d) + limit_ms;
    char span[FORMAT_SPAN];

    do {
        struct jobs_fate fate = jobs_fate(&d->worker->jobs, drill_client(d), id);
        const char *colon = fate.error[0] != '\0' ? ": " : "";

        if (fate.state == HF_MESSAGE_ACKED) {
            return true;
        }
        if (fate.state == HF_MESSAGE_PARKED || fate.state == HF_MESSAGE_DELETED) {
            return journal_fail(&d->journal, "%s was %s instead of acked%s%s", name,
                                format_state(fate.state), colon, fate.error);
        }
        if (drill_now_ms(d) >= end_ms) {
            format_span(limit_ms, span);
            return journal_fail(
                &d->journal,
                "the worker did not ack %s within %s (--recover-within)%s%s", name,
                span, colon, fate.error);
        }
    } while (drill_step(d));
    return false;
}

static bool await_sent_jobs(struct drill *d)
{
    struct jobs *jobs = &d->worker->jobs;
    char name[48];

    for (size_t i = 0; i < jobs->sent; i++) {
        (void)snprintf(name, sizeof name, "the job of line %zu", i + 1);
        if (!await_ack_of(d, jobs->items[i].id, d->options.recover_ms, name)) {
            return false;
        }
    }
    return true;
}

static void list_held(struct drill *d)
{
    struct worker *w = d->worker;
    struct hf_messages *leased;

    w->held_count = 0;
    w->held_lease_ms = 0;
    if (hf_peek(drill_client(d), w->jobs.queue, HF_MESSAGE_LEASED, hf_text(NULL),
                HELD_MAX, &leased, NULL) != HF_OK) {
        return;
    }
    for (size_t i = 0; i < leased->count && i < HELD_MAX; i++) {
        const struct hf_message *m = &leased->items[i];

        w->held[w->held_count++] = (struct held){m->id, m->failures};
        if (m->next_visible_at - m->leased_since > w->held_lease_ms) {
            w->held_lease_ms = m->next_visible_at - m->leased_since;
        }
    }
    hf_messages_free(leased);
}

/* Afterwards all workers are stopped by SIGSTOP, and `held` has their messages. */
static bool catch_with_message(struct drill *d)
{
    struct worker *w = d->worker;
    int64_t end_ms = drill_now_ms(d) + DRILL_PATIENCE_MS;
    uint64_t received = w->counts.received;

    w->feeding = true;
    while (drill_now_ms(d) < end_ms && look(d)) {
        if (w->counts.received == received) {
            continue;
        }
        signal_groups(w, SIGSTOP);
        if (!drill_pause(d, SETTLE_MS) || !look(d)) {
            return false;
        }
        list_held(d);
        if (w->held_count > 0) {
            w->feeding = false;
            return true;
        }
        received = w->counts.received;
        signal_groups(w, SIGCONT);
    }
    return drill_goes_on(d) &&
           journal_doubt(&d->journal, "the worker was never seen holding a message");
}

/* ---- the steps ---- */

static void begin_step(struct worker *w, const char *name)
{
    w->step = json_pack("{s:s, s:b}", "step", name, "passed", false);
    if (json_array_append_new(w->steps, w->step) != 0) {
        w->step = NULL;
    }
}

static bool pass_step(struct worker *w)
{
    json_object_set_new(w->step, "passed", json_true());
    return true;
}

static bool begin(struct drill *d)
{
    struct worker *w = d->worker;
    int64_t end_ms = drill_now_ms(d) + DRILL_PATIENCE_MS;
    struct hf_error error;
    char span[FORMAT_SPAN];

    if (jobs_create_queue(&w->jobs, patient_client(d), &error) != HF_OK) {
        return journal_doubt(&d->journal, "cannot create the queue %s: %s, %s",
                             w->jobs.queue, hf_status_name(error.status),
                             error.sentence);
    }
    if (!sandbox_start_gateway(&d->sandbox)) {
        return false;
    }
    while (sandbox_gateway_is_starting(&d->sandbox) && drill_now_ms(d) < end_ms &&
           drill_step(d)) {
    }
    journal_note(&d->journal, "start two workers for %zu job%s in the queue %s",
                 w->jobs.count, w->jobs.count == 1 ? "" : "s", w->jobs.queue);
    w->feeding = true;
    w->has_acked = drill_step(d) && start(d, 0) && start(d, 1) && await_acks(d, 1);
    if (!w->has_acked && drill_goes_on(d)) {
        format_span(d->options.recover_ms, span);
        journal_doubt(
            &d->journal, "the worker acked no job of the queue %s within %s: %s",
            w->jobs.queue, span,
            w->counts.received > 0 ? "check that it can process the lines"
                                   : "check that it connects to HOLDFAST_CLUSTER or "
                                     "AWS_ENDPOINT_URL_SQS, and uses this queue");
    }
    return w->has_acked;
}

/* More acks than there are leases prove that the workers also receive again. */
static bool acks_continue(struct drill *d, const char *fault)
{
    struct worker *w = d->worker;
    char span[FORMAT_SPAN];

    begin_step(w, fault);
    if (look(d) && await_acks(d, w->counts.leased + 1)) {
        journal_note(&d->journal, "the workers keep running, and acks continue");
        return pass_step(w);
    }
    format_span(d->options.recover_ms, span);
    return drill_goes_on(d) &&
           journal_fail(&d->journal,
                        "the worker acked nothing for %s after the fault (%s)", span,
                        fault);
}

/* No worker runs, so a lease that is not released now can only expire. */
static bool has_expired_lease(struct drill *d)
{
    struct worker *w = d->worker;
    int64_t end_ms = drill_now_ms(d) + RELEASE_MS;
    uint64_t failed = look(d) ? w->counts.failed : 0;

    while (w->counts.leased > 0 && drill_now_ms(d) < end_ms && look(d)) {
    }
    for (size_t i = 0; i < w->held_count; i++) {
        struct jobs_fate fate = jobs_fate(&w->jobs, drill_client(d), w->held[i].id);

        if (fate.failures > w->held[i].failures &&
            strcmp(fate.error, "lease_expired") == 0) {
            return true;
        }
    }
    return w->counts.leased > 0 || w->counts.failed > failed;
}

static bool step_sigterm(struct drill *d)
{
    struct worker *w = d->worker;
    int64_t began_ms;
    char span[FORMAT_SPAN];
    json_t *fault;
    bool exited;

    /* A lease whose response was lost in a failover must not be blamed on this step. */
    w->feeding = false;
    if (!await_sent_jobs(d) || !look(d) || !catch_with_message(d)) {
        return false;
    }
    begin_step(w, "sigterm");
    fault = drill_begin_fault(d, "sigterm", 0);
    journal_note(&d->journal, "SIGTERM to the workers, which hold %zu message%s",
                 w->held_count, w->held_count == 1 ? "" : "s");
    began_ms = drill_now_ms(d);
    exited = terminate(d);
    drill_end_fault(d, fault, true);
    format_span(exited ? drill_now_ms(d) - began_ms : d->options.grace_ms, span);
    if (!exited) {
        return drill_goes_on(d) &&
               journal_fail(&d->journal,
                            "the worker did not exit within %s after SIGTERM (--grace)",
                            span);
    }
    signal_groups(w, SIGKILL);
    if (has_expired_lease(d) && drill_goes_on(d)) {
        journal_fail(&d->journal,
                     "the worker left a lease to expire after SIGTERM: it must "
                     "ack or release its messages before it exits");
    }
    if (!drill_goes_on(d)) {
        return false;
    }
    journal_note(&d->journal, "the workers exited after %s, and no lease expired",
                 span);
    kill_all(w);
    w->may_exit = false;
    return pass_step(w);
}

static bool step_sigkill(struct drill *d)
{
    struct worker *w = d->worker;
    json_t *fault;
    bool ok = true;

    if (!start(d, 0) || !catch_with_message(d) || !start(d, 1)) {
        return false;
    }
    begin_step(w, "sigkill");
    fault = drill_begin_fault(d, "sigkill", 0);
    journal_note(&d->journal, "SIGKILL to a worker that holds %zu message%s",
                 w->held_count, w->held_count == 1 ? "" : "s");
    process_kill(&w->copies[0]);
    for (size_t i = 0; i < w->held_count && ok; i++) {
        ok = await_ack_of(d, w->held[i].id, w->held_lease_ms + d->options.recover_ms,
                          "a message of the killed worker");
    }
    drill_end_fault(d, fault, true);
    if (ok) {
        journal_note(&d->journal, "the other worker has finished its work");
    }
    return ok && pass_step(w);
}

static bool step_replay(struct drill *d)
{
    struct worker *w = d->worker;
    struct hf_error error;
    uint64_t replayed;

    while (w->jobs.sent < w->jobs.count) {
        if (!feed(d) || (w->jobs.sent % 16 == 0 && !drill_step(d))) {
            return false;
        }
    }
    if (!await_sent_jobs(d)) {
        return false;
    }
    begin_step(w, "replay");
    journal_note(&d->journal, "every job is acked; deliver all of them again");
    if (hf_replay(patient_client(d), w->jobs.queue, &(struct hf_replay){0}, &replayed,
                  &error) != HF_OK) {
        return journal_doubt(&d->journal, "cannot replay the jobs: %s, %s",
                             hf_status_name(error.status), error.sentence);
    }
    /* A job that was not kept still counts as acked, so the wait below would pass. */
    if (replayed < w->jobs.count) {
        return journal_doubt(&d->journal,
                             "only %" PRIu64 " of %zu jobs could be delivered again: "
                             "do not change retain_acked or retain_acked_bytes of the "
                             "queue %s",
                             replayed, w->jobs.count, w->jobs.queue);
    }
    if (!await_sent_jobs(d)) {
        return false;
    }
    journal_note(&d->journal, "every job is acked again");
    return pass_step(w);
}

bool worker_run(struct drill *d)
{
    struct worker *w = d->worker;

    if (begin(d) && drill_local_faults(d, acks_continue) && step_sigterm(d) &&
        step_sigkill(d) && step_replay(d)) {
        (void)terminate(d); /* So that its side effects are complete for --check. */
    }
    if (!drill_goes_on(d) && !d->told.interrupt) {
        bool first = w->copies[0].pid != 0 &&
                     (!process_runs(&w->copies[0]) || process_runs(&w->copies[1]));

        process_print_output(&w->copies[first ? 0 : 1], d->journal.out, "the worker");
    }
    w->feeding = false;
    kill_all(w);
    return drill_goes_on(d);
}
