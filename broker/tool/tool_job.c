/* tool_job.c: `job status`, `wait`, `list`, `retry` and `checkpoint`. tool_schedule.c has `job cancel`. */
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_json.h"
#include "broker/tool/tool_spawn.h"
#include "proto/error_text.h"

#include <stdlib.h>
#include <string.h>

#define DEFAULT_LIMIT 20
#define PAGE          1000
#define PREVIEW_WIDTH 60

static const char *const states[] = {
    [HF_JOB_UNKNOWN] = "unknown",     [HF_JOB_WAITING] = "waiting",
    [HF_JOB_RUNNING] = "running",     [HF_JOB_RETRYING] = "retrying",
    [HF_JOB_DEAD] = "dead",           [HF_JOB_DONE] = "done",
    [HF_JOB_CANCELLED] = "cancelled", [HF_JOB_EXPIRED] = "expired",
    [HF_JOB_REMOVED] = "removed"};

static const char *const outcomes[] = {[0] = "unknown",
                                       [HF_ATTEMPT_DONE] = "done",
                                       [HF_ATTEMPT_FAILED] = "failed",
                                       [HF_ATTEMPT_TIMED_OUT] = "timed_out",
                                       [HF_ATTEMPT_RELEASED] = "released",
                                       [HF_ATTEMPT_INTERRUPTED] = "interrupted"};

const char *tool_job_state_name(int state)
{
    return states[state > 0 && state <= HF_JOB_REMOVED ? state : 0];
}

static const char *outcome_name(int outcome)
{
    return outcomes[outcome > 0 && outcome <= HF_ATTEMPT_INTERRUPTED ? outcome : 0];
}

/* ---- JSON ---- */

static json_t *json_of_attempts(const struct hf_job *job)
{
    json_t *list = json_array();

    for (size_t i = 0; i < job->attempt_count; i++) {
        const struct hf_job_attempt *a = &job->attempts[i];
        json_t *object = json_pack("{s:s}", "outcome", outcome_name(a->outcome));

        format_json_time(object, "started_at", a->started_at);
        format_json_time(object, "ended_at", a->ended_at);
        format_json_bytes(object, "consumer", a->consumer);
        format_json_bytes(object, "last_error", a->last_error);
        (void)json_array_append_new(list, object);
    }
    return list;
}

static json_t *json_of(const struct hf_job *job)
{
    const struct hf_message keyed = {.keys = job->keys, .key_count = job->key_count};
    json_t *object = json_object();
    char id[HF_ID_TEXT];

    if (job->id.low != 0) {
        hf_id_format(job->id, id);
        (void)json_object_set_new(object, "id", json_string(id));
    }
    (void)json_object_set_new(object, "state",
                              json_string(tool_job_state_name(job->state)));
    format_json_bytes(object, "reason", job->reason);
    format_json_bytes(object, "moved_to", job->moved_to);
    tool_json_add_contents(object, &keyed);
    format_json_time(object, "sent_at", job->sent_at);
    format_json_time(object, "due", job->due_ms);
    format_json_time(object, "started_at", job->started_at);
    format_json_time(object, "ended_at", job->ended_at);
    format_json_time(object, "kept_until", job->kept_until);
    format_json_bytes(object, "consumer", job->consumer);
    (void)json_object_set_new(object, "deliveries", json_integer(job->deliveries));
    (void)json_object_set_new(object, "failures", json_integer(job->failures));
    format_json_bytes(object, "last_error", job->last_error);
    (void)json_object_set_new(object, "attempts", json_of_attempts(job));
    format_json_bytes(object, "progress", job->progress);
    format_json_bytes(object, "result", job->result);
    return object;
}

/* ---- text ---- */

static void print_text(const char *label, struct hf_bytes text)
{
    if (text.len > 0) {
        printf("%-11s", label);
        format_error(stdout, text);
    }
}

static void print_error_summary(struct hf_bytes error)
{
    struct slice summary = error_text_summary(slice_of(error.data, error.len));

    if (summary.len > 0) {
        printf(": ");
        format_text(stdout, hf_data(summary.data, summary.len));
    }
}

static void print_attempt(const struct hf_job_attempt *a)
{
    char started[FORMAT_TIME];
    char span[FORMAT_SPAN];

    format_time(a->started_at, started);
    format_span(a->ended_at - a->started_at, span);
    printf("%-11s %s %s after %s", "attempt", started, outcome_name(a->outcome), span);
    if (a->consumer.len > 0) {
        printf(" on ");
        format_text(stdout, a->consumer);
    }
    print_error_summary(a->last_error);
    putchar('\n');
}

