/* tool_example.h: example command lines for --help, the man page and docs/cli.md. */
#ifndef HF_BROKER_TOOL_EXAMPLE_H
#define HF_BROKER_TOOL_EXAMPLE_H

#include "broker/tool/tool_command.h"

/* The n-th example (from 0) of a command, as a line for bash; NULL after the last. */
const char *tool_example(const struct tool_command *command, unsigned n);

#endif
