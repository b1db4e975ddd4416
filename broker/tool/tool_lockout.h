/* tool_lockout.h: the commands that can end a user's access. The node decides whether they may leave
 * dependents behind. They pass on the operator's choice, and show what it concerns. */
#ifndef HF_BROKER_TOOL_TOOL_LOCKOUT_H
#define HF_BROKER_TOOL_TOOL_LOCKOUT_H

#include "broker/tool/tool_command.h"

/* Read --keep-dependents and --remove-dependents as an enum hf_on_dependents, or 0. False: a usage
 * error was printed. */
bool tool_flag_on_dependents(struct tool *t, unsigned *choice);

/* These act on the user in the first word, and report that it has `what`. A grant's scope is the
 * second word. They return the exit code. */
int tool_lockout_disable(struct tool *t, const char *what);
int tool_lockout_delete(struct tool *t, const char *what);
int tool_lockout_grant(struct tool *t, unsigned rights, const char *what);

#endif
