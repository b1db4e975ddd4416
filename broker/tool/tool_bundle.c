/* tool_bundle.c: `bundle open`, `close`, `cancel`, `show` and `list`. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_template.h"
#include "proto/limits.h"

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

/* ---- JSON ---- */

static void put_id(json_t *object, const char *name, struct hf_id id)
{
    char text[HF_ID_TEXT];

    if (id.low != 0) {
        hf_id_format(id, text);
        (void)json_object_set_new(object, name, json_string(text));
    }
}

static json_t *json_of(const struct hf_bundle *b)
{
    json_t *object = json_object();

    format_json_bytes(object, "bundle", b->name);
    (void)json_object_update_new(
        object,
        json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I}", "state", state_name(b->state),
                  "on_dead", on_dead_name(b->on_dead), "total", (json_int_t)b->total,
                  "succeeded", (json_int_t)b->succeeded, "pending",
                  (json_int_t)b->pending, "dead", (json_int_t)b->dead, "removed",
                  (json_int_t)b->removed));
    format_json_time(object, "created_at", b->created_at);
    format_json_time(object, "expires_at", b->expires_at);
    format_json_time(object, "closed_at", b->closed_at);
    format_json_time(object, "ended_at", b->ended_at);
    put_id(object, "final_id", b->final_id);
    return object;
}

static json_t *json_of_parts(const struct hf_bundles *answer)
{
    json_t *list = json_array();

    for (size_t i = 0; i < answer->part_count; i++) {
        const struct hf_bundle_part *part = &answer->parts[i];
        json_t *object = json_object();

        put_id(object, "id", part->id);
        format_json_bytes(object, "queue", part->queue);
        (void)json_object_set_new(object, "is_dead", json_boolean(part->is_dead));
        (void)json_array_append_new(list, object);
    }
    return list;
}

/* ---- text ---- */

static void print_counts(const struct hf_bundle *b)
{
    printf("%" PRIu64 " succeeded, %" PRIu64 " pending, %" PRIu64 " dead, %" PRIu64
           " removed",
           b->succeeded, b->pending, b->dead, b->removed);
}

static void print_line(const struct hf_bundle *b, const char *remark)
{
    format_text(stdout, b->name);
    printf("  %s%s  ", state_name(b->state), remark);
    print_counts(b);
    putchar('\n');
}

static void print_part(const struct hf_bundle_part *part)
{
    char id[HF_ID_TEXT];

    hf_id_format(part->id, id);
    printf("%-11s %s in ", part->is_dead ? "dead part" : "pending", id);
    format_text(stdout, part->queue.len > 0 ? part->queue
                                            : hf_text("a frozen or deleted queue"));
    putchar('\n');
}

static void print_details(const struct hf_bundles *answer)
{
    const struct hf_bundle *b = answer->items;
    char id[HF_ID_TEXT];

    printf("%-11s ", "bundle");
    format_text(stdout, b->name);
    printf("\n%-11s %s\n", "state", state_name(b->state));
    printf("%-11s %s\n", "on dead", on_dead_name(b->on_dead));
    printf("%-11s %" PRIu64 ": ", "parts", b->total);
    print_counts(b);
    putchar('\n');
    format_time_line(stdout, "opened", b->created_at);
    format_time_line(stdout, "close by", b->expires_at);
    format_time_line(stdout, "closed", b->closed_at);
    format_time_line(stdout, "ended", b->ended_at);
    if (b->final_id.low != 0) {
        hf_id_format(b->final_id, id);
        printf("%-11s %s\n", "final job", id);
    }
    for (size_t i = 0; i < answer->part_count; i++) {
        print_part(&answer->parts[i]);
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
        json_t *object = json_of(answer->items);

        if (t->command->run == tool_bundle_open) {
            (void)json_object_set_new(object, "existed", json_boolean(answer->existed));
        }
        tool_print(object);
    } else {
        print_line(answer->items, answer->existed ? " (existed already)" : "");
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
    if (on_dead != NULL) {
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
        json_t *object = json_of(answer->items);

        (void)json_object_set_new(object, "parts", json_of_parts(answer));
        tool_print(object);
    } else {
        print_details(answer);
    }
    hf_bundles_free(answer);
    return TOOL_DONE;
}

/* Print a page of the list, and copy its last name into `after`. Returns false if that name cannot
 * be a C string. */
static bool print_page(const struct tool *t, const struct hf_bundles *page,
                       char after[LIMIT_KEY + 1])
{
    struct hf_bytes last = hf_text("");

    for (size_t i = 0; i < page->count; i++) {
        if (t->json) {
            tool_print(json_of(&page->items[i]));
        } else {
            print_line(&page->items[i], "");
        }
        last = page->items[i].name;
    }
    return snprintf(after, LIMIT_KEY + 1, "%.*s", (int)last.len,
                    (const char *)last.data) == (int)last.len;
}

int tool_bundle_list(struct tool *t)
{
    char after[LIMIT_KEY + 1] = "";

    if (tool_client(t) == NULL) {
        return TOOL_USAGE;
    }
    for (bool more = true; more;) {
        struct hf_bundles *page;
        struct hf_error error;
        bool can_continue;

        if (hf_bundle_list(t->client, t->words[0], after, 0, &page, &error) != HF_OK) {
            return tool_refused(t, t->words[0], &error);
        }
        can_continue = print_page(t, page, after);
        more = page->more && page->count > 0;
        hf_bundles_free(page);
        if (more && !can_continue) {
            return tool_failed(t,
                               "the list cannot continue after a name with a zero byte",
                               "use /v1/bundle-list of the HTTP API");
        }
    }
    return TOOL_DONE;
}
