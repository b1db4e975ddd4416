/* slow_sync.c: run a program whose syncs can be delayed while it runs.
 *
 *     SLOW_SYNC_PROGRAM=PATH SLOW_SYNC_DIR=DIR slow_sync ARGUMENT...
 *     SLOW_SYNC_PROGRAM=PATH SLOW_SYNC_MS=FIXED_DELAY slow_sync ARGUMENT...
 *
 * The program keeps this process id. Each fsync and fdatasync waits for as many milliseconds as the
 * file DIR/sync-delay.PID says, and a new value also applies to calls that are waiting. It uses
 * seccomp notifications, because a preloaded library reaches neither Go nor a sanitized program. */
#include "proto/check.h"
#include "proto/clock.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#define CALLS_MAX 256U
#define STEP_US   5000

static int intercept_syncs(void)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};

    CHECK(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                        SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
}

static int64_t delay_us(const char *path)
{
    const char *fixed = getenv("SLOW_SYNC_MS");
    FILE *file = fixed == NULL ? fopen(path, "r") : NULL;
    char text[32];
    int64_t ms = fixed != NULL ? strtoll(fixed, NULL, 10) : 0;

    if (file != NULL) {
        ms = fgets(text, sizeof text, file) != NULL ? strtoll(text, NULL, 10) : 0;
        (void)fclose(file);
    }
    return ms * 1000;
}

static _Noreturn void supervise(int listener, const char *path)
{
    static struct {
        uint64_t id;
        int64_t began_us;
    } calls[CALLS_MAX];
    int64_t wait_us = 0;

    /* Keep short delays exact, also on a busy machine, where that is permitted. */
    (void)sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1});
    for (unsigned first = 0, end = 0;;) {
        struct pollfd ready = {.fd = listener,
                               .events = end - first < CALLS_MAX ? POLLIN : 0};
        struct seccomp_notif call = {0};
        struct timespec wait = {.tv_nsec =
                                    (wait_us < STEP_US ? wait_us : STEP_US) * 1000};

        if (ppoll(&ready, 1, first != end ? &wait : NULL, NULL) > 0 &&
            ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0) {
            calls[end % CALLS_MAX].id = call.id;
            calls[end++ % CALLS_MAX].began_us = clock_mono_us();
        }
        while (first != end && (wait_us = calls[first % CALLS_MAX].began_us +
                                          delay_us(path) - clock_mono_us()) <= 0) {
            struct seccomp_notif_resp go = {.id = calls[first++ % CALLS_MAX].id,
                                            .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};

            (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND,
                        &go); /* A signal may have ended it. */
        }
    }
}

int main(int argc, char **argv)
{
    const char *dir = getenv("SLOW_SYNC_DIR");
    int listener = intercept_syncs();
    pid_t program = getpid();
    char path[4200];
    pid_t child;

    argv[0] = getenv("SLOW_SYNC_PROGRAM");
    CHECK(argc > 0 && argv[0] != NULL && listener >= 0);
    (void)snprintf(path, sizeof path, "%s/sync-delay.%d", dir != NULL ? dir : ".",
                   (int)program);
    child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == program) {
            supervise(listener, path);
        }
        return 1;
    }
    execvp(argv[0], argv);
    perror(argv[0]);
    return 127;
}
