/* tool_bundle.c: `bundle open`, `close`, `cancel`, `retry`, `release`, `show` and `list`. */
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_template.h"
#include "proto/error_text.h"
#include "proto/limits.h"
#include "proto/receipt.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static const char *state_name(int state)
{
    static const char *const names[] = {[0] = "unknown",
                                        [HF_BUNDLE_OPEN] = "open",
                                        [HF_BUNDLE_CLOSED] = "closed",
                                        [HF_BUNDLE_FINISHED] = "finished",
                                        [HF_BUNDLE_CANCELLED] = "cancelled",
                                        [HF_BUNDLE_ABANDONED] = "abandoned"};

    return names[state > 0 && state <= HF_BUNDLE_ABANDONED ? state : 0];
}

static const char *on_dead_name(int on_dead)
{
    return on_dead == HF_ON_DEAD_CONTINUE ? "continue" : "wait";
}

/* The whole response, which has more than the library's structs. */
static const struct op_bundle_reply *reply_of(const struct hf_bundles *answer)
{
    return &((const struct client_answer *)answer)->reply.bundle;
}

/* ---- JSON ---- */

static void put_id(json_t *object, const char *name, struct message_id id)
{
    char text[HF_ID_TEXT];

    if (id.low != 0) {
        message_id_format(id, text);
        (void)json_object_set_new(object, name, json_string(text));
    }
}

static json_t *json_of(const struct op_bundle_info *b)
{
    json_t *object = json_object();

    format_json_bytes(object, "bundle", client_bytes(b->bundle));
    (void)json_object_update_new(
        object,
        json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I}", "state",
                  state_name((int)b->state), "on_dead", on_dead_name((int)b->on_dead),
                  "total", (json_int_t)b->total, "succeeded", (json_int_t)b->succeeded,
                  "pending", (json_int_t)b->pending, "dead", (json_int_t)b->dead,
                  "removed", (json_int_t)b->removed));
    format_json_time(object, "created_at", b->created_at);
    format_json_time(object, "expires_at", b->expires_at);
    format_json_time(object, "closed_at", b->closed_at);
    format_json_time(object, "ended_at", b->ended_at);
    put_id(object, "final_id", b->final_id);
    (void)json_object_update_new(
        object, json_pack("{s:b, s:b, s:I}", "require_success", b->require_success,
                          "stuck", b->stuck, "duplicates", (json_int_t)b->duplicates));
    if (b->job_state != JOB_UNKNOWN) {
        (void)json_object_set_new(object, "job_state",
                                  json_string(tool_job_state_name((int)b->job_state)));
    }
    return object;
}

static json_t *json_of_parts(const struct hf_bundles *answer)
{
    json_t *list = json_array();

    for (size_t i = 0; i < answer->part_count; i++) {
        const struct op_bundle_part *part = &reply_of(answer)->parts[i];
        json_t *object = json_object();

        put_id(object, "id", part->id);
        format_json_bytes(object, "queue", client_bytes(part->queue));
        (void)json_object_set_new(object, "is_dead", json_boolean(part->is_dead));
        (void)json_array_append_new(list, object);
    }
    return list;
}

/* ---- text ---- */

static void print_counts(const struct op_bundle_info *b)
{
    printf("%" PRIu64 " succeeded, %" PRIu64 " pending, %" PRIu64 " dead, %" PRIu64
           " removed",
           b->succeeded, b->pending, b->dead, b->removed);
    if (b->duplicates > 0) {
        printf(" (%" PRIu64 " as duplicates of other messages)", b->duplicates);
    }
}

static void print_line(const struct op_bundle_info *b, const char *remark)
{
    format_text(stdout, client_bytes(b->bundle));
    printf("  %s%s  ", state_name((int)b->state), remark);
    print_counts(b);
    puts(b->stuck ? "  stuck" : "");
}

/* The error is left out if the user may not see it. */
static void print_last_error(const struct tool *t, const struct op_bundle_part *part)
{
    const struct hf_id id = {part->id.high, part->id.low};
    char queue[LIMIT_QUEUE_NAME + 1];
    struct hf_error ignored;
    struct hf_jobs *status;

    (void)snprintf(queue, sizeof queue, "%.*s", (int)part->died_in.len,
                   (const char *)part->died_in.data);
    if (hf_job_status(t->client, queue, &id, NULL, &status, &ignored) == HF_OK) {
        const struct slice error =
            error_text_summary(client_slice(status->items->last_error));

        printf("\n%-11s ", "");
        format_text(stdout,
                    error.len > 0 ? client_bytes(error) : status->items->reason);
        hf_jobs_free(status);
    }
}

