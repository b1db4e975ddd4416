/* process.c: see process.h. A process that has ended stays a zombie until it is closed,
 * so that no other process can get the number of its group. */
#include "broker/tool/drill/process.h"

#include "broker/tool/tool_format.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define OUTPUT_BYTES 2048

static bool is_inherited(const char *pair, const struct process_setup *setup)
{
    for (const char *const *drop = setup->drop; drop != NULL && *drop != NULL; drop++) {
        if (strncmp(pair, *drop, strlen(*drop)) == 0) {
            return false;
        }
    }
    for (const char *const *set = setup->set; set != NULL && *set != NULL; set++) {
        if (strncmp(pair, *set, strcspn(*set, "=") + 1) == 0) {
            return false;
        }
    }
    return true;
}

/* Gives the array; its strings are borrowed. */
static char **environment_of(const struct process_setup *setup)
{
    size_t inherited = 0;
    size_t own = 0;
    size_t count = 0;
    char **all;

    while (environ[inherited] != NULL) {
        inherited++;
    }
    while (setup->set != NULL && setup->set[own] != NULL) {
        own++;
    }
    all = calloc(inherited + own + 1, sizeof *all);
    for (size_t i = 0; all != NULL && i < inherited; i++) {
        if (is_inherited(environ[i], setup)) {
            all[count++] = environ[i];
        }
    }
    for (size_t i = 0; all != NULL && i < own; i++) {
        all[count++] = (char *)setup->set[i];
    }
    return all;
}

static int open_output(void)
{
    char path[PATH_MAX];
    int fd;

    janitor_temporary_name(path);
    fd = mkostemp(path, O_CLOEXEC | O_APPEND);
    if (fd >= 0) {
        (void)unlink(path);
    }
    return fd;
}

/* In the child: only calls that may follow a fork of a process with threads. */
static _Noreturn void become(const struct process_setup *setup, char **environment,
                             pid_t parent, int output, int report)
{
    int input[2];
    int error;

    (void)setsid();
    /* The drill may be killed before it does this, when the program already has children. */
    janitor_replace(setup->janitor, 0, getpid());
    (void)signal(SIGPIPE, SIG_DFL);
    if (setup->janitor != NULL) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    }
    if (getppid() == parent && pipe2(input, O_CLOEXEC) == 0 &&
        dup2(input[0], STDIN_FILENO) >= 0 && dup2(output, STDOUT_FILENO) >= 0 &&
        dup2(output, STDERR_FILENO) >= 0) {
        (void)execve(setup->path, setup->argv, environment);
    }
    error = errno;
    _exit(write(report, &error, sizeof error) < 0 ? 126 : 127);
}

int process_start(struct process *p, const struct process_setup *setup)
{
    char **environment = environment_of(setup);
    pid_t parent = getpid();
    int output = environment != NULL ? open_output() : -1;
    int report[2];
    int error = 0;
    pid_t pid = -1;

    if (output >= 0 && pipe2(report, O_CLOEXEC) == 0) {
        pid = fork();
        if (pid == 0) {
            become(setup, environment, parent, output, report[1]);
        }
        error = pid < 0 ? errno : 0;
        (void)close(report[1]);
        /* The pipe closes without a byte when the program has started. */
        while (pid > 0 && read(report[0], &error, sizeof error) < 0 && errno == EINTR) {
        }
        (void)close(report[0]);
    } else {
        error = errno;
    }
    free(environment);
    if (pid < 0) {
        if (output >= 0) {
            (void)close(output);
        }
        return error;
    }
    *p = (struct process){.pid = pid, .output = output, .janitor = setup->janitor};
    janitor_replace(p->janitor, 0, pid);
    if (error != 0) {
        process_kill(p);
    }
    return error;
}

int process_start_shell(struct process *p, const char *command,
                        struct process_setup setup)
{
    char *argv[] = {"sh", "-c", (char *)command, NULL};

    setup.path = "/bin/sh";
    setup.argv = argv;
    return process_start(p, &setup);
}

static off_t output_size(const struct process *p)
{
    struct stat st;

    return p->pid != 0 && fstat(p->output, &st) == 0 ? st.st_size : 0;
}

static ssize_t read_end(const struct process *p, off_t size, char text[OUTPUT_BYTES])
{
    return pread(p->output, text, OUTPUT_BYTES,
                 size > OUTPUT_BYTES ? size - OUTPUT_BYTES : 0);
}

/* The process appends, so it continues at the new end. What it writes during the cut may
 * be lost. A pipe would lose nothing, but would block the process while the drill waits. */
static void cut_output(struct process *p)
{
    off_t size = output_size(p);
    char text[OUTPUT_BYTES];
    ssize_t len = size > PROCESS_OUTPUT_MAX ? read_end(p, size, text) : 0;

    if (len > 0 && ftruncate(p->output, 0) == 0) {
        p->cut |= write(p->output, text, (size_t)len) > 0;
    }
}

bool process_runs(struct process *p)
{
    siginfo_t info = {0};

    if (p->pid != 0 && !p->ended &&
        waitid(P_PID, (id_t)p->pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
        info.si_pid != 0) {
        p->ended = true;
        p->code = info.si_code == CLD_EXITED ? info.si_status : 0;
        p->signal = info.si_code == CLD_EXITED ? 0 : info.si_status;
    }
    cut_output(p);
    return p->pid != 0 && !p->ended;
}

bool process_succeeded(struct process *p)
{
    return !process_runs(p) && p->ended && p->code == 0 && p->signal == 0;
}

const char *process_end_text(const struct process *p, char text[PROCESS_END_TEXT])
{
    const char *name = p->signal != 0 ? sigabbrev_np(p->signal) : NULL;

    if (p->signal != 0) {
        (void)snprintf(text, PROCESS_END_TEXT, "was ended by %s%s",
                       name != NULL ? "SIG" : "a signal", name != NULL ? name : "");
    } else {
        (void)snprintf(text, PROCESS_END_TEXT, "exited with %d", p->code);
    }
    return text;
}

void process_signal(const struct process *p, int number)
{
    if (p->pid != 0) {
        (void)kill(p->pid, number);
    }
}

void process_signal_group(const struct process *p, int number)
{
    if (p->pid != 0) {
        (void)kill(-p->pid, number);
    }
}

void process_print_output(const struct process *p, FILE *out, const char *name)
{
    off_t size = output_size(p);
    char text[OUTPUT_BYTES];
    ssize_t len = size > 0 ? read_end(p, size, text) : 0;

    if (len > 0) {
        fprintf(out, "        %s of %s:",
                p->cut || size > OUTPUT_BYTES ? "end of the output" : "output", name);
        format_error(out, hf_data(text, (size_t)len));
        (void)fflush(out);
    }
}

static void close_process(struct process *p, int wait_flags)
{
    if (p->pid != 0) {
        janitor_replace(p->janitor, p->pid, 0);
        while (waitpid(p->pid, NULL, wait_flags) < 0 && errno == EINTR) {
        }
        (void)close(p->output);
    }
    *p = (struct process){0};
}

void process_kill(struct process *p)
{
    process_signal_group(p, SIGKILL);
    process_signal(p, SIGKILL);
    close_process(p, 0);
}

void process_release(struct process *p)
{
    close_process(p, WNOHANG);
}
