/* tool_help.c: --help and docs/cli.md, from the command table. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_example.h"
#include "broker/tool/tool_setting.h"

#include <ctype.h>
#include <string.h>

#define COLUMNS 80

const char *const tool_exit_meanings[] = {
    [TOOL_DONE] = "success",
    [TOOL_REFUSED] = "the operation was rejected or failed",
    [TOOL_USAGE] = "invalid command line",
    [TOOL_UNREACHABLE] = "no leader was reachable within --timeout, or the outcome is unknown",
};

/* Fill lines with `text`, from `column` on. Further lines are indented by `indent`, and
 * a line break in the text starts a paragraph. */
static void print_filled(FILE *out, int column, int indent, const char *text)
{
    bool first = true;

    while (*text != '\0') {
        int len = (int)strcspn(text, " \n");

        if (!first && column + 1 + len > COLUMNS) {
            fprintf(out, "\n%*s", indent, "");
            column = indent;
            first = true;
        }
        column += fprintf(out, "%s%.*s", first ? "" : " ", len, text);
        first = text[len] == '\n';
        if (first) {
            fprintf(out, "\n\n%*s", indent, "");
            column = indent;
        }
        text += len + (text[len] != '\0');
    }
    fputc('\n', out);
}

static void print_wrapped(FILE *out, const char *text)
{
    print_filled(out, 0, 0, text);
}

/* A term, and its explanation from `column` on: on the next line if the term is long. */
static void print_item(FILE *out, const char *term, int column, const char *text)
{
    int used = fprintf(out, "  %s", term);

    if (used + 2 > column) {
        fputc('\n', out);
        used = 0;
    }
    fprintf(out, "%*s", column - used, "");
    print_filled(out, column, column, text);
}

static void print_flags(FILE *out, const struct tool_flag *flags)
{
    for (; flags != NULL && flags->name != NULL; flags++) {
        char left[64];
        char text[600];

        snprintf(left, sizeof left, "--%s%s%s", flags->name,
                 flags->value != NULL ? " " : "",
                 flags->value != NULL ? flags->value : "");
        snprintf(text, sizeof text, "%s%s", flags->help,
                 flags->many ? " (may be repeated)" : "");
        print_item(out, left, 27, text);
    }
}

static bool takes_settings(const struct tool_command *c)
{
    return c->run == tool_queue_create || c->run == tool_queue_set;
}

static void print_settings(FILE *out)
{
    struct tool_setting s;

    fputs("\nAttributes and their defaults:\n", out);
    for (unsigned n = 0; tool_setting_at(n, &s); n++) {
        char left[100];

        snprintf(left, sizeof left, "%s=%s", s.name, s.fallback);
        print_item(out, left, 29, s.help);
    }
}

void tool_help_command(FILE *out, const struct tool_command *c)
{
    const char *example;

    fprintf(out, "usage: holdfast %s%s%s%s\n\n", c->name,
            c->words[0] != '\0' ? " " : "", c->words,
            c->flags != NULL ? " [FLAGS]" : "");
    fprintf(out, "%c%s.\n", toupper(c->summary[0]), c->summary + 1);
    if (c->details != NULL) {
        fputc('\n', out);
        print_wrapped(out, c->details);
    }
    for (unsigned n = 0; (example = tool_example(c, n)) != NULL; n++) {
        fprintf(out, "%s  %s\n", n == 0 ? "\nExample:\n" : "", example);
    }
    if (c->flags != NULL) {
        fputs("\nFlags:\n", out);
        print_flags(out, c->flags);
    }
    if (takes_settings(c)) {
        print_settings(out);
    }
    fputs("\nRun 'holdfast help all' for global flags such as --cluster, --user and --json.\n",
          out);
}

