/* tool_daemon.h: commands that need the state machine run holdfastd. It is looked for beside this
 * program, then on PATH. */
#ifndef HF_BROKER_TOOL_DAEMON_H
#define HF_BROKER_TOOL_DAEMON_H

#include "broker/tool/tool_command.h"

#define TOOL_DAEMON_ARGUMENTS 12u

/* Zero-initialize. */
struct tool_daemon_call {
    char *argv[TOOL_DAEMON_ARGUMENTS + 2];
    unsigned count;
    bool failed; /* There was no memory for an argument. */
};

/* Gives the path of holdfastd or holdfast-gateway: free. NULL: it is not installed. */
char *tool_daemon_find(const char *name);

void tool_daemon_add(struct tool_daemon_call *call, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Both take the call, and return an exit code. The first replaces this program. The second waits for
 * holdfastd, whose output goes to the file `out_fd`. */
int tool_daemon_exec(struct tool *t, struct tool_daemon_call *call);
int tool_daemon_run(struct tool *t, struct tool_daemon_call *call, int out_fd);

#endif
