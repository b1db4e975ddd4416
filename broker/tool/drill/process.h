/* process.h: the child processes of a drill: nodes, workers and the user's commands.
 *
 * Each has a session of its own, so Ctrl-C reaches only the drill. It reads nothing, and
 * its output goes to an unnamed file. Only the main thread may start one. */
#ifndef HF_BROKER_TOOL_DRILL_PROCESS_H
#define HF_BROKER_TOOL_DRILL_PROCESS_H

#include "broker/tool/drill/janitor.h"

#include <stdbool.h>
#include <stdio.h>

#define PROCESS_END_TEXT   48
#define PROCESS_OUTPUT_MAX 1048576

struct process_setup {
    const char *path;
    char *const *argv;
    const char *const
        *set; /* NAME=VALUE pairs. Both lists end with NULL, or are NULL. */
    const char *const *drop; /* Prefixes of the variables that it does not inherit. */
    /* With a janitor, the process and its group do not outlive the drill. */
    struct janitor *janitor;
};

/* Zero-initialize. */
struct process {
    pid_t pid; /* 0 = not started, or closed. */
    int output;
    bool cut; /* The output has lost its beginning. */
    bool ended;
    int code;   /* The exit code, once it has ended. */
    int signal; /* Or the signal that ended it. */
    struct janitor *janitor;
};

/* Returns 0 or an errno. */
int process_start(struct process *p, const struct process_setup *setup);
/* The same for `sh -c command`; `path` and `argv` are ignored. */
int process_start_shell(struct process *p, const char *command,
                        struct process_setup setup);

/* Call it regularly: it also cuts an output beyond PROCESS_OUTPUT_MAX down to its end. */
bool process_runs(struct process *p);
bool process_succeeded(struct process *p);
/* "exited with 1", "was ended by SIGKILL". */
const char *process_end_text(const struct process *p, char text[PROCESS_END_TEXT]);

void process_signal(const struct process *p, int number);
void process_signal_group(const struct process *p, int number);

/* Print the end of its output, if there is any. */
void process_print_output(const struct process *p, FILE *out, const char *name);

/* Kill its group, wait for it, and close it. Both accept a closed process. */
void process_kill(struct process *p);
/* Close it, and leave alone whatever is still running. */
void process_release(struct process *p);

#endif
