/* tool_daemon.c: see tool_daemon.h. */
#include "broker/tool/tool_daemon.h"

#include "broker/base/installed.h"
#include "broker/tool/tool_spawn.h"
#include "proto/check.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

void tool_daemon_add(struct tool_daemon_call *call, const char *format, ...)
{
    char *argument;
    va_list args;

    CHECK(call->count < TOOL_DAEMON_ARGUMENTS);
    va_start(args, format);
    if (vasprintf(&argument, format, args) < 0) {
        call->failed = true;
    } else {
        call->argv[++call->count] = argument;
    }
    va_end(args);
}

static void call_done(struct tool_daemon_call *call)
{
    for (unsigned i = 1; i <= call->count; i++) {
        free(call->argv[i]);
    }
}

char *tool_daemon_find(const char *name)
{
    char path[PATH_MAX];

    return installed_program(name, path) ? strdup(path) : spawn_find_program(name);
}

int tool_daemon_exec(struct tool *t, struct tool_daemon_call *call)
{
    char *program = tool_daemon_find("holdfastd");
    int code;

    if (program == NULL) {
        code = tool_failed(t,
                           "this command needs holdfastd, which is neither in the "
                           "same directory as holdfast nor on PATH",
                           "run the command on a machine where holdfastd is installed");
    } else if (call->failed) {
        code = tool_failed(t, "out of memory", "free some memory");
    } else {
        call->argv[0] = (char *)"holdfastd";
        (void)fflush(NULL);
        (void)execv(program, call->argv);
        code = tool_failed(t, strerror(errno), "check that holdfastd is executable");
    }
    free(program);
    call_done(call);
    return code;
}

int tool_daemon_run(struct tool *t, struct tool_daemon_call *call, int out_fd)
{
    int status;
    pid_t pid;

    (void)fflush(NULL);
    (void)signal(SIGCHLD, SIG_DFL);
    pid = fork();
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        _exit(dup2(out_fd, STDOUT_FILENO) < 0 ? TOOL_REFUSED
                                              : tool_daemon_exec(t, call));
    }
    call_done(call);
    if (pid < 0 || waitpid(pid, &status, 0) < 0) {
        return tool_failed(t, strerror(errno), "check the limits of this process");
    }
    return WIFEXITED(status) ? WEXITSTATUS(status)
                             : tool_failed(t, "holdfastd was ended by a signal",
                                           "check that there is enough memory");
}
