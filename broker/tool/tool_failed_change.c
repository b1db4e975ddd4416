/* tool_failed_change.c: `failed retry`, `failed park` and `failed delete`.
 *
 * The cluster selects and changes the messages in steps. For --task and --rate, this command lists
 * their ids first, and then changes them by those. */
#include "broker/tool/tool_selection.h"

#include "broker/base/progress.h"
#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_pace.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define RATE_MAX 1000000
/* How often a step of a retry at a rate is sent if its outcome stays unknown. */
#define STEP_ATTEMPTS 5

/* A command's work, and what it has done so far. */
struct change {
    struct selection selection;
    enum retrying_action action;
    bool dry_run;
    int64_t rate; /* Messages per second; 0 = no limit. */
    uint64_t count;
    uint64_t skipped;
    uint64_t left; /* Selected messages that a stop signal has left unchanged. */
    char why[128];
};

static struct op_request request_of(const struct change *c, const struct selection *s,
                                    struct op_failed_entry *entries, uint32_t count)
{
    const enum retrying_action action = c->action;

#define FIELDS                                                                         \
    .queue = slice_text(s->t->words[0]), .entries = entries, .count = count,           \
    .error_id = s->error_id, .last_error = s->error, .all = s->all,                    \
    .partial = s->partial, .tag = s->tag, .key = s->key, .group = s->group,            \
    .since = s->since, .cursor = s->cursor.position, .dry_run = c->dry_run
    if (s->retrying) {
        return (struct op_request){
            .op = OP_RETRYING_CHANGE,
            .retrying_change = {FIELDS, .kind = action,
                                .include_ready = action == RETRYING_PARK}};
    }
    return action == RETRYING_RETRY
               ? (struct op_request){.op = OP_FAILED_RETRY, .failed_retry = {FIELDS}}
               : (struct op_request){.op = OP_FAILED_DELETE, .failed_delete = {FIELDS}};
#undef FIELDS
}

static void add_page(struct change *c, const struct op_failed_reply *page)
{
    c->count += page->count;
    c->skipped += page->skipped;
    if (page->skipped > 0) {
        (void)snprintf(c->why, sizeof c->why, "%.*s", (int)page->explanation.len,
                       (const char *)page->explanation.data);
    }
}