/* The headings of `help all`, each with the first words of its commands. */
static const struct {
    const char *title;
    const char *words;
} headings[] = {
    {"Queues", " queue stats "},
    {"Sending and receiving", " send receive worker ack extend release tx "},
    {"Inspecting messages and jobs", " peek explain job "},
    {"Bundles of jobs", " bundle "},
    {"Failed messages", " fail reject park kick reclaim replay redrive failed "},
    {"Scheduled and recurring messages", " schedule recur "},
    {"Topics", " topic publish "},
    {"RocketMQ consumer groups", " group "},
    {"Push delivery", " push "},
    {"Policies and definitions", " policy apply export "},
    {"Users and connections", " user connection "},
    {"Cluster", " cluster drill "},
    {"Disaster recovery", " archive "},
    {"Other commands", ""}, /* every command that is not named above */
};

#define HEADINGS (sizeof headings / sizeof headings[0])

static size_t heading_of(const struct tool_command *c)
{
    char word[40];
    size_t i = 0;

    snprintf(word, sizeof word, " %.*s ", (int)strcspn(c->name, " "), c->name);
    while (i < HEADINGS - 1 && strstr(headings[i].words, word) == NULL) {
        i++;
    }
    return i;
}

/* The commands that most users need, as parts of a list with a comma at both ends. */
#define EVERYDAY                                                                                   \
    ",queue create,queue set,stats,send,worker,peek,explain,failed list,failed retry,"             \
    "schedule cancel,cluster status,"

static void print_command(FILE *out, const struct tool_command *c, int column)
{
    char left[100];

    snprintf(left, sizeof left, "%s %s", c->name, c->words);
    print_item(out, left, column, c->summary);
}

void tool_help_short(FILE *out)
{
    fputs("usage: holdfast COMMAND [ARGUMENTS] [--cluster HOST:PORT,...] [--json]\n\n", out);
    for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
        char name[60];

        snprintf(name, sizeof name, ",%s,", c->name);
        if (strstr(EVERYDAY, name) != NULL) {
            print_command(out, c, 38);
        }
    }
    fputs("\nExample:\n"
          "  holdfast queue create mail\n"
          "  holdfast send mail 'hello' --delay 10s\n"
          "  holdfast worker mail -- cat\n\n"
          "'holdfast COMMAND --help' explains a command. 'holdfast help all' lists all\n"
          "commands, and the flags for logins and TLS.\n",
          out);
}

void tool_help_all(FILE *out)
{
    fputs("usage: holdfast COMMAND [ARGUMENTS] [FLAGS]\n\n"
          "The command-line client for the Holdfast message broker.\n"
          "Run 'holdfast COMMAND --help' for a command's flags and an example.\n",
          out);
    for (size_t i = 0; i < HEADINGS; i++) {
        fprintf(out, "\n%s:\n", headings[i].title);
        for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
            if (heading_of(c) == i) {
                print_command(out, c, 37);
            }
        }
    }
    fputs("\nGlobal flags:\n", out);
    print_flags(out, tool_global_flags);
    fputc('\n', out);
    print_wrapped(out, TOOL_HELP_FORMATS);
    fputs("\nExit codes:\n", out);
    for (int code = TOOL_DONE; code <= TOOL_UNREACHABLE; code++) {
        fprintf(out, "  %d  %s\n", code, tool_exit_meanings[code]);
    }
}

#define FLAG_HEADING "\n| flag | description |\n|---|---|\n"

/* The manual describes a flag only once if it means the same in at least this many commands. */
#define COMMON_FLAG_FROM 4

/* Returns the first command that takes the flag, or NULL if the flag is not common. */
static const struct tool_command *common_flag(const struct tool_flag *flag)
{
    const struct tool_command *first = NULL;
    unsigned count = 0;

    for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
        for (const struct tool_flag *f = c->flags; f != NULL && f->name != NULL; f++) {
            if (strcmp(f->name, flag->name) != 0) {
                continue;
            }
            if (strcmp(f->help, flag->help) != 0) {
                return NULL;
            }
            if (count++ == 0) {
                first = c;
            }
        }
    }
    return count >= COMMON_FLAG_FROM ? first : NULL;
}

