/* tool_man.c: holdfast.1, from the command table. */
#include "broker/base/roff.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_example.h"
#include "broker/tool/tool_setting.h"

#include <ctype.h>

static void man_flags(FILE *out, const struct tool_flag *flags)
{
    for (; flags != NULL && flags->name != NULL; flags++) {
        char name[64];
        char text[400];

        snprintf(name, sizeof name, "--%s", flags->name);
        snprintf(text, sizeof text, "%s%s", flags->help,
                 flags->many ? " (may be repeated)" : "");
        roff_item(out, name, flags->value, text);
    }
}

static void man_settings(FILE *out)
{
    struct tool_setting s;

    roff_paragraph(out, "Attributes and their defaults:");
    for (unsigned n = 0; tool_setting_at(n, &s); n++) {
        char left[100];

        snprintf(left, sizeof left, "%s=%s", s.name, s.fallback);
        roff_item(out, left, NULL, s.help);
    }
}

static void man_command(FILE *out, const struct tool_command *c)
{
    char line[200];

    snprintf(line, sizeof line, "holdfast %s%s%s%s", c->name,
             c->words[0] != '\0' ? " " : "", c->words,
             c->flags != NULL ? " [FLAGS]" : "");
    roff_subsection(out, line);
    snprintf(line, sizeof line, "%c%s.", toupper((unsigned char)c->summary[0]),
             c->summary + 1);
    roff_text(out, line);
    if (c->details != NULL) {
        roff_text(out, c->details);
    }
    for (unsigned n = 0; tool_example(c, n) != NULL; n++) {
        roff_example(out, tool_example(c, n));
    }
    man_flags(out, c->flags);
    if (c->run == tool_queue_create) {
        man_settings(out);
    }
}

void tool_write_man(FILE *out)
{
    const struct tool_command *c;

    roff_title(out, "HOLDFAST", "1", HOLDFAST_VERSION);
    roff_section(out, "NAME");
    roff_text(out, "holdfast - command-line client for the Holdfast message broker");
    roff_section(out, "SYNOPSIS");
    roff_example(out, "holdfast COMMAND [ARGUMENTS] [FLAGS]");
    roff_section(out, "DESCRIPTION");
    roff_text(out, "Sends and receives messages, and administers a cluster of "
                   "holdfastd(1) nodes.");
    roff_paragraph(out, TOOL_HELP_FORMATS);
    roff_paragraph(out, TOOL_HELP_PROGRESS);
    roff_section(out, "GLOBAL FLAGS");
    man_flags(out, tool_global_flags);
    roff_section(out, "COMMANDS");
    for (c = tool_commands; c->name != NULL; c++) {
        man_command(out, c);
    }
    roff_section(out, "EXIT STATUS");
    for (int code = TOOL_DONE; code <= TOOL_UNREACHABLE; code++) {
        roff_item(out, (char[]){(char)('0' + code), '\0'}, NULL, tool_exit_meanings[code]);
    }
    roff_paragraph(out, "Errors go to stderr as \"holdfast: command: cause: what to do\".");
    roff_section(out, "ENVIRONMENT");
    roff_item(out, "HOLDFAST_CLUSTER", NULL, "default for --cluster");
    roff_item(out, "HOLDFAST_USER, HOLDFAST_PASSWORD, HOLDFAST_TOKEN", NULL,
              "credentials to use without --user, --password-file or --token-file");
    roff_item(out, "HOLDFAST_TLS", NULL,
              "set to 1 to connect with TLS; 0, no, false and off mean plain text");
    roff_item(out,
              "HOLDFAST_TLS_CA, HOLDFAST_TLS_CERT, HOLDFAST_TLS_KEY, "
              "HOLDFAST_TLS_SERVER_NAME",
              NULL, "defaults for --tls-ca, --tls-cert, --tls-key, "
              "--tls-server-name");
    roff_section(out, "SEE ALSO");
    roff_text(out, "holdfastd(1)");
}
