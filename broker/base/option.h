/* option.h: the options of a server program, described by one table.
 *
 * The table drives the command-line parser, the checks of each value, --help and the man
 * page. Values are stored in a struct of the program, at the offsets that the rows name.
 * A flag is `--name value` or `--name=value`; `--name` alone turns a yes/no option on. */
#ifndef HF_BROKER_BASE_OPTION_H
#define HF_BROKER_BASE_OPTION_H

#include "broker/base/config_error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum option_kind {
    /* Stored as int64_t, between `low` and `high`. */
    OPTION_NUMBER,
    OPTION_MS,    /* 300, 300ms, 5s, 2m */
    OPTION_BYTES, /* 65536, 64KiB, 1GiB */
    /* Stored as bool. */
    OPTION_FLAG,
    /* Copied into a char array of `size` bytes. If `size` is 0, the member is a const
     * char * that borrows the value. `low` and `high`, unless 0, bound the length. */
    OPTION_TEXT,
    OPTION_CHOICE, /* one of `words` */
    OPTION_PATH,
    OPTION_ADDRESS, /* HOST:PORT */
    OPTION_PEERS    /* ID@HOST:PORT,...; the program parses it */
};

struct option_row {
    const char *name;
    enum option_kind kind;
    size_t offset; /* of its member in the program's struct */
    size_t size;
    const char *initial; /* the default; "" or NULL = none */
    int64_t low;
    int64_t high;
    bool reloadable; /* by SIGHUP */
    const char *help;
    const char *placeholder; /* for the value in --help; NULL = VALUE */
    const char *words;       /* OPTION_CHOICE: separated by ", " */
    bool may_be_off;         /* OPTION_ADDRESS: `off` is allowed too */
    bool may_have_port_0;    /* OPTION_ADDRESS: HOST:0 is allowed too */
};

/* A flag that is not a setting, such as --version. The program acts on it. */
struct option_command {
    const char *name;
    int id;
    const char *placeholder; /* NULL = it takes no value */
    const char *help;        /* NULL = not listed */
};

struct option_item {
    const char *name;
    const char *text;
};

/* Lists without a count end with NULL, or with an element whose name is NULL. */
struct option_table {
    const char *program;
    const struct option_row *rows;
    size_t count;
    const struct option_command *commands;
    const char *pages; /* the folder with a page for each option; may be NULL */
    /* For --help and the man page. */
    const char *summary;
    const char *const *usages;
    const char *description;
    const struct option_item *signals;
    const struct option_item *exit_codes;
    const char *see_also;
};

/* One flag of the command line. Either `row` or `command` is set. */
struct option_arg {
    const struct option_row *row;
    const struct option_command *command;
    const char *value; /* borrowed from argv; NULL for a command without a value */
};

/* Functions that return int return HF_OK, or HF_E_INVALID_ARGUMENT with `error` filled.
 * `origin` tells the user where the value came from: "FILE:LINE", "the command line". */

/* Find the option with exactly this name. The error suggests the right spelling. */
int option_find(const struct option_table *table, const char *name, const char *origin,
                const struct option_row **out, struct config_error *error);

/* Check a value and store it in `values`. On error nothing is changed. */
int option_set(const struct option_table *table, const struct option_row *row,
               void *values, const char *value, const char *origin,
               struct config_error *error);

/* Store every default. */
void option_set_defaults(const struct option_table *table, void *values);

/* Read the flag at argv[*at], and move *at past it and its value. */
int option_read_arg(const struct option_table *table, int argc, char **argv, int *at,
                    struct option_arg *out, struct config_error *error);

bool option_has_default(const struct option_row *row);

/* Describe the allowed values, such as "100ms..60000ms". */
void option_bounds(const struct option_row *row, char *out, size_t size);

/* ---- option_help.c ---- */

void option_help(const struct option_table *table, FILE *out);
void option_man(const struct option_table *table, FILE *out);
/* Only the man page's items for the rows, each name preceded by `prefix`. */
void option_man_rows(const struct option_table *table, const char *prefix, FILE *out);

#endif
