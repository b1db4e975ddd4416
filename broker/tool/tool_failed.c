/* tool_failed.c: `failed list`, `failed retry`, `failed park` and `failed delete`. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/base/progress.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_task.h"
#include "proto/encoding.h"
#include "proto/error_text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define LIST_DEFAULT 20
#define ID_TEXT      (2 * ERROR_TEXT_ID_BYTES + 1)

/* What the command line selects, and how far the requests have come. */
struct selection {
    struct tool *t;
    bool
        retrying; /* The messages that wait for a retry, instead of the dead letters. */
    bool all;
    bool partial; /* `error` may be a part of a message's error. */
    const char *task;
    struct slice error_id;
    struct slice error;
    struct slice cursor;
    uint8_t id_bytes[ERROR_TEXT_ID_BYTES];
    uint8_t cursor_bytes[LIMIT_CURSOR];
};

static void read_selection(struct tool *t, struct selection *s)
{
    const char *error = tool_flag(t, "error");

    *s = (struct selection){
        .t = t,
        .retrying = tool_flag(t, "retrying") != NULL,
        .all = tool_flag(t, "all") != NULL,
        .task = tool_flag(t, "task"),
    };
    if (error != NULL && strlen(error) == ID_TEXT - 1 &&
        encoding_from_hex(slice_text(error), s->id_bytes)) {
        s->error_id = slice_of(s->id_bytes, sizeof s->id_bytes);
    } else if (error != NULL) {
        s->error = slice_text(error);
        s->partial = true;
    }
}

static const char *noun_of(const struct selection *s)
{
    return s->retrying ? "waiting retries" : "dead letters";
}

static void print_none(FILE *out, const struct selection *s)
{
    fprintf(out, "no %s%s%s", noun_of(s), s->task != NULL ? " of this task" : "",
            tool_flag(s->t, "error") != NULL ? " with this error" : "");
}

/* False: that was the last page. */
static bool turn_page(struct selection *s, struct slice cursor)
{
    s->cursor = (struct slice){0};
    if (cursor.len > 0 && cursor.len <= sizeof s->cursor_bytes) {
        s->cursor =
            slice_of(memcpy(s->cursor_bytes, cursor.data, cursor.len), cursor.len);
    }
    return s->cursor.data != NULL;
}

static struct op_request list_request(const struct selection *s, bool by_error,
                                      int64_t limit)
{
#define FIELDS                                                                         \
    .queue = slice_text(s->t->words[0]), .by_error = by_error,                         \
    .error_id = s->error_id, .last_error = s->error, .partial = s->partial,            \
    .cursor = s->cursor, .limit = limit < LIMIT_LIST ? (uint32_t)limit : LIMIT_LIST
    return s->retrying
               ? (struct op_request){.op = OP_RETRYING_LIST, .retrying_list = {FIELDS}}
               : (struct op_request){.op = OP_FAILED_LIST, .failed_list = {FIELDS}};
#undef FIELDS
}

/* ---- the list of messages ---- */

static int convert_page(struct client_answer *answer)
{
    const struct op_failed_list_reply *page = &answer->reply.failed_list;

    return client_read_messages(answer, page->messages, page->count);
}