static void print_part(const struct tool *t, const struct op_bundle_part *part)
{
    char id[HF_ID_TEXT];

    message_id_format(part->id, id);
    printf("%-11s %s in ", part->is_dead ? "dead part" : "pending", id);
    format_text(stdout, part->queue.len > 0 ? client_bytes(part->queue)
                                            : hf_text("a frozen or deleted queue"));
    if (part->died_in.len > 0) {
        print_last_error(t, part);
    }
    putchar('\n');
}

static void print_details(const struct tool *t, const struct hf_bundles *answer)
{
    const struct op_bundle_info *b = reply_of(answer)->bundle_info;
    char id[HF_ID_TEXT];

    printf("%-11s ", "bundle");
    format_text(stdout, client_bytes(b->bundle));
    printf("\n%-11s %s\n", "state", state_name((int)b->state));
    printf("%-11s %s\n", "on dead", on_dead_name((int)b->on_dead));
    if (b->require_success) {
        printf("%-11s the success of every part\n", "requires");
    }
    if (b->stuck && b->state != BUNDLE_ABANDONED) {
        printf("%-11s the final job is held back: use %s'bundle release' or 'bundle "
               "cancel'\n",
               "stuck", b->dead > 0 ? "'bundle retry', " : "");
    }
    if (b->state == BUNDLE_FINISHED && b->job_state != JOB_UNKNOWN) {
        printf("%-11s %s\n", "outcome", tool_job_state_name((int)b->job_state));
    }
    printf("%-11s %" PRIu64 ": ", "parts", b->total);
    print_counts(b);
    putchar('\n');
    format_time_line(stdout, "opened", b->created_at);
    format_time_line(stdout, "close by", b->expires_at);
    format_time_line(stdout, "closed", b->closed_at);
    format_time_line(stdout, "ended", b->ended_at);
    if (b->final_id.low != 0) {
        message_id_format(b->final_id, id);
        printf("%-11s %s\n", "final job", id);
    }
    for (size_t i = 0; i < answer->part_count; i++) {
        print_part(t, &reply_of(answer)->parts[i]);
    }
    if (b->pending + b->dead > answer->part_count) {
        printf("%-11s and %" PRIu64 " more\n", "",
               b->pending + b->dead - answer->part_count);
    }
}

/* ---- the commands ---- */

/* Print the bundle as a change has left it. Takes the answer. */
static int report(const struct tool *t, struct hf_bundles *answer)
{
    if (t->json) {
        json_t *object = json_of(reply_of(answer)->bundle_info);

        if (t->command->run == tool_bundle_open) {
            (void)json_object_set_new(object, "existed", json_boolean(answer->existed));
        }
        tool_print(object);
    } else {
        print_line(reply_of(answer)->bundle_info,
                   answer->existed ? " (existed already)" : "");
    }
    hf_bundles_free(answer);
    return TOOL_DONE;
}

int tool_bundle_open(struct tool *t)
{
    const char *on_dead = tool_flag(t, "on-dead");
    struct hf_bundle_options options = {0};
    struct hf_bundles *answer;
    struct hf_error error;
    bool has_limit;

    if (!tool_flag_duration(t, "close-within", &has_limit, &options.close_within_ms)) {
        return TOOL_USAGE;
    }
    if (has_limit && options.close_within_ms == 0) { /* The library would take a day. */
        return tool_usage(t, "--close-within must be at least 1s");
    }
    if (tool_flag(t, "require-success") != NULL) {
        if (on_dead != NULL) {
            return tool_usage(
                t, "--require-success and --on-dead cannot be used together");
        }
        options.on_dead = HF_ON_DEAD_REQUIRE_SUCCESS;
    } else if (on_dead != NULL) {
        options.on_dead =
            strcmp(on_dead, "continue") == 0 ? HF_ON_DEAD_CONTINUE : HF_ON_DEAD_WAIT;
        if (strcmp(on_dead, on_dead_name(options.on_dead)) != 0) {
            return tool_usage(t, "--on-dead %s is not wait or continue", on_dead);
        }
    }
    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    return hf_bundle_open(t->client, t->words[0], t->words[1], &options, &answer,
                          &error) == HF_OK
               ? report(t, answer)
               : tool_refused(t, t->words[0], &error);
}