static void markdown_flag_name(FILE *out, const struct tool_flag *flag)
{
    fprintf(out, "`--%s%s%s`", flag->name, flag->value != NULL ? " " : "",
            flag->value != NULL ? flag->value : "");
}

static void markdown_flag(FILE *out, const struct tool_flag *flag)
{
    fputs("| ", out);
    markdown_flag_name(out, flag);
    fputs(" | ", out);
    for (const char *at = flag->help; *at != '\0'; at++) {
        if (*at == '|') {
            fputc('\\', out);
        }
        fputc(*at, out);
    }
    fprintf(out, "%s |\n", flag->many ? " (may be repeated)" : "");
}

static void markdown_flags(FILE *out, const struct tool_flag *flags)
{
    const char *heading = FLAG_HEADING;
    bool has_common = false;

    for (const struct tool_flag *f = flags; f->name != NULL; f++) {
        if (common_flag(f) == NULL) {
            fputs(heading, out);
            heading = "";
            markdown_flag(out, f);
        }
    }
    for (const struct tool_flag *f = flags; f->name != NULL; f++) {
        if (common_flag(f) != NULL) {
            fputs(has_common ? ", " : "\n[Common flags](#common-flags): ", out);
            markdown_flag_name(out, f);
            has_common = true;
        }
    }
    if (has_common) {
        fputs(".\n", out);
    }
}

static void markdown_common_flags(FILE *out)
{
    fputs("\n## Common flags\n\n"
          "Several commands take these flags, so their sections only name them.\n" FLAG_HEADING,
          out);
    for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
        for (const struct tool_flag *f = c->flags; f != NULL && f->name != NULL; f++) {
            if (common_flag(f) == c) {
                markdown_flag(out, f);
            }
        }
    }
}

void tool_write_markdown(FILE *out)
{
    const struct tool_command *c;

    fputs("# CLI reference\n\n", out);
    print_wrapped(out, "`holdfast` is the command-line client for a Holdfast cluster. "
                       "`holdfast COMMAND --help` shows the same text as this page.");
    fputs("\n## Global flags\n", out);
    markdown_flags(out, tool_global_flags);
    fputs("\n", out);
    print_wrapped(out, TOOL_HELP_FORMATS);
    fputs("\n", out);
    print_wrapped(out,
                  "Text output shows control characters and invalid UTF-8 as `.`. Use "
                  "`--json` for the exact values. `receive` writes a body unchanged "
                  "unless stdout is a terminal.");
    fputs("\n", out);
    print_wrapped(out, TOOL_HELP_PROGRESS);
    fputs("\n| exit code | meaning |\n|---|---|\n", out);
    for (int code = TOOL_DONE; code <= TOOL_UNREACHABLE; code++) {
        fprintf(out, "| %d | %s |\n", code, tool_exit_meanings[code]);
    }
    fputs("\nErrors go to stderr as `holdfast: <command>: <cause>: <what to do>`.\n", out);
    markdown_common_flags(out);
    for (c = tool_commands; c->name != NULL; c++) {
        fprintf(out, "\n## %s\n\n    holdfast %s%s%s\n\n", c->name, c->name,
                c->words[0] != '\0' ? " " : "", c->words);
        fprintf(out, "%c%s.\n", toupper(c->summary[0]), c->summary + 1);
        if (c->details != NULL) {
            fputc('\n', out);
            print_wrapped(out, c->details);
        }
        for (unsigned n = 0; tool_example(c, n) != NULL; n++) {
            fprintf(out, "%s    %s\n", n == 0 ? "\nExample:\n\n" : "", tool_example(c, n));
        }
        if (c->flags != NULL) {
            markdown_flags(out, c->flags);
        }
        if (c->run == tool_queue_create) {
            fputs("\n[Queue attributes](attributes.md) lists the attributes.\n", out);
        }
    }
}
