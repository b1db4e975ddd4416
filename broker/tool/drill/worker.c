/* worker.c: see worker.h.
 *
 * The drill knows nothing about the worker's language or protocol. It sees the process
 * and the queue, and a lease does not say which process holds it. So SIGTERM goes to both
 * workers at once, SIGKILL goes to one that has run alone, and one must ack while SIGSTOP
 * holds the other. To catch even a fast worker with a message, the drill stops it with
 * SIGSTOP, looks for leases, injects the fault, and lets it continue. */
#include "broker/tool/drill/worker.h"

#include "broker/tool/drill/jobs.h"
#include "broker/tool/tool_spawn.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define COPIES    2
#define FEED_MS   100
#define BEGIN_MS  50   /* For a worker to begin a job that it has received. */
#define ALONE_MS  1000 /* The first period in which a worker must ack alone. */
#define SETTLE_MS 150  /* For the requests that a worker wrote before it was stopped. */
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
    bool is_standby[COPIES]; /* It took no job even before the first fault. */
    int64_t job_ms;          /* The longest wait for an ack so far. */
    int blamed;              /* Whose output is printed after a failure. */
    size_t shares;           /* Steps that have yet to get their lines. */
    json_t *unjudged; /* Names of the steps in which --check could see no loss. */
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
    w->unjudged = json_array();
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
    w->may_exit = false;
}

