/* tool_plain.c: see tool_plain.h. */
#include "broker/tool/tool_plain.h"

#include <inttypes.h>
#include <string.h>

static bool read_word(const struct tool *t, struct tool_plain_argument *a)
{
    const char *word = a->words;

    for (int64_t number = a->low; number <= a->high; number++) {
        size_t len = strcspn(word, "|");

        if (strlen(a->text) == len && strncmp(word, a->text, len) == 0) {
            a->number = number;
            return true;
        }
        word += len + 1;
    }
    (void)tool_usage(t, "--%s %s is not one of %s", a->name, a->text, a->words);
    return false;
}

static bool read_value(struct tool *t, struct tool_plain_argument *a)
{
    bool has;

    switch (a->type) {
    case TOOL_PLAIN_NUMBER:
        return tool_flag_number(t, a->name, a->low, a->high, &has, &a->number);
    case TOOL_PLAIN_DURATION:
        return tool_flag_duration(t, a->name, &has, &a->number);
    case TOOL_PLAIN_TIME:
        return tool_flag_time(t, a->name, &has, &a->number);
    case TOOL_PLAIN_WORD:
        return read_word(t, a);
    case TOOL_PLAIN_ID:
        if (!format_read_id(a->text, &a->id)) {
            (void)tool_usage(t, "%s is not a message ID", a->text);
            return false;
        }
        return true;
    case TOOL_PLAIN_TEXT:
    case TOOL_PLAIN_BOOL:
        break;
    }
    return true;
}

bool tool_plain_read(struct tool *t, struct tool_plain_argument *arguments)
{
    unsigned word = 0;

    for (struct tool_plain_argument *a = arguments; a->name != NULL; a++) {
        a->text = a->is_flag ? tool_flag(t, a->name) : t->words[word++];
        if (a->text == NULL && a->required && a->type != TOOL_PLAIN_BOOL) {
            (void)tool_usage(t, "--%s is required", a->name);
            return false;
        }
        if (a->text != NULL && !read_value(t, a)) {
            return false;
        }
    }
    return true;
}

static void print_json(const struct tool *t, const char *subject, const char *done,
                       const struct tool_plain_result *results)
{
    json_t *object = json_object();

    /* These calls fail only without memory, and then release their value. */
    if (subject != NULL) {
        (void)json_object_set_new(object, subject, json_string(t->words[0]));
    }
    (void)json_object_set_new(object, "done", json_string(done));
    for (const struct tool_plain_result *r = results; r->name != NULL; r++) {
        (void)json_object_set_new(object, r->name,
                                  r->is_bool ? json_boolean(r->number != 0)
                                             : json_integer(r->number));
    }
    tool_print(object);
}

int tool_plain_print(const struct tool *t, const char *subject, const char *done,
                     const struct tool_plain_result *results)
{
    if (tool_flag(t, "dry-run") != NULL) {
        done = "stays as it is (dry run)";
    }
    if (t->json) {
        print_json(t, subject, done, results);
        return TOOL_DONE;
    }
    if (subject != NULL) {
        printf("%s ", t->words[0]);
    }
    printf("%s", done);
    for (const struct tool_plain_result *r = results; r->name != NULL; r++) {
        if (r->is_bool) {
            printf(", %s %s", r->name, r->number != 0 ? "yes" : "no");
        } else {
            printf(", %s %" PRId64, r->name, r->number);
        }
    }
    printf("\n");
    return TOOL_DONE;
}
