/* tool_queue_groups.c: `queue groups`, `queue purge --group` and `queue resume --group`. */
#include "broker/tool/tool_ask.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "proto/slice_ops.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define SHOWN_BY_DEFAULT 20

/* ---- the list ---- */

/* The rows outlive the responses that they came in, and are moved when they are sorted. */
struct row {
    struct op_group_info info; /* Only the length of its `group` is valid. */
    uint8_t name[LIMIT_GROUP];
};

struct largest {
    struct row *rows; /* There is room for twice the limit. */
    uint32_t count;
    uint32_t limit;
    uint64_t total;
};

static struct slice name_of(const struct row *row)
{
    return slice_of(row->name, row->info.group.len);
}

static int compare(const void *left, const void *right)
{
    const struct row *a = left;
    const struct row *b = right;
    const uint64_t backlog_a = a->info.ready + a->info.retrying;
    const uint64_t backlog_b = b->info.ready + b->info.retrying;

    if (backlog_a != backlog_b) {
        return backlog_a > backlog_b ? -1 : 1;
    }
    return slice_compare(name_of(a), name_of(b));
}

static void merge(struct largest *l, const struct op_queue_groups_reply *page)
{
    for (uint32_t i = 0; i < MIN(page->count, l->limit); i++) {
        struct row *row = &l->rows[l->count++];

        row->info = page->groups[i];
        row->info.group.len = MIN(row->info.group.len, LIMIT_GROUP);
        if (row->info.group.len > 0) {
            memcpy(row->name, row->info.group.data, row->info.group.len);
        }
    }
    qsort(l->rows, l->count, sizeof *l->rows, compare);
    l->count = MIN(l->count, l->limit);
    l->total = page->total;
}

static int find_largest(struct tool *t, struct largest *l)
{
    struct op_request request = {
        .op = OP_QUEUE_GROUPS,
        .queue_groups = {.queue = slice_text(t->words[0]), .limit = l->limit}};
    struct client_answer *last = NULL;
    int rc;

    if (t->word_count > 1) {
        request.queue_groups.group = slice_text(t->words[1]);
    }
    do {
        struct client_answer *next = NULL;

        rc = tool_ask(t, &request, NULL, &next);
        client_answer_free(last);
        last = next;
        if (rc == TOOL_DONE) {
            merge(l, &last->reply.queue_groups);
            request.queue_groups.cursor = last->reply.queue_groups.cursor;
        }
    } while (rc == TOOL_DONE && request.queue_groups.cursor.len > 0);
    client_answer_free(last);
    return rc;
}

static void print_json(const struct tool *t, const struct row *row)
{
    const struct op_group_info *g = &row->info;
    json_t *line =
        json_pack("{s:s, s:I, s:I, s:I, s:I, s:I}", "queue", t->words[0], "ready",
                  (json_int_t)g->ready, "leased", (json_int_t)g->leased, "retrying",
                  (json_int_t)g->retrying, "parked", (json_int_t)g->parked,
                  "oldest_ready", (json_int_t)g->oldest_ready_ms);

    format_json_bytes(line, "group", client_bytes(name_of(row)));
    format_json_time(line, "rate_limited_until", g->rate_limited_until);
    format_json_time(line, "paused_until", g->paused_until);
    tool_print(line);
}

static void print_text(const struct row *row)
{
    const struct op_group_info *g = &row->info;
    char wait[FORMAT_SPAN] = "-";

    if (g->ready > 0) {
        format_span(g->oldest_ready_ms, wait);
    }
    printf("%9" PRIu64 " %7" PRIu64 " %9" PRIu64 " %7" PRIu64 " %14s  ", g->ready,
           g->leased, g->retrying, g->parked, wait);
    format_text(stdout, client_bytes(name_of(row)));
    if (g->paused_until != 0) {
        char until[FORMAT_TIME];

        format_time(g->paused_until, until);
        printf("  (paused until %s)", until);
    }
    puts(g->rate_limited_until != 0 ? "  (at its rate limit)" : "");
}

static void print_table(const struct tool *t, const struct largest *l)
{
    if (l->count == 0) {
        format_print(stdout, "%s has no messages in %s\n", t->words[0],
                     t->word_count > 1 ? "this group, apart from any delayed ones"
                                       : "groups, apart from any delayed ones");
        return;
    }
    printf("%9s %7s %9s %7s %14s  %s\n", "READY", "LEASED", "RETRYING", "PARKED",
           "OLDEST WAIT", "GROUP");
    for (uint32_t i = 0; i < l->count; i++) {
        print_text(&l->rows[i]);
    }
    if (t->word_count == 1 && l->total > l->count) {
        printf("%" PRIu32 " of %" PRIu64 " groups; use --limit to see more\n", l->count,
               l->total);
    }
}

