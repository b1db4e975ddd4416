/* config_table.c: the option table of holdfastd, and the help and man pages made from it. */
#include "broker/daemon/config_inside.h"

#include "broker/base/roff.h"

static const struct option_row rows[] = {
#define X(field, name, kind, initial, low, high, reload, text, ...)                    \
    {name,                                                                             \
     OPTION_##kind,                                                                    \
     offsetof(struct config, field),                                                   \
     sizeof((struct config *)NULL)->field,                                             \
     initial,                                                                          \
     low,                                                                              \
     high,                                                                             \
     reload,                                                                           \
     .help = text,                                                                     \
     __VA_ARGS__},
    CONFIG_OPTIONS(X)
#undef X
};

_Static_assert(sizeof rows / sizeof rows[0] <= 64,
               "config.given has a bit for each option");

static const struct option_command commands[] = {
    {"config", CONFIG_COMMAND_FILE, "FILE",
     "read options from lines of \"name = value\""},
    {"dev", CONFIG_COMMAND_DEV, NULL,
     "run one node and a gateway; without --data, the data is temporary"},
    {"check-config", CONFIG_CHECK, NULL, "check the file and the flags, and exit"},
    {"restore", CONFIG_RESTORE, "FILE",
     "create the data directory, which must be empty, from a backup or from the "
     "directory of an "
     "archive, and exit"},
    {"until", CONFIG_COMMAND_UNTIL, "TIME",
     "with --restore of an archive: stop at this time"},
    {"entry", CONFIG_COMMAND_ENTRY, "N",
     "with --restore of an archive: stop after this entry"},
    {"paused", CONFIG_COMMAND_PAUSED, NULL,
     "with --restore or --rescue: pause deliveries in every queue"},
    {"check-backup", CONFIG_CHECK_BACKUP, "FILE",
     "read a whole backup, report whether it can be restored, and exit"},
    {"rescue", CONFIG_RESCUE, NULL,
     "after a majority is permanently lost, start a new cluster from the data "
     "directory of the last surviving node, and exit; without --confirm, only show "
     "what it holds and what may be lost"},
    {"confirm", CONFIG_COMMAND_CONFIRM, NULL, "with --rescue: perform the rescue"},
    {"force", CONFIG_COMMAND_FORCE, NULL,
     "with --rescue: although the old cluster still has a leader"},
    {"without-log", CONFIG_COMMAND_WITHOUT_LOG, NULL,
     "with --rescue: use only the state, because the log is damaged"},
    {"json", CONFIG_COMMAND_JSON, NULL,
     "print the result of --restore, --check-backup or --rescue as one JSON object"},
    {"help", CONFIG_HELP, NULL, "print this help, and exit"},
    {"version", CONFIG_VERSION, NULL, "print the version, and exit"},
    {"man", CONFIG_MAN, NULL, NULL},
    {"man-config", CONFIG_MAN_FILE, NULL, NULL},
    {0},
};

static const char *const usages[] = {
    "holdfastd --config FILE [--name value]...",
    "holdfastd --node-id N --data DIR --peers ID@HOST:PORT,... [--name value]...",
    "holdfastd --dev [--data DIR]",
    "holdfastd --restore FILE --data DIR [--until TIME] [--paused] [--json]",
    "holdfastd --check-backup FILE [--json]",
    "holdfastd --rescue --data DIR [--confirm] [--without-log] [--paused] [--json]",
    NULL,
};

static const struct option_item signals[] = {
    {"SIGTERM",
     "transfer leadership, finish pending requests, save the state, and exit"},
    {"SIGHUP", "reload the configuration file"},
    {0},
};

static const struct option_item exit_codes[] = {
    {"0", "clean shutdown"},
    {"1", "the node cannot continue; the last line of its log says why"},
    {"2", "invalid usage"},
    {0},
};

const struct option_table config_table = {
    .program = "holdfastd",
    .rows = rows,
    .count = sizeof rows / sizeof rows[0],
    .commands = commands,
    .pages = "docs/options",
    .summary = "a node of the Holdfast message broker",
    .usages = usages,
    .description =
        "A node of a Holdfast cluster, which usually has three. It confirms a message "
        "only "
        "after a majority of the nodes has it on disk. Clients may connect to any "
        "node. Each "
        "setting can be a line of the configuration file, a variable such as "
        "HOLDFASTD_NODE_ID, or a flag. Variables override the file, and flags override "
        "both.",
    .signals = signals,
    .exit_codes = exit_codes,
    .see_also = "holdfastd.conf(5), holdfast(1)",
};

const struct option_row *config_options(size_t *count)
{
    *count = config_table.count;
    return rows;
}

void config_help(FILE *out)
{
    option_help(&config_table, out);
}

void config_man(FILE *out)
{
    option_man(&config_table, out);
}

void config_man_file(FILE *out)
{
    roff_title(out, "HOLDFASTD.CONF", "5", HOLDFAST_VERSION);
    roff_section(out, "NAME");
    roff_text(out, "holdfastd.conf - configuration of a Holdfast node");
    roff_section(out, "SYNOPSIS");
    roff_example(out, "/etc/holdfast/holdfastd.conf");
    roff_section(out, "DESCRIPTION");
    roff_text(
        out,
        "Each line has the form name = value. The value may be quoted. A # at the "
        "start of a line or after a space begins a comment. Sizes can be written as "
        "64MiB, and durations as 300ms, 5s or 2m. The flags of holdfastd(1) have the "
        "same names and override the file.");
    roff_paragraph(out, "Check a change before you restart the node:");
    roff_example(out, "holdfastd --config /etc/holdfast/holdfastd.conf --check-config");
    roff_section(out, "OPTIONS");
    option_man_rows(&config_table, "", out);
    roff_section(out, "SEE ALSO");
    roff_text(out, "holdfastd(1)");
}
