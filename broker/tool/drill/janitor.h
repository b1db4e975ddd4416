/* janitor.h: a small process that cleans up after `drill --local`, however the drill
 * ends. It waits for a pipe to close, kills the registered process groups, and removes
 * the temporary directory. */
#ifndef HF_BROKER_TOOL_DRILL_JANITOR_H
#define HF_BROKER_TOOL_DRILL_JANITOR_H

#include <limits.h>
#include <sys/types.h>

/* Zero-initialize. */
struct janitor {
    char directory[PATH_MAX];
    pid_t pid;
    int pipe;
    _Atomic pid_t *groups; /* Shared with the janitor. */
};

/* A template for mkdtemp or mkstemp, in $TMPDIR or /tmp. */
void janitor_temporary_name(char path[PATH_MAX]);

/* Create the directory and start the janitor, before any thread. Returns 0 or an errno. */
int janitor_start(struct janitor *j);
/* Register a group (`old` is 0) or forget one (`group` is 0). Accepts NULL. */
void janitor_replace(struct janitor *j, pid_t old, pid_t group);
/* Returns when it has cleaned up. */
void janitor_finish(struct janitor *j);

#endif
