/* tool_setting.c: rows of the attribute table, put into words for help and pages. */
#include "broker/tool/tool_setting.h"

#include "broker/tool/tool_format.h"
#include "proto/queue_attributes.h"

#include <string.h>

struct row {
    const char *name;
    const char *type; /* "MS", "BOOL", ... */
    int64_t fallback;
    const char *choices;
    const char *help;
};

static const struct row rows[] = {
#define X(name, number, type, fallback, low, high, choices, level, help)               \
    {#name, #type, fallback, choices, help},
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
};

static void say_fallback(const struct row *row, struct tool_setting *out)
{
    struct hf_attribute a = {
        .name = hf_text(row->name), .type = HF_INT, .integer = row->fallback};
    FILE *text;

    if (strcmp(row->type, "TEXT") == 0) {
        return;
    }
    if (strcmp(row->type, "ENUM") == 0) { /* the first is the default of each */
        snprintf(out->fallback, sizeof out->fallback, "%.*s",
                 (int)strcspn(row->choices, "|"), row->choices);
        return;
    }
    if (strcmp(row->type, "BOOL") == 0) {
        a.type = HF_BOOL;
    }
    text = fmemopen(out->fallback, sizeof out->fallback, "w");
    if (text != NULL) { /* else it is left out of the help */
        format_setting(text, &a);
        fclose(text);
    }
}

static void add(struct tool_setting *out, const char *before, const char *text, size_t len)
{
    size_t used = strlen(out->help);

    snprintf(out->help + used, sizeof out->help - used, "%s%.*s", before, (int)len, text);
}

static void say_others(const struct row *row, struct tool_setting *out)
{
    static const char *const words[][2] = {
#define X(word, attribute) {word, #attribute},
        QUEUE_ATTRIBUTE_WORDS(X)
#undef X
    };
    const char *before = " (in other brokers: ";

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcmp(words[i][1], row->name) == 0) {
            add(out, before, words[i][0], strlen(words[i][0]));
            before = ", ";
        }
    }
    if (before[0] == ',') {
        add(out, ")", "", 0);
    }
}

bool tool_setting_at(unsigned n, struct tool_setting *out)
{
    const char *before = ": ";

    if (n >= sizeof rows / sizeof rows[0]) {
        return false;
    }
    memset(out, 0, sizeof *out);
    out->name = rows[n].name;
    say_fallback(&rows[n], out);
    add(out, "", rows[n].help, strlen(rows[n].help));
    for (const char *at = rows[n].choices; *at != '\0'; at += *at == '|') {
        add(out, before, at, strcspn(at, "|"));
        at += strcspn(at, "|");
        before = ", ";
    }
    say_others(&rows[n], out);
    return true;
}
