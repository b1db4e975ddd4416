/* option_help.c: write --help and the man page from an option table. */
#include "broker/base/option.h"

#include "broker/base/roff.h"

#include <ctype.h>
#include <string.h>

#define HELP_COLUMNS 80u

/* Writes one flag with its explanation, in plain text or in roff. `value` may be NULL. */
typedef void (*item_fn)(FILE *out, const char *name, const char *value,
                        const char *text);

static void write_rows(const struct option_table *table, const char *prefix,
                       item_fn item, FILE *out)
{
    for (size_t i = 0; i < table->count; i++) {
        const struct option_row *row = &table->rows[i];
        const char *value = row->kind == OPTION_FLAG ? "[yes|no]" : "VALUE";
        bool has_default = option_has_default(row);
        char name[64];
        char text[600];

        (void)snprintf(name, sizeof name, "%s%s", prefix, row->name);
        (void)snprintf(text, sizeof text, "%s%s%s%s%s", row->help,
                       has_default ? " (default " : "", has_default ? row->initial : "",
                       has_default ? ")" : "",
                       row->reloadable ? "; reloaded on SIGHUP" : "");
        item(out, name, row->placeholder != NULL ? row->placeholder : value, text);
    }
}

static void write_flags(const struct option_table *table, item_fn item, FILE *out)
{
    for (const struct option_command *c = table->commands; c->name != NULL; c++) {
        char name[64];

        if (c->help != NULL) {
            (void)snprintf(name, sizeof name, "--%s", c->name);
            item(out, name, c->placeholder, c->help);
        }
    }
    write_rows(table, "--", item, out);
}

static void write_items(const struct option_item *items, item_fn item, FILE *out)
{
    for (; items->name != NULL; items++) {
        item(out, items->name, NULL, items->text);
    }
}

/* ---- --help ---- */

/* Break a paragraph into lines at spaces. No line begins with a flag, so that scripts can
 * find the list of flags. */
static void write_wrapped(FILE *out, unsigned indent, const char *text)
{
    while (*text != '\0') {
        size_t len = strlen(text);

        if (len > HELP_COLUMNS - indent) {
            size_t end = HELP_COLUMNS - indent;

            while (end > 0 && (text[end] != ' ' || text[end + 1] == '-')) {
                end--;
            }
            len = end > 0 ? end : len;
        }
        (void)fprintf(out, "%*s%.*s\n", (int)indent, "", (int)len, text);
        text += len + (text[len] == ' ');
    }
}

static void help_item(FILE *out, const char *name, const char *value, const char *text)
{
    (void)fprintf(out, "  %s%s%s\n", name, value != NULL ? " " : "",
                  value != NULL ? value : "");
    write_wrapped(out, 8, text);
}

void option_help(const struct option_table *table, FILE *out)
{
    for (size_t i = 0; table->usages[i] != NULL; i++) {
        (void)fprintf(out, "%-6s %s\n", i == 0 ? "usage:" : "", table->usages[i]);
    }
    (void)fputc('\n', out);
    write_wrapped(out, 0, table->description);
    if (table->pages != NULL) {
        (void)fprintf(out, "\nOptions (%s/NAME.md has a page for each setting):\n",
                      table->pages);
    } else {
        (void)fputs("\nOptions:\n", out);
    }
    write_flags(table, help_item, out);
    (void)fputs("\nSignals:\n", out);
    write_items(table->signals, help_item, out);
    (void)fputs("\nExit codes:\n", out);
    write_items(table->exit_codes, help_item, out);
}

/* ---- the man page ---- */

void option_man_rows(const struct option_table *table, const char *prefix, FILE *out)
{
    write_rows(table, prefix, roff_item, out);
}

void option_man(const struct option_table *table, FILE *out)
{
    char line[256];

    (void)snprintf(line, sizeof line, "%s", table->program);
    for (char *at = line; *at != '\0'; at++) {
        *at = (char)toupper((unsigned char)*at);
    }
    roff_title(out, line, "1", HOLDFAST_VERSION);
    roff_section(out, "NAME");
    (void)snprintf(line, sizeof line, "%s - %s", table->program, table->summary);
    roff_text(out, line);
    roff_section(out, "SYNOPSIS");
    for (size_t i = 0; table->usages[i] != NULL; i++) {
        roff_example(out, table->usages[i]);
    }
    roff_section(out, "DESCRIPTION");
    roff_text(out, table->description);
    roff_section(out, "OPTIONS");
    write_flags(table, roff_item, out);
    roff_section(out, "SIGNALS");
    write_items(table->signals, roff_item, out);
    roff_section(out, "EXIT STATUS");
    write_items(table->exit_codes, roff_item, out);
    roff_section(out, "SEE ALSO");
    roff_text(out, table->see_also);
}