static int change_selected(struct change *c)
{
    struct selection *s = &c->selection;

    for (bool more = true; more;) {
        const struct op_request request = request_of(c, s, NULL, 0);
        struct client_answer *answer = NULL;
        const int rc = tool_ask(s->t, &request, NULL, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        add_page(c, &answer->reply.failed);
        more = tool_turn_page(&s->cursor, answer->reply.failed.cursor);
        client_answer_free(answer);
        progress_report(s->t->progress, c->count, 0);
    }
    return TOOL_DONE;
}

/* One request. A retry at a rate takes long, so it must outlast failovers, and must not mind that a
 * listed message has meanwhile been retried in another way. */
static int change_step(struct change *c, struct op_failed_entry *entries,
                       uint32_t count)
{
    struct tool *t = c->selection.t;
    const struct selection by_id = {.t = t, .retrying = c->selection.retrying};
    const struct op_request request = request_of(c, &by_id, entries, count);
    struct client_answer *answer = NULL;
    struct op_failed_reply page;
    struct hf_error error;
    int attempts = 0;
    int status;

    do {
        status = tool_try(tool_client(t), &request, NULL, &answer, &error);
        attempts++;
    } while (status == HF_E_UNKNOWN_OUTCOME && c->rate != 0 &&
             attempts < STEP_ATTEMPTS);
    if (status != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    page = answer->reply.failed;
    if (attempts > 1) { /* The attempt without a response has retried those. */
        page.count += page.missing;
    }
    if (attempts > 1 || (c->rate != 0 && t->word_count == 1)) {
        page.skipped -= page.missing;
    }
    add_page(c, &page);
    client_answer_free(answer);
    return TOOL_DONE;
}

static int change_entries(struct change *c, struct op_failed_entry *entries,
                          size_t total)
{
    const bool is_paced = c->rate != 0 && !c->dry_run;
    struct pace pace = {0};
    int rc = TOOL_DONE;

    if (is_paced) {
        pace_start(&pace, c->rate);
    }
    for (size_t at = 0; at < total && rc == TOOL_DONE;) {
        const uint32_t most = (uint32_t)MIN(total - at, LIMIT_BATCH);
        const uint32_t count = is_paced ? pace_wait(&pace, most) : most;
        const uint64_t before = c->count;

        if (count == 0) {
            c->left = total - at;
            break;
        }
        rc = change_step(c, entries + at, count);
        at += count;
        if (is_paced) {
            pace_count(&pace, c->count - before);
        }
        progress_report(c->selection.t->progress, at, total);
    }
    return rc;
}

/* Append an entry of a request. A failed write shows in ferror. */
static void append_id(FILE *found, struct message_id id)
{
    (void)fwrite(&(struct op_failed_entry){true, id}, sizeof(struct op_failed_entry), 1,
                 found);
}

/* Append the ids of the command line to `found`. */
static void find_named(const struct tool *t, FILE *found)
{
    for (unsigned i = 1; i < t->word_count; i++) {
        struct hf_id id;

        (void)format_read_id(t->words[i], &id); /* read_change has checked it */
        append_id(found, (struct message_id){id.high, id.low});
    }
}

/* The same for the selected messages. */
static int find_selected(struct selection *s, FILE *found)
{
    for (bool more = true; more;) {
        const struct op_request request =
            selection_list_request(s, SELECTION_IDS, LIMIT_LIST);
        struct client_answer *answer = NULL;
        const int rc = tool_ask(s->t, &request, NULL, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        const struct op_failed_list_reply *page = &answer->reply.failed_list;

        for (uint32_t i = 0; i < page->entry_count; i++) {
            append_id(found, page->entries[i].id);
        }
        for (uint32_t i = 0; i < page->count;
             i++) { /* A leader of level 10 returns these. */
            append_id(found, page->messages[i].id);
        }
        more = tool_turn_page(&s->cursor, page->cursor);
        client_answer_free(answer);
    }
    return TOOL_DONE;
}

static int compare_ids(const void *left, const void *right)
{
    const struct op_failed_entry *a = left;
    const struct op_failed_entry *b = right;

    return (a->id.low > b->id.low) - (a->id.low < b->id.low);
}

/* A retry that has just become ready is listed twice. Returns the new count. */
static size_t remove_duplicates(struct op_failed_entry *entries, size_t count)
{
    size_t kept = 0;

    qsort(entries, count, sizeof *entries, compare_ids);
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || compare_ids(&entries[kept - 1], &entries[i]) != 0) {
            entries[kept++] = entries[i];
        }
    }
    return kept;
}

/* All are found first, so that a message that fails again is not retried twice. */
static int change_by_ids(struct change *c)
{
    struct tool *t = c->selection.t;
    char *bytes = NULL;
    size_t size = 0;
    FILE *found = open_memstream(&bytes, &size);
    int rc = TOOL_DONE;
    bool is_complete;

    if (found == NULL) {
        return tool_failed(t, "out of memory", "try again");
    }
    if (t->word_count > 1) {
        find_named(t, found);
    } else {
        rc = find_selected(&c->selection, found);
    }
    is_complete = ferror(found) == 0;
    if (fclose(found) != 0 || !is_complete) {
        rc = tool_failed(t, "out of memory", "try again");
    }
    if (rc == TOOL_DONE) {
        struct op_failed_entry *entries = (void *)bytes;
        size_t count = size / sizeof *entries;

        if (c->selection.retrying && t->word_count == 1) {
            count = remove_duplicates(entries, count);
        }
        rc = change_entries(c, entries, count);
    }
    free(bytes);
    return rc;
}

/* A selection that matches nothing is probably misspelled, so it is a failure. --all is not,
 * because scripts run it on queues without failures. */
static int report_no_match(struct selection *s)
{
    int rc = TOOL_DONE;

    if (!s->all) {
        (void)fflush(stdout); /* a failed write shows in ferror at the end */
        fprintf(stderr, "holdfast: %s: there are ", s->t->command->name);
        selection_print_none(stderr, s);
        fprintf(stderr, ": %s\n",
                s->error.len > 0 && !s->partial
                    ? "to select by a part of the text, add --partial"
                : s->retrying ? "'holdfast failed list --retrying' shows their errors"
                              : "'holdfast failed list' shows their errors");
    }
    if (!s->t->json) {
        rc = selection_hint_at_others(s);
    }
    return rc == TOOL_DONE && !s->all ? TOOL_REFUSED : rc;
}

static int read_change(struct tool *t, enum retrying_action action, struct change *c)
{
    struct selection *s = &c->selection;
    const bool has_ids = t->word_count > 1;
    struct hf_id id;
    bool has_rate;
    int ways;

    *c = (struct change){.action = action, .dry_run = tool_flag(t, "dry-run") != NULL};
    if (selection_read(t, s) != TOOL_DONE ||
        (action == RETRYING_RETRY &&
         !tool_flag_number(t, "rate", 1, RATE_MAX, &has_rate, &c->rate))) {
        return TOOL_USAGE;
    }
    s->retrying = s->retrying || action == RETRYING_PARK;
    /* A deletion cannot be taken back, so it matches a part of an error only with --partial. */
    s->partial =
        s->partial && (action != RETRYING_DELETE || tool_flag(t, "partial") != NULL);
    ways = has_ids + (tool_flag(t, "error") != NULL || s->task.len > 0) + s->all;
    if (ways > 1 || (selection_is_narrowed(s) || s->since.set ? has_ids : ways == 0)) {
        return tool_usage(
            t, "give exactly one of: message IDs, --error or --all; "
               "--task, --tag, --key, --group and --since go alone or with --error");
    }
    for (unsigned i = 1; i < t->word_count; i++) {
        if (!format_read_id(t->words[i], &id)) {
            return tool_usage(t, "'%s' is not a message ID; for an error, use --error",
                              t->words[i]);
        }
    }
    return tool_client(t) != NULL ? TOOL_DONE : TOOL_USAGE;
}

static void report_rest(const struct change *c)
{
    const char *command = c->selection.t->command->name;

    (void)fflush(stdout); /* a failed write shows in ferror at the end */
    if (c->skipped > 0) {
        format_print(stderr, "holdfast: %s: %" PRIu64 " %sskipped%s because %s\n",
                     command, c->skipped, c->dry_run ? "would be " : "",
                     c->skipped > 1 ? ", the last" : "", c->why);
    }
    if (c->left > 0) {
        format_print(stderr,
                     "holdfast: %s: interrupted with %" PRIu64
                     " left: run the same command again to continue\n",
                     command, c->left);
    }
}

static int change(struct tool *t, enum retrying_action action, const char *done)
{
    struct change c;
    int rc = read_change(t, action, &c);

    if (rc != TOOL_DONE) {
        return rc;
    }
    progress_start(t->progress, stderr, t->command->name, PROGRESS_MESSAGES);
    rc = t->word_count > 1 || c.selection.task.len > 0 || c.rate != 0
             ? change_by_ids(&c)
             : change_selected(&c);
    progress_clear(t->progress);
    if (rc != TOOL_DONE && c.count == 0) {
        return rc;
    }
    if (t->json) {
        tool_print(json_pack("{s:s, s:I, s:I, s:o*}", "queue", t->words[0], "count",
                             (json_int_t)c.count, "skipped", (json_int_t)c.skipped,
                             "dry_run", c.dry_run ? json_true() : NULL));
    } else {
        printf("%" PRIu64 " %s%s\n", c.count, c.dry_run ? "would be " : "", done);
    }
    if (c.count + c.skipped + c.left == 0) {
        rc = report_no_match(&c.selection);
    } else if (c.count == 0 && t->word_count > 1 && !t->json) {
        rc = selection_hint_at_others(&c.selection);
    } else if (action == RETRYING_PARK && rc == TOOL_DONE && t->word_count == 1 &&
               !t->json) {
        /* The messages are parked, so a failure of this request does not change the exit code. */
        (void)selection_hint_at_others(&c.selection);
    }
    report_rest(&c);
    return rc == TOOL_DONE && c.skipped + c.left > 0 ? TOOL_REFUSED : rc;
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