static int close_with(struct tool *t, const struct hf_send_entry *final_job)
{
    struct hf_bundles *answer;
    struct hf_error error;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    return hf_bundle_close(t->client, t->words[0], t->words[1], final_job, &answer,
                           &error) == HF_OK
               ? report(t, answer)
               : tool_refused(t, t->words[0], &error);
}

/* A second close keeps the first final job, so a forgotten body could not be added later. */
static int close_without_job(struct tool *t)
{
    for (const struct tool_flag *flag = t->command->flags; flag->name != NULL; flag++) {
        if (tool_flag(t, flag->name) != NULL) {
            return tool_usage(t, "--%s requires a BODY or --file", flag->name);
        }
    }
    return close_with(t, NULL);
}

int tool_bundle_close(struct tool *t)
{
    const char *file = tool_flag(t, "file");
    const char *word = t->word_count > 2 ? t->words[2] : NULL;
    struct template job;
    char *body = NULL;
    size_t len = 0;
    int rc;

    if (word == NULL && file == NULL) {
        return close_without_job(t);
    }
    if (word != NULL && file != NULL) {
        return tool_usage(t, "BODY and --file cannot be used together");
    }
    rc = template_read(t, &job);
    if (rc == TOOL_DONE && file != NULL) {
        rc = template_read_file(t, file, &body, &len);
    }
    if (rc == TOOL_DONE) {
        job.entry.body = file != NULL ? hf_data(body, len) : hf_text(word);
        rc = close_with(t, &job.entry);
    }
    free(body);
    return rc;
}

int tool_bundle_cancel(struct tool *t)
{
    struct hf_bundles *answer;
    struct hf_error error;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    return hf_bundle_cancel(t->client, t->words[0], t->words[1], &answer, &error) ==
                   HF_OK
               ? report(t, answer)
               : tool_refused(t, t->words[0], &error);
}

