/* crash.c: see crash.h. */
#include "broker/daemon/crash.h"

#include "raftlog/raftlog.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

static void say(const char *text)
{
    ssize_t ignored =
        write(STDERR_FILENO, text, strlen(text)); /* nothing can be done */

    (void)ignored;
}

static void on_missing_page(int number)
{
    (void)number;
    say("holdfast: the state cannot be read: its file is truncated, or the disk is "
        "failing: check the disk, then remove the data directory; the node will "
        "resync from the others" RAFTLOG_LAST_COPY "\n");
    _exit(1);
}

/* The signal comes again when this returns, and then it has its usual effect. */
static void on_fault(int number)
{
    (void)number;
    say("holdfast: the process has crashed: the cause is a bug or a damaged state: "
        "restart the node; if it crashes again, remove the data directory; the node "
        "will resync from the others" RAFTLOG_LAST_COPY "\n");
}

/* Unless somebody else, a sanitizer for one, takes care of it. */
static void handle(int number, void (*handler)(int))
{
    struct sigaction old;
    struct sigaction action = {.sa_handler = handler, .sa_flags = (int)SA_RESETHAND};

    if (sigaction(number, NULL, &old) == 0 && old.sa_handler == SIG_DFL) {
        (void)sigaction(number, &action, NULL);
    }
}

void crash_install(void)
{
    handle(SIGBUS, on_missing_page);
    handle(SIGSEGV, on_fault);
    handle(SIGABRT, on_fault);
}
