/* crash.c: see crash.h. */
#include "broker/daemon/crash.h"

#include "broker/daemon/crash_site.h"
#include "proto/check.h"
#include "raftlog/raftlog.h"
#include "proto/last_copy.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The handler has a stack of its own, because the crash may be an overflow of the usual one. */
#define HANDLER_STACK_BYTES (256u << 10)
/* If looking for the source line hangs, SIGALRM ends the process after this time. The message is
 * then lost, and reading the debug information of the C library can take seconds on a busy machine. */
#define HANDLER_SECONDS 20u

static const char *remedy_in_command;
static _Thread_local const char *check_file;
static _Thread_local int check_line;

static void say(const char *text)
{
    ssize_t ignored =
        write(STDERR_FILENO, text, strlen(text)); /* nothing can be done */

    (void)ignored;
}

static void on_check_failed(const char *file, int line)
{
    check_file = file;
    check_line = line;
}

static struct failure failure_of_signal(int number, const siginfo_t *info)
{
    const bool is_foreign = info->si_code <= 0 && info->si_pid != getpid();
    struct failure f = {.kind = is_foreign ? FAILURE_DOUBTFUL : FAILURE_DEFECT};

    if (number == SIGBUS) {
        f.kind = FAILURE_LOCAL;
    }
    if (check_file != NULL) {
        (void)snprintf(f.cause, sizeof f.cause, "an assertion does not hold");
    } else {
        (void)snprintf(f.cause, sizeof f.cause, "the process %s SIG%s",
                       is_foreign ? "was sent" : "crashed with", sigabbrev_np(number));
    }
    return f;
}

/* The failure is recorded before each step of the search, which can crash again on a damaged stack.
 * Returns whether the state machine was running. */
static bool locate(struct failure *f)
{
    bool in_machine;

    if (check_file != NULL && failure_set_source(f, check_file, check_line)) {
        return machine_crashed(f);
    }
    (void)snprintf(f->source, sizeof f->source, "an unknown address");
    in_machine = machine_crashed(f);
    (void)alarm(HANDLER_SECONDS);
    crash_site_find_address(f);
    (void)machine_crashed(f);
    if (crash_site_find_line(f)) {
        (void)machine_crashed(f);
    }
    return in_machine;
}

static const char *remedy_for(int number, const struct failure *f)
{
    if (number == SIGBUS) {
        return "its file is truncated, or the disk is failing: check the disk, then remove the "
               "data directory; the node will resync from the others" LAST_COPY_WARNING;
    }
    if (f->in_command || failure_is_avoidable(f)) {
        return remedy_in_command;
    }
    return "restart the node; if other nodes crash at the same line, it is a bug in Holdfast: "
           "report it, and wipe no node; if only this node "
           "crashes again, remove the data directory; the node will resync from the "
           "others" LAST_COPY_WARNING;
}

static void report(int number, struct failure f)
{
    static atomic_int reporter;
    char text[FAILURE_TEXT_BYTES];
    int first = 0;

    /* Several workers may meet the same bug. The first one ends the process. */
    if (!atomic_compare_exchange_strong(&reporter, &first, gettid()) && first != gettid()) {
        (void)sleep(HANDLER_SECONDS);
    }
    if (locate(&f)) {
        failure_describe(&f, text);
    } else {
        (void)snprintf(text, sizeof text, "at %s, %s", f.source, f.cause);
    }
    if (number == SIGBUS) {
        say("holdfast: the state cannot be read: ");
    } else {
        say(f.in_command ? "holdfast: the state machine has failed: "
                         : "holdfast: the process has crashed: ");
    }
    say(text);
    say(": ");
    say(remedy_for(number, &f));
    say("\n");
}

void crash_end_loop(void)
{
    report(SIGABRT, (struct failure){.kind = FAILURE_DEFECT,
                                     .cause = "the process was in an endless loop"});
    (void)signal(SIGABRT, SIG_DFL);
    abort();
}

static void on_fault(int number, siginfo_t *info, void *context)
{
    (void)context;
    report(number, failure_of_signal(number, info));
    if (number == SIGBUS) {
        _exit(1);
    }
    /* The signal is blocked until this returns, and then it has its usual effect. */
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

/* Unless somebody else, a sanitizer for one, takes care of it. */
static void handle(int number)
{
    struct sigaction old;
    struct sigaction action = {.sa_sigaction = on_fault,
                               .sa_flags = SA_SIGINFO | SA_ONSTACK};

    /* The watchdog must not take the search for the source line for a loop. */
    (void)sigaddset(&action.sa_mask, SIGVTALRM);
    if (sigaction(number, NULL, &old) == 0 && old.sa_handler == SIG_DFL) {
        (void)sigaction(number, &action, NULL);
    }
}

void crash_install(const char *remedy)
{
    static const int signals[] = {SIGBUS, SIGSEGV, SIGABRT, SIGFPE, SIGILL, SIGTRAP};
    static char stack[HANDLER_STACK_BYTES];
    stack_t old;

    remedy_in_command = remedy;
    check_observer = on_check_failed;
    crash_site_prepare();
    if (sigaltstack(NULL, &old) == 0 && (old.ss_flags & SS_DISABLE) != 0) {
        (void)sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    }
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        handle(signals[i]);
    }
}