int tool_bundle_show(struct tool *t)
{
    struct hf_bundles *answer;
    struct hf_error error;
    int64_t limit = 0;
    bool has_limit;

    if (!tool_flag_number(t, "limit", 1, LIMIT_LIST, &has_limit, &limit) ||
        tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (hf_bundle_show(t->client, t->words[0], t->words[1], (unsigned)limit, &answer,
                       &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (t->json) {
        json_t *object = json_of(reply_of(answer)->bundle_info);

        (void)json_object_set_new(object, "parts", json_of_parts(answer));
        tool_print(object);
    } else {
        print_details(t, answer);
    }
    hf_bundles_free(answer);
    return TOOL_DONE;
}

int tool_bundle_release(struct tool *t)
{
    struct hf_bundles *answer;
    struct hf_error error;

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (hf_bundle_release(t->client, t->words[0], t->words[1], &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    /* The permission to release a bundle does not include that to see it. */
    return hf_bundle_show(t->client, t->words[0], t->words[1], 1, &answer, &error) ==
                   HF_OK
               ? report(t, answer)
               : TOOL_DONE;
}

int tool_bundle_list(struct tool *t)
{
    struct op_request request = {
        .op = OP_BUNDLE_LIST,
        .bundle_list = {.queue = slice_text(t->words[0]),
                        .limit = LIMIT_LIST_DEFAULT,
                        .stuck = tool_flag(t, "stuck") != NULL}};
    struct client_answer *answer = NULL;

    for (bool more = true; more;) {
        struct client_answer *previous = answer; /* It holds the name in `after`. */
        const int rc = tool_ask(t, &request, NULL, &answer);
        const struct op_bundle_list_reply *page;

        client_answer_free(previous);
        if (rc != TOOL_DONE) {
            return rc;
        }
        page = &answer->reply.bundle_list;
        for (uint32_t i = 0; i < page->count; i++) {
            request.bundle_list.after = page->bundles[i].bundle;
            if (t->json) {
                tool_print(json_of(&page->bundles[i]));
            } else {
                print_line(&page->bundles[i], "");
            }
        }
        more = page->more && page->count > 0;
    }
    client_answer_free(answer);
    return TOOL_DONE;
}

/* ---- retrying the dead parts ---- */

struct retrying {
    struct message_id
        last; /* The walk goes by ids, so a part that dies again is not met twice. */
    uint64_t retried;
    uint64_t skipped;
    uint64_t blocking; /* Removed parts that hold the final job back. */
    char why[128];
};

/* Retry the first parts of the page that have died in one queue. */
static int retry_first_parts(struct tool *t, const struct op_bundle_reply *page,
                             struct retrying *r)
{
    struct op_failed_entry entries[LIMIT_BATCH];
    struct op_request request = {
        .op = OP_FAILED_RETRY,
        .failed_retry = {.queue = page->parts->died_in, .entries = entries}};
    struct op_failed_retry *op = &request.failed_retry;
    struct client_answer *answer;
    int rc;

    while (op->count < page->count && op->count < LIMIT_BATCH &&
           slice_equal(page->parts[op->count].died_in, op->queue)) {
        const struct message_id id = page->parts[op->count].id;

        r->last = id.low > r->last.low ? id : r->last;
        entries[op->count++] = (struct op_failed_entry){true, id};
    }
    if (op->queue.len == 0) {
        r->skipped += op->count;
        (void)snprintf(r->why, sizeof r->why, "its queue is frozen");
        return TOOL_DONE;
    }
    rc = tool_ask(t, &request, NULL, &answer);
    if (rc == TOOL_DONE) {
        const struct op_failed_reply *result = &answer->reply.failed;

        r->retried += result->count;
        r->skipped += result->skipped;
        if (result->explanation.len > 0) {
            (void)snprintf(r->why, sizeof r->why, "%.*s", (int)result->explanation.len,
                           (const char *)result->explanation.data);
        }
        client_answer_free(answer);
    }
    return rc;
}

static int report_retries(const struct tool *t, const struct retrying *r)
{
    if (t->json) {
        tool_print(json_pack("{s:s, s:I, s:I}", "queue", t->words[0], "retried",
                             (json_int_t)r->retried, "skipped",
                             (json_int_t)r->skipped));
    } else {
        printf("%" PRIu64 " dead part%s retried\n", r->retried,
               r->retried == 1 ? "" : "s");
    }
    (void)fflush(stdout); /* A failed write shows in ferror at the end. */
    if (r->skipped > 0) {
        format_print(stderr, "holdfast: %s: %" PRIu64 " skipped because %s\n",
                     t->command->name, r->skipped, r->why);
    }
    if (r->blocking > 0) {
        fprintf(stderr,
                "holdfast: %s: removed parts cannot be retried, and hold the final job "
                "back: use 'bundle release' or 'bundle cancel'\n",
                t->command->name);
    }
    return r->skipped + r->blocking > 0 ? TOOL_REFUSED : TOOL_DONE;
}

int tool_bundle_retry_parts(struct tool *t, const char *name)
{
    struct retrying r = {0};
    int rc = TOOL_DONE;

    for (bool more = true; more && rc == TOOL_DONE;) {
        const struct op_request request = {
            .op = OP_BUNDLE_SHOW,
            .bundle_show = {.queue = slice_text(t->words[0]),
                            .bundle = slice_text(name),
                            .limit = LIMIT_BATCH,
                            .has_dead_after = true,
                            .dead_after = r.last}};
        const struct op_bundle_reply *page;
        struct client_answer *answer;

        rc = tool_ask(t, &request, NULL, &answer);
        if (rc != TOOL_DONE) {
            return rc;
        }
        page = &answer->reply.bundle;
        more = page->count > 0 && page->parts->id.low > r.last.low;
        if (page->bundle_info == NULL || page->bundle_info->state == BUNDLE_CANCELLED) {
            rc = tool_failed(t, "the bundle was cancelled",
                             "send its work again under another name");
        } else {
            r.blocking =
                page->bundle_info->require_success ? page->bundle_info->removed : 0;
            rc = more ? retry_first_parts(t, page, &r) : TOOL_DONE;
        }
        client_answer_free(answer);
    }
    return rc == TOOL_DONE ? report_retries(t, &r) : rc;
}

int tool_bundle_retry(struct tool *t)
{
    return tool_bundle_retry_parts(t, t->words[1]);
}
