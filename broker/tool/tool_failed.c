/* tool_failed.c: `failed list`. */
#include "broker/tool/tool_selection.h"

#include "broker/tool/tool_ask.h"
#include "broker/tool/tool_commands.h"
#include "proto/encoding.h"

#include <stdlib.h>

#define LIST_DEFAULT 20

/* ---- the list of messages ---- */

static int list_messages(struct selection *s, int64_t limit)
{
    int64_t left = limit;
    bool more = true;

    while (more && left > 0) {
        struct op_request request = selection_list_request(s, SELECTION_MESSAGES, left);
        struct client_answer *answer = NULL;
        int rc = tool_ask(s->t, &request, selection_convert_page, &answer);

        if (rc != TOOL_DONE) {
            return rc;
        }
        tool_show_peeked(s->t, &answer->messages);
        left -= (int64_t)answer->messages.count;
        more = tool_turn_page(&s->cursor, answer->reply.failed_list.cursor);
        client_answer_free(answer);
    }
    if (left == limit && !s->t->json) {
        selection_print_none(stdout, s);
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
    char id[SELECTION_ID_TEXT] = "";
    json_t *row;

    if (e->error_id.len == ERROR_TEXT_ID_BYTES) {
        id[encoding_to_hex(e->error_id, id)] = '\0';
    }
    row = json_object_get(rows, id);
    if (row == NULL) {
        row = json_pack("{s:s, s:i, s:i, s:I}", "error_id", id, "count", 0, "failed_at",
                        0, "first_failed_at", (json_int_t)e->first_failed_at);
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
    if (e->first_failed_at < number_of(row, "first_failed_at")) {
        (void)json_integer_set(json_object_get(row, "first_failed_at"),
                               e->first_failed_at);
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
    char first[FORMAT_TIME] = "unknown";

    if (t->json) {
        json_t *copy = json_copy(row); /* `summary` may not be UTF-8 */

        (void)json_object_del(copy, "summary");
        format_json_bytes(copy, "summary", summary);
        tool_print(copy);
        return;
    }
    format_time(number_of(row, "failed_at"), at);
    if (number_of(row, "first_failed_at") != 0) {
        format_time(number_of(row, "first_failed_at"), first);
    }
    printf("%7lld  %s  %s  %-24s  ", (long long)number_of(row, "count"),
           json_string_value(json_object_get(row, "error_id")), at, first);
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
        selection_print_none(stdout, s);
        putchar('\n');
    } else if (!t->json) {
        printf("%7s  %-16s  %-24s  %-24s  %s\n", "COUNT", "ERROR ID", "LATEST",
               "FIRST SEEN", "ERROR");
    }
    for (size_t i = 0; i < count && (int64_t)i < limit; i++) {
        show_error(t, sorted[i]);
    }
    if ((int64_t)count > limit) {
        fprintf(stderr,
                "holdfast: failed list: %lld %s have %zu errors; raise --limit to "
                "see them all\n",
                (long long)total, selection_noun(s), count);
    }
    free(sorted);
    return TOOL_DONE;
}

static int list_errors(struct selection *s, int64_t limit)
{
    json_t *rows = json_object();
    int rc = TOOL_DONE;

    for (bool more = true; more && rc == TOOL_DONE;) {
        struct op_request request =
            selection_list_request(s, SELECTION_ERRORS, LIMIT_LIST);
        struct client_answer *answer = NULL;

        rc = tool_ask(s->t, &request, NULL, &answer);
        if (rc == TOOL_DONE) {
            const struct op_failed_list_reply *page = &answer->reply.failed_list;

            for (uint32_t i = 0; i < page->error_count; i++) {
                add_error(rows, &page->errors[i]);
            }
            more = tool_turn_page(&s->cursor, page->cursor);
            client_answer_free(answer);
        }
    }
    rc = rc == TOOL_DONE ? show_errors(s, rows, limit) : rc;
    json_decref(rows);
    return rc;
}

int tool_failed_list(struct tool *t)
{
    struct selection s;
    int64_t limit = 0;
    bool has_limit;
    const bool by_error = tool_flag(t, "by-error") != NULL;
    int rc = selection_read(t, &s);

    if (rc != TOOL_DONE) {
        return rc;
    }
    if (s.all && tool_flag(t, "error") != NULL) {
        return tool_usage(t, "give --error or --all, not both");
    }
    if (!tool_flag_number(t, "limit", 1, INT64_MAX, &has_limit, &limit)) {
        return TOOL_USAGE;
    }
    rc = tool_client(t) != NULL ? TOOL_DONE : TOOL_USAGE;
    if (rc != TOOL_DONE) {
        return rc;
    }
    if (!has_limit) {
        limit = t->json ? INT64_MAX : LIST_DEFAULT;
    }
    rc = !by_error && (s.all || s.task.len > 0 || tool_flag(t, "error") != NULL ||
                       selection_is_narrowed(&s))
             ? list_messages(&s, limit)
             : list_errors(&s, limit);
    return rc == TOOL_DONE && !t->json ? selection_hint_at_others(&s) : rc;
}
