/* shrink.c: see shrink.h. */
#include "tests/whole/shrink.h"

#include "proto/check.h"
#include "tests/attack/workload.h"

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#define CPU_S_MAX   120  /* a run that needs more hangs */
#define REAL_S_MAX  1500 /* or one that waits for something real */
#define TIME_MIN_MS 500

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    (void)number;
    interrupted = 1;
}

void trial_catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal};

    CHECK(sigaction(SIGINT, &action, NULL) == 0);
    CHECK(sigaction(SIGTERM, &action, NULL) == 0);
}

bool trial_interrupted(void)
{
    return interrupted != 0;
}

void trial_begin(struct trial *t, const struct run_options *o)
{
    const struct itimerval most = {.it_value = {.tv_sec = CPU_S_MAX}};

    t->options = *o;
    folder_make(t->dir);
    t->options.dir = t->dir;
    t->out = memfd_create("whole", MFD_CLOEXEC);
    t->figures = mmap(NULL, sizeof *t->figures, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(t->out >= 0);
    CHECK(t->figures != MAP_FAILED);
    fflush(NULL);
    t->pid = fork();
    CHECK(t->pid >= 0);
    if (t->pid > 0) {
        return;
    }
    CHECK(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    CHECK(signal(SIGINT, SIG_IGN) != SIG_ERR);
    if (!o->verbose) {
        CHECK(dup2(t->out, STDOUT_FILENO) >= 0);
        CHECK(dup2(t->out, STDERR_FILENO) >= 0);
    }
    t->options.out = stdout;
    CHECK(setitimer(ITIMER_PROF, &most, NULL) == 0);
    (void)alarm(REAL_S_MAX);
    o = &t->options;
    t->failed = run_seed(o, t->figures) > 0;
    fflush(NULL);
    _exit(t->failed);
}

void trial_end(struct trial *t, int status)
{
    t->failed = status != 0;
    t->pid = 0;
    folder_remove(t->dir);
    if (WIFSIGNALED(status)) {
        bool hangs = WTERMSIG(status) == SIGALRM || WTERMSIG(status) == SIGPROF;

        dprintf(t->out, "VIOLATION: the run ended with signal %d (%s)\n",
                WTERMSIG(status), hangs ? "it hangs" : strsignal(WTERMSIG(status)));
    }
}

void trial_wait(struct trial *t)
{
    int status;

    while (waitpid(t->pid, &status, 0) != t->pid) {
        CHECK(errno == EINTR);
        (void)kill(t->pid, SIGKILL);
    }
    trial_end(t, status);
}

void trial_done(struct trial *t)
{
    (void)close(t->out);
    (void)munmap(t->figures, sizeof *t->figures);
    *t = (struct trial){0};
}

static FILE *trial_text(const struct trial *t)
{
    FILE *f = fdopen(dup(t->out), "r");

    CHECK(f != NULL);
    rewind(f);
    return f;
}

/* What it said first of what is wrong, without its numbers. */
static void trial_reason(const struct trial *t, char *out, size_t size)
{
    static const char mark[] = "VIOLATION: ";
    char line[1024];
    size_t len = 0;
    FILE *f = trial_text(t);

    *out = '\0';
    while (len == 0 && fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, mark, strlen(mark)) != 0) {
            continue;
        }
        for (const char *p = line + strlen(mark); *p != '\0' && *p != '\n'; p++) {
            if (!isdigit((unsigned char)*p) && len + 1 < size) {
                out[len++] = *p;
            }
        }
        out[len] = '\0';
    }
    (void)fclose(f);
}

void trial_print(const struct trial *t, size_t lines_max)
{
    char line[1024];
    FILE *f = trial_text(t);

    while (lines_max > 0 && fgets(line, sizeof line, f) != NULL) {
        if (strstr(line, " info audit: ") == NULL) { /* they would crowd out the violations */
            fputs(line, stdout);
            lines_max--;
        }
    }
    (void)fclose(f);
}

/* ---- making it smaller ---- */

static bool still_fails(const struct run_options *o, const char *reason)
{
    struct trial t = {0};
    char now[512];

    if (trial_interrupted()) {
        return false;
    }
    trial_begin(&t, o);
    trial_wait(&t);
    trial_reason(&t, now, sizeof now);
    trial_done(&t);
    return strcmp(now, reason) == 0;
}

/* Keep what can be left out left out. */
static void leave_out(struct run_options *o, const char *reason)
{
    for (int i = 1; i < TROUBLES; i++) {
        struct run_options less = *o;

        less.without_faults |= 1u << i;
        if (less.without_faults != o->without_faults && still_fails(&less, reason)) {
            *o = less;
        }
    }
    for (int i = 0; i < WORKLOAD_ACTORS; i++) {
        struct run_options less = *o;

        less.without_clients |= 1ull << i;
        if (still_fails(&less, reason)) {
            *o = less;
        }
    }
}

static void fewer_faults(struct run_options *o, const char *reason, uint64_t begun)
{
    uint64_t low = 0;
    uint64_t high = begun < o->faults ? begun : o->faults;

    while (low < high) {
        struct run_options less = *o;

        less.faults = (low + high) / 2;
        if (still_fails(&less, reason)) {
            high = less.faults;
            *o = less;
        } else {
            low = less.faults + 1;
        }
    }
}

static void less_time(struct run_options *o, const char *reason)
{
    while (o->trouble_ms > TIME_MIN_MS) {
        struct run_options less = *o;

        less.trouble_ms = o->trouble_ms * 2 / 3;
        if (!still_fails(&less, reason)) {
            return;
        }
        *o = less;
    }
}

struct run_options shrink(const struct trial *failed)
{
    struct run_options o = failed->options;
    char reason[512];

    o.verbose = false;
    trial_reason(failed, reason, sizeof reason);
    less_time(&o, reason);
    fewer_faults(&o, reason, failed->figures->begun);
    leave_out(&o, reason);
    return o;
}