void worker_close(struct worker *w)
{
    if (w != NULL) {
        kill_all(w);
        jobs_done(&w->jobs);
        json_decref(w->steps);
        json_decref(w->unjudged);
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

void worker_not_tested(const struct drill *d, json_t *list)
{
    const struct worker *w = d->worker;

    json_array_append_new(list, json_string("jobs that fail or kill their process"));
    if (!d->check_ran) {
        json_array_append_new(list, json_string("the worker's side effects"));
        json_array_append_new(list, json_string("early acks and other lost jobs"));
    }
    for (size_t i = 0; i < json_array_size(w->unjudged) && d->check_ran; i++) {
        json_array_append_new(
            list, journal_text("jobs lost by %s (too few lines)",
                               json_string_value(json_array_get(w->unjudged, i))));
    }
    for (int i = 0; i < COPIES; i++) {
        if (w->is_standby[i]) {
            json_array_append_new(
                list, journal_text("the failover of worker %d (it took no job before)",
                                   i + 1));
        }
    }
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
    const char *set[4 + sizeof defaults / sizeof *defaults] = {
        cluster, endpoint, copy == 0 ? "DRILL_WORKER=1" : "DRILL_WORKER=2"};
    size_t count = 3;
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
                         jobs->items[jobs->sent].line, jobs->queue,
                         hf_status_name(error.status), error.sentence);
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
    char end[PROCESS_END_TEXT];

    for (int i = 0; i < COPIES && !w->may_exit; i++) {
        struct process *p = &w->copies[i];

        if (p->pid == 0 || process_runs(p)) {
            continue;
        }
        w->blamed = i;
        if (w->has_acked) {
            journal_fail(&d->journal, "the worker %s, although it must keep running",
                         process_end_text(p, end));
        } else {
            journal_doubt(&d->journal, "the worker %s before the first fault",
                          process_end_text(p, end));
        }
        return;
    }
}

/* Wait for one more ack. A stopped worker may get some jobs, so more follow, ever slower. */
static bool feed_until_ack(struct drill *d, int64_t limit_ms)
{
    struct worker *w = d->worker;
    uint64_t acked = w->counts.acked;
    int64_t began_ms = drill_now_ms(d);
    int64_t due_ms = 0;

    for (int64_t ms = 0; ms < limit_ms; ms = drill_now_ms(d) - began_ms) {
        if (w->counts.ready == 0 && ms >= due_ms && feed(d)) {
            due_ms = 4 * ms + FEED_MS;
        }
        if (!look(d) || w->counts.acked > acked) {
            w->job_ms = MAX(w->job_ms, ms);
            return drill_goes_on(d);
        }
    }
    return false;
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

static bool await_job(struct drill *d, const struct job *job)
{
    char name[48];

    (void)snprintf(name, sizeof name, "the job of line %zu", job->line);
    return await_ack_of(d, job->id, d->options.recover_ms, name);
}

static bool await_sent_jobs(struct drill *d)
{
    struct jobs *jobs = &d->worker->jobs;

    for (size_t i = 0; i < jobs->sent; i++) {
        if (!await_job(d, &jobs->items[i])) {
            return false;
        }
    }
    return look(d);
}

/* The other worker is stopped while it is idle, and at first only briefly, so that its
 * leases do not expire. */
static bool acks_alone(struct drill *d, int copy)
{
    struct process *other = &d->worker->copies[1 - copy];
    int64_t left_ms = d->options.recover_ms;
    bool acked = false;

    for (int64_t ms = ALONE_MS + d->worker->job_ms;
         !acked && left_ms > 0 && await_sent_jobs(d); ms *= 2) {
        process_signal_group(other, SIGSTOP);
        acked = feed_until_ack(d, MIN(ms, d->options.recover_ms));
        process_signal_group(other, SIGCONT);
        left_ms -= ms;
    }
    return acked;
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

/* Give each worker a job, and wait until one is received. */
static bool occupy(struct drill *d, int64_t end_ms)
{
    struct worker *w = d->worker;
    uint64_t received = w->counts.received;

    for (int i = 0; i < COPIES; i++) {
        if (w->copies[i].pid != 0 && !feed(d)) {
            return false;
        }
    }
    d->hurries = true;
    while (look(d) && w->counts.received == received && drill_now_ms(d) < end_ms) {
    }
    d->hurries = false;
    return drill_goes_on(d);
}

static bool holds_message(struct drill *d)
{
    if (!drill_pause(d, SETTLE_MS)) {
        return false;
    }
    list_held(d);
    return d->worker->held_count > 0;
}

/* The first attempt stops the workers within a job. Later ones stop them as they wait or
 * as they receive, in turn. */
bool worker_catch(struct drill *d, const char *step)
{
    struct worker *w = d->worker;
    int64_t end_ms = drill_now_ms(d) + DRILL_PATIENCE_MS;
    bool shows_loss = false;

    jobs_share(&w->jobs, w->shares--);
    for (int attempt = 0;; attempt++) {
        if (drill_now_ms(d) >= end_ms) {
            return journal_doubt(&d->journal,
                                 "the worker was never seen holding a message");
        }
        if (!await_sent_jobs(d) ||
            !(attempt % 2 == 0 ? occupy(d, end_ms)
                               : drill_pause(d, (int64_t)attempt * SETTLE_MS)) ||
            (attempt == 0 && !drill_pause(d, BEGIN_MS))) {
            return false;
        }
        signal_groups(w, SIGSTOP);
        if (holds_message(d) || (feed(d) && holds_message(d))) {
            break;
        }
        signal_groups(w, SIGCONT);
    }
    for (size_t i = 0; i < w->held_count; i++) {
        shows_loss |= jobs_is_sent_once(&w->jobs, w->held[i].id);
    }
    if (!shows_loss) {
        json_array_append_new(w->unjudged, json_string(step));
    }
    return true;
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
    w->shares = 4; /* The warm-up, SIGTERM, SIGKILL, and the kill after an ack. */
    for (int fault = 0; fault < FAULTS; fault++) {
        w->shares += d->options.faults[fault];
    }
    jobs_share(&w->jobs, w->shares--);
    w->has_acked = drill_step(d) && start(d, 0) && start(d, 1) &&
                   feed_until_ack(d, d->options.recover_ms);
    w->job_ms = 0; /* That was mostly its start. */
    if (!w->has_acked && drill_goes_on(d)) {
        format_span(d->options.recover_ms, span);
        journal_doubt(
            &d->journal, "the worker acked no job of the queue %s within %s: %s",
            w->jobs.queue, span,
            w->counts.received > 0 ? "check that it can process the lines"
                                   : "check that it connects to HOLDFAST_CLUSTER or "
                                     "AWS_ENDPOINT_URL_SQS, and uses this queue");
    }
    for (int i = 0; i < COPIES && drill_goes_on(d); i++) {
        w->is_standby[i] = !acks_alone(d, i) && drill_goes_on(d);
    }
    if (w->is_standby[0] && w->is_standby[1]) {
        return journal_doubt(&d->journal,
                             "neither worker acks while the other is stopped");
    }
    return drill_goes_on(d);
}

void worker_continue(struct worker *w)
{
    signal_groups(w, SIGCONT);
}

bool worker_after_fault(struct drill *d, const char *fault)
{
    struct worker *w = d->worker;
    char span[FORMAT_SPAN];

    begin_step(w, fault);
    for (int i = 0; i < COPIES; i++) {
        if (!w->is_standby[i] && !acks_alone(d, i)) {
            format_span(d->options.recover_ms, span);
            w->blamed = i;
            return drill_goes_on(d) &&
                   journal_fail(&d->journal,
                                "worker %d acked nothing for %s after the fault (%s)",
                                i + 1, span, fault);
        }
    }
    journal_note(&d->journal, "the workers keep running, and acks continue");
    return pass_step(w);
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

    if (!worker_catch(d, "sigterm")) {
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
    return pass_step(w);
}

static bool step_sigkill(struct drill *d)
{
    struct worker *w = d->worker;
    json_t *fault;
    bool ok = true;

    if (!start(d, 0) || !worker_catch(d, "sigkill") || !start(d, 1)) {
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

/* Send all lines but the last `kept`, and wait for their acks. */
static bool finish_lines(struct drill *d, size_t kept)
{
    struct jobs *jobs = &d->worker->jobs;

    jobs_share(jobs, 1);
    while (jobs->sent + kept < jobs->count) {
        if (!feed(d) || (jobs->sent % 16 == 0 && !drill_step(d))) {
            return false;
        }
    }
    return await_sent_jobs(d);
}

/* A worker that acks a job before it is done loses the last line here. */
static bool kill_after_ack(struct drill *d)
{
    struct worker *w = d->worker;
    bool acked;

    if (w->jobs.sent == w->jobs.count) {
        json_array_append_new(w->unjudged, json_string("early acks"));
        return true;
    }
    d->hurries = true;
    acked = feed(d) && await_job(d, &w->jobs.items[w->jobs.count - 1]);
    d->hurries = false;
    if (!acked) {
        return false;
    }
    kill_all(w);
    journal_note(&d->journal, "SIGKILL to a worker that has just acked a job");
    return start(d, 0) && feed(d) && await_sent_jobs(d);
}

/* Let the worker finish the jobs that it has sent itself, and complete its side effects. */
static bool stop_for_check(struct drill *d)
{
    struct worker *w = d->worker;
    int64_t end_ms = drill_now_ms(d) + d->options.grace_ms;

    while (look(d) && w->counts.ready + w->counts.leased > 0 &&
           drill_now_ms(d) < end_ms) {
    }
    if (drill_goes_on(d)) {
        (void)terminate(d);
        kill_all(w);
    }
    return drill_goes_on(d);
}

/* It comes before the replay, which would do the lost jobs. */
static bool check_for_losses(struct drill *d)
{
    if (!finish_lines(d, 1) || !kill_after_ack(d) || !stop_for_check(d) ||
        !drill_run_check(d, " before the replay")) {
        return false;
    }
    d->check_ran = d->check_passed = false; /* It must also pass at the end. */
    return start(d, 0);
}

static bool step_replay(struct drill *d)
{
    struct worker *w = d->worker;
    struct hf_error error;
    uint64_t replayed;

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

    if (begin(d) && drill_local_faults(d) && step_sigterm(d) && step_sigkill(d) &&
        (d->options.check != NULL ? check_for_losses(d) : finish_lines(d, 0)) &&
        step_replay(d)) {
        (void)stop_for_check(d);
    }
    if (!drill_goes_on(d) && !d->told.interrupt) {
        int copy = w->copies[w->blamed].pid != 0 ? w->blamed : 1 - w->blamed;

        process_print_output(&w->copies[copy], d->journal.out, "the worker");
    }
    kill_all(w);
    return drill_goes_on(d);
}