static void print_details(const struct hf_job *job)
{
    char id[HF_ID_TEXT];

    hf_id_format(job->id, id);
    printf("%-11s %s\n%-11s %s\n", "id", id, "state", tool_job_state_name(job->state));
    print_text("reason", job->reason);
    print_text("moved to", job->moved_to);
    for (size_t i = 0; i < job->key_count; i++) {
        print_text("key", job->keys[i]);
    }
    format_time_line(stdout, "sent", job->sent_at);
    format_time_line(stdout, "due", job->due_ms);
    format_time_line(stdout, "started", job->started_at);
    format_time_line(stdout, "ended", job->ended_at);
    format_time_line(stdout, "kept until", job->kept_until);
    print_text("worker", job->consumer);
    if (job->deliveries > 0) {
        printf("%-11s %u, of which %u failed\n", "deliveries", job->deliveries,
               job->failures);
    }
    for (size_t i = 0; i < job->attempt_count; i++) {
        print_attempt(&job->attempts[i]);
    }
    print_text("last error", job->last_error);
    print_text("progress", job->progress);
    print_text("result", job->result);
}

static void print_line(const struct hf_job *job)
{
    char ended[FORMAT_TIME];
    char id[HF_ID_TEXT];

    hf_id_format(job->id, id);
    format_time(job->ended_at, ended);
    printf("%s %s %s", ended, id, tool_job_state_name(job->state));
    if (job->reason.len > 0) {
        printf(" (");
        format_text(stdout, job->reason);
        putchar(')');
    }
    for (size_t i = 0; i < job->key_count; i++) {
        printf(" key=");
        format_text(stdout, job->keys[i]);
    }
    if (job->result.len > 0) {
        printf(": ");
        format_preview(stdout, job->result, PREVIEW_WIDTH);
    } else if (job->state != HF_JOB_DONE) {
        print_error_summary(job->last_error);
    }
    putchar('\n');
}

/* ---- the commands ---- */

static int read_target(struct tool *t, struct hf_id *id, const char **key)
{
    if (t->json && tool_flag(t, "result-only") != NULL) {
        return tool_usage(t, "--result-only cannot be used with --json");
    }
    return tool_client(t) != NULL ? tool_read_target(t, id, key) : TOOL_USAGE;
}

/* Takes the answer, and returns the job's state. */
static int show(const struct tool *t, struct hf_jobs *answer)
{
    const struct hf_job *job = answer->items;
    const int state = job->state;
    const bool is_known = state != HF_JOB_UNKNOWN || job->reason.len > 0;

    if (t->json) {
        json_t *object = json_of(job);

        format_json_bytes(object, "checkpoint", hf_job_checkpoint(answer, 0));
        tool_print(object);
    } else if (tool_flag(t, "result-only") != NULL && job->result.len > 0) {
        format_body(stdout, job->result);
    } else if (tool_flag(t, "result-only") == NULL && is_known) {
        print_details(job);
        print_text("checkpoint", hf_job_checkpoint(answer, 0));
    }
    hf_jobs_free(answer);
    if (state == HF_JOB_UNKNOWN && is_known) {
        (void)tool_failed(t, "the job's outcome is unknown",
                          "its worker acked it without reporting an outcome; for "
                          "Celery, set task_acks_late");
    } else if (state == HF_JOB_UNKNOWN) {
        (void)tool_failed(
            t, "the queue knows no such job",
            "it may have ended earlier than the queue's keep_finished reaches back; "
            "for "
            "the id of a publish or of a RocketMQ message, use 'holdfast explain'");
    }
    return state;
}

