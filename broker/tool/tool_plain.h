/* tool_plain.h: argument parsing and output for the commands that are generated from
 * proto/spec (tool_operations.gen.c). Each such command reads its arguments, calls one
 * function of holdfast.h and prints the result. */
#ifndef HF_BROKER_TOOL_PLAIN_H
#define HF_BROKER_TOOL_PLAIN_H

#include "broker/tool/tool_command.h"

enum tool_plain_type {
    TOOL_PLAIN_TEXT,
    TOOL_PLAIN_BOOL,
    TOOL_PLAIN_NUMBER,
    TOOL_PLAIN_DURATION,
    TOOL_PLAIN_TIME,
    TOOL_PLAIN_WORD, /* a number that is given by its name */
    TOOL_PLAIN_ID
};

struct tool_plain_argument {
    const char *name; /* NULL ends a list */
    enum tool_plain_type type;
    bool is_flag; /* otherwise it is the next positional argument */
    bool required;
    int64_t low, high;
    const char *words; /* "a|b|c": the names of the numbers from `low` on */

    /* Set by tool_plain_read. */
    const char *text; /* as given, or NULL */
    int64_t number;   /* unchanged if the argument was not given */
    struct hf_id id;
};

struct tool_plain_result {
    const char *name; /* NULL ends a list */
    int64_t number;
    bool is_bool;
};

/* Read the arguments from the command line. On error: prints it and returns false. */
bool tool_plain_read(struct tool *t, struct tool_plain_argument *arguments);

/* Print the first positional argument, `done` and the results, as text or as JSON.
 * `subject` is the JSON key of that argument, or NULL if there is none. Returns the exit
 * code. */
int tool_plain_print(const struct tool *t, const char *subject, const char *done,
                     const struct tool_plain_result *results);

#endif