static int list_messages(struct selection *s, int64_t limit)
{
    int64_t left = limit;
    bool more = true;

    while (more && left > 0) {
        struct op_request request =
            list_request(s, false, s->task != NULL ? LIMIT_LIST : left);
        struct client_answer *answer = NULL;
        int rc = tool_ask(s->t, &request, convert_page, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        more = tool_show_selected(s->t, &answer->messages, &left) ||
               turn_page(s, answer->reply.failed_list.cursor);
        client_answer_free(answer);
    }
    if (left == limit && !s->t->json) {
        print_none(stdout, s);
        putchar('\n');
    } else if (more) {
        fprintf(stderr,
                "holdfast: failed list: there are more; raise --limit to see them\n");
    }
    return TOOL_DONE;
}

/* ---- the list of errors ---- */

static json_int_t number_of(const json_t *row, const char *name)
{
    return json_integer_value(json_object_get(row, name));
}

/* `rows` has the errors so far, by id, as --json prints them. */
static void add_error(json_t *rows, const struct op_error_count *e)
{
    char id[ID_TEXT] = "";
    json_t *row;

    if (e->error_id.len == ERROR_TEXT_ID_BYTES) {
        id[encoding_to_hex(e->error_id, id)] = '\0';
    }
    row = json_object_get(rows, id);
    if (row == NULL) {
        row = json_pack("{s:s, s:i, s:i}", "error_id", id, "count", 0, "failed_at", 0);
        (void)json_object_set_new(
            row, "summary",
            json_stringn_nocheck((const char *)e->summary.data, e->summary.len));
        format_json_bytes(row, "last_error", client_bytes(e->last_error));
        if (json_object_set_new(rows, id, row) != 0) {
            return;
        }
    }
    (void)json_integer_set(json_object_get(row, "count"),
                           number_of(row, "count") + (json_int_t)e->count);
    if (e->failed_at > number_of(row, "failed_at")) {
        (void)json_integer_set(json_object_get(row, "failed_at"), e->failed_at);
    }
}

static int by_count(const void *left, const void *right)
{
    const json_t *a = *(json_t *const *)left;
    const json_t *b = *(json_t *const *)right;
    json_int_t order = number_of(b, "count") - number_of(a, "count");

    order = order != 0 ? order : number_of(b, "failed_at") - number_of(a, "failed_at");
    return (order > 0) - (order < 0);
}

static void show_error(const struct tool *t, json_t *row)
{
    const json_t *text = json_object_get(row, "summary");
    struct hf_bytes summary =
        hf_data(json_string_value(text), json_string_length(text));
    char at[FORMAT_TIME];

    if (t->json) {
        json_t *copy = json_copy(row); /* `summary` may not be UTF-8 */

        (void)json_object_del(copy, "summary");
        format_json_bytes(copy, "summary", summary);
        tool_print(copy);
        return;
    }
    format_time(number_of(row, "failed_at"), at);
    printf("%7lld  %s  %s  ", (long long)number_of(row, "count"),
           json_string_value(json_object_get(row, "error_id")), at);
    format_text(stdout, summary.len > 0 ? summary : hf_text("(no error was given)"));
    putchar('\n');
}

static int show_errors(const struct selection *s, json_t *rows, int64_t limit)
{
    struct tool *t = s->t;
    size_t count = 0;
    json_t **sorted = calloc(json_object_size(rows) + 1, sizeof(json_t *));
    json_int_t total = 0;
    const char *id;
    json_t *row;

    if (sorted == NULL) {
        return tool_failed(t, "out of memory", "try again");
    }
    json_object_foreach(rows, id, row)
    {
        sorted[count++] = row;
        total += number_of(row, "count");
    }
    qsort(sorted, count, sizeof(json_t *), by_count);
    if (!t->json && count == 0) {
        printf("no %s\n", noun_of(s));
    } else if (!t->json) {
        printf("%7s  %-16s  %-24s  %s\n", "COUNT", "ERROR ID", "LATEST", "ERROR");
    }
    for (size_t i = 0; i < count && (int64_t)i < limit; i++) {
        show_error(t, sorted[i]);
    }
    if ((int64_t)count > limit) {
        fprintf(stderr,
                "holdfast: failed list: %lld %s have %zu errors; raise --limit to "
                "see them all\n",
                (long long)total, noun_of(s), count);
    }
    free(sorted);
    return TOOL_DONE;
}

static int list_errors(struct selection *s, int64_t limit)
{
    json_t *rows = json_object();
    int rc = TOOL_DONE;

    for (bool more = true; more && rc == TOOL_DONE;) {
        struct op_request request = list_request(s, true, LIMIT_LIST);
        struct client_answer *answer = NULL;

        rc = tool_ask(s->t, &request, NULL, &answer);
        if (rc == TOOL_DONE) {
            const struct op_failed_list_reply *page = &answer->reply.failed_list;

            for (uint32_t i = 0; i < page->error_count; i++) {
                add_error(rows, &page->errors[i]);
            }
            more = turn_page(s, page->cursor);
            client_answer_free(answer);
        }
    }
    rc = rc == TOOL_DONE ? show_errors(s, rows, limit) : rc;
    json_decref(rows);
    return rc;
}

/* "No dead letters" would mislead people who ask this of the dead-letter queue, or whose failed
 * jobs still wait for a retry. */
static int hint_at_others(struct selection *s)
{
    const struct op_request request = {.op = OP_QUEUE_SHOW,
                                       .queue_show.queue = slice_text(s->t->words[0])};
    struct client_answer *answer = NULL;
    int rc = tool_ask(s->t, &request, NULL, &answer);

    if (rc != TOOL_DONE) {
        return rc;
    }
    (void)fflush(stdout); /* a failed write shows in ferror at the end */
    for (uint32_t i = 0; i < answer->reply.queue_list.count && !s->retrying; i++) {
        const struct op_queue_info *queue = &answer->reply.queue_list.queues[i];

        if (queue->dead_held > 0) {
            format_print(stderr,
                         "holdfast: %s: %s holds dead letters of other queues (%" PRIu64
                         "): name the queue in which they failed\n",
                         s->t->command->name, s->t->words[0], queue->dead_held);
        }
        if (queue->retrying > 0) {
            format_print(stderr,
                         "holdfast: %s: %s has messages that wait for a retry (%" PRIu64
                         "): add --retrying to select those\n",
                         s->t->command->name, s->t->words[0], queue->retrying);
        }
    }
    client_answer_free(answer);
    return TOOL_DONE;
}

int tool_failed_list(struct tool *t)
{
    struct selection s;
    int64_t limit = 0;
    bool has_limit;
    int rc;

    read_selection(t, &s);
    if (s.all && tool_flag(t, "error") != NULL) {
        return tool_usage(t, "give --error or --all, not both");
    }
    if (!tool_flag_number(t, "limit", 1, INT64_MAX, &has_limit, &limit) ||
        tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (!has_limit) {
        limit = t->json ? INT64_MAX : LIST_DEFAULT;
    }
    rc = s.all || s.task != NULL || tool_flag(t, "error") != NULL
             ? list_messages(&s, limit)
             : list_errors(&s, limit);
    return rc == TOOL_DONE && !t->json ? hint_at_others(&s) : rc;
}

/* ---- retry, park and delete ---- */

struct totals {
    uint64_t count;
    uint64_t skipped;
    char why[128];
};

/* One request. `entries` may be NULL. */
static int change_page(struct selection *s, enum retrying_action action,
                       struct op_failed_entry *entries, uint32_t count,
                       struct totals *sum)
{
    struct op_request request;
    struct client_answer *answer = NULL;
    const struct op_failed_reply *page;
    int rc;

#define FIELDS                                                                         \
    .queue = slice_text(s->t->words[0]), .entries = entries, .count = count,           \
    .error_id = s->error_id, .last_error = s->error, .all = s->all,                    \
    .partial = s->partial, .cursor = s->cursor
    if (s->retrying) {
        request = (struct op_request){.op = OP_RETRYING_CHANGE,
                                      .retrying_change = {FIELDS, .kind = action}};
    } else if (action == RETRYING_RETRY) {
        request = (struct op_request){.op = OP_FAILED_RETRY, .failed_retry = {FIELDS}};
    } else {
        request =
            (struct op_request){.op = OP_FAILED_DELETE, .failed_delete = {FIELDS}};
    }
#undef FIELDS
    rc = tool_ask(s->t, &request, NULL, &answer);
    if (rc != TOOL_DONE) {
        return rc;
    }
    page = &answer->reply.failed;
    sum->count += page->count;
    sum->skipped += page->skipped;
    if (page->explanation.len > 0) {
        (void)snprintf(sum->why, sizeof sum->why, "%.*s", (int)page->explanation.len,
                       (const char *)page->explanation.data);
    }
    (void)turn_page(s, page->cursor); /* the caller looks at the cursor */
    client_answer_free(answer);
    return TOOL_DONE;
}

static int change_listed(struct selection *s, enum retrying_action action,
                         struct totals *sum)
{
    struct op_failed_entry entries[LIMIT_BATCH];
    uint32_t count = 0;
    int rc = TOOL_DONE;

    for (unsigned i = 1; i < s->t->word_count && rc == TOOL_DONE; i++) {
        struct hf_id id;

        (void)format_read_id(s->t->words[i], &id); /* change() has checked it */
        entries[count++] = (struct op_failed_entry){true, {id.high, id.low}};
        if (count == LIMIT_BATCH || i + 1 == s->t->word_count) {
            rc = change_page(s, action, entries, count, sum);
            count = 0;
        }
    }
    return rc;
}

/* Append the selected tasks to `found`, as entries of a request. */
static int find_tasks(struct selection *s, FILE *found)
{
    for (bool more = true; more;) {
        struct op_request request = list_request(s, false, LIMIT_LIST);
        struct client_answer *answer = NULL;
        int rc = tool_ask(s->t, &request, convert_page, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        for (size_t i = 0; i < answer->messages.count; i++) {
            const struct hf_message *m = &answer->messages.items[i];
            const struct op_failed_entry entry = {true, {m->id.high, m->id.low}};

            if (tool_task_matches(m, s->task) &&
                fwrite(&entry, sizeof entry, 1, found) != 1) {
                client_answer_free(answer);
                return tool_failed(s->t, "out of memory", "try again");
            }
        }
        more = turn_page(s, answer->reply.failed_list.cursor);
        client_answer_free(answer);
    }
    return TOOL_DONE;
}

/* All are found first, so that a task that fails again is not retried twice. */
static int change_tasks(struct selection *s, enum retrying_action action,
                        struct totals *sum)
{
    struct selection by_id = {.t = s->t, .retrying = s->retrying};
    char *bytes = NULL;
    size_t size = 0;
    FILE *found = open_memstream(&bytes, &size);
    int rc = found != NULL ? find_tasks(s, found) : TOOL_REFUSED;

    if (found == NULL || fclose(found) != 0) {
        rc = tool_failed(s->t, "out of memory", "try again");
    }
    size /= sizeof(struct op_failed_entry);
    for (size_t at = 0; at < size && rc == TOOL_DONE; at += LIMIT_BATCH) {
        struct op_failed_entry *entries = (void *)bytes;

        rc = change_page(&by_id, action, entries + at,
                         (uint32_t)MIN(size - at, LIMIT_BATCH), sum);
    }
    free(bytes);
    return rc;
}

/* An error or a task that matches nothing is probably misspelled, so it is a failure. --all is not,
 * because scripts run it on queues without failures. */
static int report_no_match(struct selection *s)
{
    int rc = TOOL_DONE;

    if (!s->all) {
        (void)fflush(stdout); /* a failed write shows in ferror at the end */
        fprintf(stderr, "holdfast: %s: there are ", s->t->command->name);
        print_none(stderr, s);
        fprintf(stderr, ": %s\n",
                s->error.len > 0 && !s->partial
                    ? "to select by a part of the text, add --partial"
                : s->retrying ? "'holdfast failed list --retrying' shows their errors"
                              : "'holdfast failed list' shows their errors");
    }
    if (!s->t->json) {
        rc = hint_at_others(s);
    }
    return rc == TOOL_DONE && !s->all ? TOOL_REFUSED : rc;
}

static int change(struct tool *t, enum retrying_action action, const char *done)
{
    struct totals sum = {0};
    struct selection s;
    struct hf_id id;
    int rc;

    read_selection(t, &s);
    s.retrying = s.retrying || action == RETRYING_PARK;
    /* Scripts of earlier releases delete by a whole error, and must not begin to delete more. */
    s.partial =
        s.partial && (action != RETRYING_DELETE || tool_flag(t, "partial") != NULL);
    if ((t->word_count > 1) + (tool_flag(t, "error") != NULL || s.task != NULL) +
            s.all !=
        1) {
        return tool_usage(t, "give exactly one of: message IDs, --error or --all; "
                             "--task goes alone or with --error");
    }
    for (unsigned i = 1; i < t->word_count; i++) {
        if (!format_read_id(t->words[i], &id)) {
            return tool_usage(t, "'%s' is not a message ID; for an error, use --error",
                              t->words[i]);
        }
    }
    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    progress_start(t->progress, stderr, t->command->name, PROGRESS_MESSAGES);
    do {
        rc = t->word_count > 1 ? change_listed(&s, action, &sum)
             : s.task != NULL  ? change_tasks(&s, action, &sum)
                               : change_page(&s, action, NULL, 0, &sum);
        progress_report(t->progress, sum.count, 0);
    } while (rc == TOOL_DONE && s.cursor.data != NULL);
    progress_clear(t->progress);
    if (rc != TOOL_DONE && sum.count == 0) {
        return rc;
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:I, s:I}", "queue", t->words[0], "count",
                             (json_int_t)sum.count, "skipped",
                             (json_int_t)sum.skipped));
    } else {
        printf("%" PRIu64 " %s\n", sum.count, done);
    }
    if (sum.count == 0 && sum.skipped == 0) {
        rc = report_no_match(&s);
    } else if (sum.count == 0 && t->word_count > 1 && !t->json) {
        rc = hint_at_others(&s);
    }
    if (sum.skipped > 0) {
        (void)fflush(stdout); /* a failed write shows in ferror at the end */
        format_print(stderr, "holdfast: %s: %" PRIu64 " skipped%s because %s\n",
                     t->command->name, sum.skipped, sum.skipped > 1 ? ", the last" : "",
                     sum.why);
    }
    return rc == TOOL_DONE && sum.skipped > 0 ? TOOL_REFUSED : rc;
}

int tool_failed_retry(struct tool *t)
{
    return change(t, RETRYING_RETRY, "retried");
}

int tool_failed_park(struct tool *t)
{
    return change(t, RETRYING_PARK, "parked");
}

int tool_failed_delete(struct tool *t)
{
    return change(t, RETRYING_DELETE, "deleted");
}