int tool_job_status(struct tool *t)
{
    struct hf_id id = {0, 0};
    struct hf_error error;
    struct hf_jobs *answer;
    const char *key = NULL;

    if (read_target(t, &id, &key) != TOOL_DONE) {
        return TOOL_USAGE;
    }
    if (hf_job_status(t->client, t->words[0], key == NULL ? &id : NULL, key, &answer,
                      &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    return show(t, answer) == HF_JOB_UNKNOWN ? TOOL_REFUSED : TOOL_DONE;
}

int tool_job_wait(struct tool *t)
{
    struct hf_id id = {0, 0};
    struct hf_error error;
    struct hf_jobs *answer;
    const char *key = NULL;
    int64_t wait_ms = 0;
    bool has_wait;
    int state;

    if (read_target(t, &id, &key) != TOOL_DONE ||
        !tool_flag_duration(t, "wait", &has_wait, &wait_ms)) {
        return TOOL_USAGE;
    }
    if (hf_job_wait(t->client, t->words[0], key == NULL ? &id : NULL, key,
                    has_wait ? wait_ms : -1, &answer, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    state = show(t, answer);
    if (state == HF_JOB_DONE || state == HF_JOB_UNKNOWN) {
        return state == HF_JOB_DONE ? TOOL_DONE : TOOL_REFUSED;
    }
    (void)fflush(stdout); /* A failed write shows in ferror at the end. */
    fprintf(stderr, "holdfast: job wait: the job is %s%s\n",
            state < HF_JOB_DEAD ? "still " : "", tool_job_state_name(state));
    return state < HF_JOB_DEAD ? TOOL_UNREACHABLE : TOOL_REFUSED;
}

static int retry_message(struct tool *t, const struct hf_job *job)
{
    struct op_failed_entry entry = {true, {job->id.high, job->id.low}};
    const struct slice queue = slice_text(t->words[0]);
    const struct op_request dead = {
        .op = OP_FAILED_RETRY,
        .failed_retry = {.queue = queue, .entries = &entry, .count = 1}};
    const struct op_request waiting = {
        .op = OP_RETRYING_CHANGE,
        .retrying_change = {
            .queue = queue, .kind = RETRYING_RETRY, .entries = &entry, .count = 1}};
    struct client_answer *answer;
    char id[HF_ID_TEXT];
    int rc = tool_ask(t, job->state == HF_JOB_DEAD ? &dead : &waiting, NULL, &answer);

    if (rc != TOOL_DONE) {
        return rc;
    }
    hf_id_format(job->id, id);
    if (answer->reply.failed.count == 0) {
        const struct slice why = answer->reply.failed.explanation;

        format_print(stderr, "holdfast: job retry: %s was not retried because %.*s\n",
                     id, (int)why.len, (const char *)why.data);
        rc = TOOL_REFUSED;
    } else if (t->json) {
        tool_print(
            json_pack("{s:s, s:s, s:i}", "queue", t->words[0], "id", id, "retried", 1));
    } else {
        printf("%s retried\n", id);
    }
    client_answer_free(answer);
    return rc;
}

int tool_job_retry(struct tool *t)
{
    struct hf_id id = {0, 0};
    struct hf_error error;
    struct hf_jobs *answer;
    const struct hf_job *job;
    const char *key = NULL;
    int rc = TOOL_REFUSED;

    if (read_target(t, &id, &key) != TOOL_DONE) {
        return TOOL_USAGE;
    }
    if (hf_job_status(t->client, t->words[0], key == NULL ? &id : NULL, key, &answer,
                      &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    job = answer->items;
    if (key != NULL && slice_equal(client_slice(job->reason), slice_text("bundle"))) {
        rc = tool_bundle_retry_parts(t, key);
    } else if (job->state == HF_JOB_DEAD || job->state == HF_JOB_RETRYING) {
        rc = retry_message(t, job);
    } else {
        fprintf(stderr,
                "holdfast: job retry: the job is %s: only a job that is dead or "
                "retrying can be retried%s\n",
                tool_job_state_name(job->state),
                job->state == HF_JOB_WAITING && job->due_ms != 0
                    ? "; 'holdfast schedule fire' delivers it now"
                    : "");
    }
    hf_jobs_free(answer);
    return rc;
}

static int read_filter(struct tool *t, struct hf_job_filter *filter)
{
    const char *state = tool_flag(t, "state");
    bool has_before;

    if (!tool_flag_time(t, "before", &has_before, &filter->before_ms)) {
        return TOOL_USAGE;
    }
    filter->has_before = has_before;
    filter->key = tool_flag(t, "key");
    for (int each = HF_JOB_DEAD; state != NULL && each <= HF_JOB_REMOVED; each++) {
        filter->state = strcmp(state, states[each]) == 0 ? each : filter->state;
    }
    if (state != NULL && filter->state == 0) {
        return tool_usage(
            t, "--state %s is not dead, done, cancelled, expired or removed", state);
    }
    return TOOL_DONE;
}

int tool_job_list(struct tool *t)
{
    struct hf_job_filter filter = {0};
    struct hf_jobs *page = NULL;
    struct hf_error error;
    int64_t left = DEFAULT_LIMIT;
    bool has_limit;

    if (tool_client(t) == NULL || read_filter(t, &filter) != TOOL_DONE ||
        !tool_flag_number(t, "limit", 1, 1000000000, &has_limit, &left)) {
        return TOOL_USAGE;
    }
    do {
        struct hf_jobs *previous = page; /* It holds the cursor. */
        int rc;

        filter.limit = left < PAGE ? (unsigned)left : PAGE;
        rc = hf_job_list(t->client, t->words[0], &filter, &page, &error);
        hf_jobs_free(previous);
        if (rc != HF_OK) {
            return tool_refused(t, t->words[0], &error);
        }
        for (size_t i = 0; i < page->count; i++) {
            if (t->json) {
                tool_print(json_of(&page->items[i]));
            } else {
                print_line(&page->items[i]);
            }
        }
        left -= (int64_t)page->count;
        filter.cursor = page->cursor;
    } while (left > 0 && filter.cursor.data != NULL);
    hf_jobs_free(page);
    return TOOL_DONE;
}

int tool_job_checkpoint(struct tool *t)
{
    const char *queue = spawn_job_queue();
    const int64_t lease_ms = spawn_job_lease_ms();
    unsigned char receipt[HF_RECEIPT_BYTES];
    struct hf_error error;

    if (queue == NULL || lease_ms <= 0 ||
        !format_read_receipt(getenv("HOLDFAST_RECEIPT"), receipt)) {
        return tool_usage(
            t, "only a command that 'holdfast worker' runs has a job to save");
    }
    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (hf_extend_with_checkpoint(t->client, queue, hf_data(receipt, sizeof receipt),
                                  lease_ms, hf_text(t->words[0]), NULL,
                                  &error) != HF_OK) {
        return tool_refused(t, queue, &error);
    }
    return spawn_worker_is_stopping() ? SPAWN_EXIT_RELEASE : TOOL_DONE;
}