int tool_check_group(struct tool *t, const char *group)
{
    return group[0] != '\0' && strlen(group) <= LIMIT_GROUP
               ? TOOL_DONE
               : tool_usage(t, "the name of a group must have 1 to %u bytes",
                            LIMIT_GROUP);
}

int tool_queue_groups(struct tool *t)
{
    int64_t limit = SHOWN_BY_DEFAULT;
    struct largest l;
    bool has;
    int rc;

    if (!tool_flag_number(t, "limit", 1, LIMIT_LIST, &has, &limit) ||
        (t->word_count > 1 && tool_check_group(t, t->words[1]) != TOOL_DONE)) {
        return TOOL_USAGE;
    }
    l = (struct largest){.rows = calloc(2 * (size_t)limit, sizeof *l.rows),
                         .limit = (uint32_t)limit};
    if (l.rows == NULL) {
        return tool_failed(t, "out of memory", "try again");
    }
    rc = find_largest(t, &l);
    if (rc == TOOL_DONE && !t->json) {
        print_table(t, &l);
    }
    for (uint32_t i = 0; rc == TOOL_DONE && t->json && i < l.count; i++) {
        print_json(t, &l.rows[i]);
    }
    free(l.rows);
    return rc;
}

int tool_queue_resume_group(struct tool *t, const char *group)
{
    struct hf_error error;

    if (tool_check_group(t, group) != TOOL_DONE || tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    if (hf_queue_resume_group(t->client, t->words[0], group, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    if (t->json) {
        json_t *line = json_pack("{s:s}", "queue", t->words[0]);

        format_json_bytes(line, "group", hf_text(group));
        tool_print(line);
    } else {
        format_print(stdout, "group %s of %s resumed\n", group, t->words[0]);
    }
    return TOOL_DONE;
}

/* ---- the purge ---- */

int tool_purge_in_steps(struct tool *t, struct op_request request, uint64_t *count)
{
    struct slice *cursor = request.op == OP_QUEUE_PURGE
                               ? &request.queue_purge.cursor
                               : &request.queue_purge_group.cursor;
    struct client_answer *last = NULL;
    int rc;

    progress_start(t->progress, stderr, "purge", PROGRESS_MESSAGES);
    do {
        struct client_answer *next = NULL;

        rc = tool_ask(t, &request, NULL, &next);
        client_answer_free(last);
        last = next;
        if (rc == TOOL_DONE) {
            *count += last->reply.count.count;
            *cursor = last->reply.count.cursor;
            progress_report(t->progress, *count, 0);
        }
    } while (rc == TOOL_DONE && last->reply.count.more);
    progress_clear(t->progress);
    client_answer_free(last);
    return rc;
}

int tool_queue_purge_group(struct tool *t, const char *group)
{
    static const char *const others[] = {"state", "before", "tag", "history",
                                         "dry-run"};
    const struct op_request request = {
        .op = OP_QUEUE_PURGE_GROUP,
        .queue_purge_group = {.queue = slice_text(t->words[0]),
                              .group = slice_text(group)}};
    uint64_t count = 0;
    int rc = tool_check_group(t, group);

    for (size_t i = 0; rc == TOOL_DONE && i < sizeof others / sizeof others[0]; i++) {
        if (tool_flag(t, others[i]) != NULL) {
            rc = tool_usage(
                t,
                "--group cannot be used with --%s; 'holdfast queue groups' counts the "
                "messages of a group",
                others[i]);
        }
    }
    rc = rc == TOOL_DONE ? tool_purge_in_steps(t, request, &count) : rc;
    if (rc == TOOL_DONE && t->json) {
        json_t *line = json_pack("{s:s, s:I}", "queue", t->words[0], "messages",
                                 (json_int_t)count);

        format_json_bytes(line, "group", hf_text(group));
        tool_print(line);
    } else if (rc == TOOL_DONE) {
        format_print(stdout, "group %s of %s purged (%" PRIu64 " message%s)\n", group,
                     t->words[0], count, count == 1 ? "" : "s");
    }
    return rc;
}
