/* janitor.c: see janitor.h. */
#include "broker/tool/drill/janitor.h"

#include "broker/base/directory.h"
#include "proto/check.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define GROUPS       16u
#define GROUPS_BYTES (GROUPS * sizeof(pid_t))
#define TRIES        50
#define RETRY_MS     100

void janitor_temporary_name(char path[PATH_MAX])
{
    const char *parent = getenv("TMPDIR");

    (void)snprintf(path, PATH_MAX, "%s/holdfast-drill-XXXXXX",
                   parent != NULL && parent[0] != '\0' ? parent : "/tmp");
}

static _Noreturn void run(const struct janitor *j, int fd)
{
    char byte;

    /* It inherits the drill's handlers, so SIGTERM and SIGINT do not end it. */
    (void)setsid();
    (void)dup2(fd, STDIN_FILENO);
    closefrom(STDOUT_FILENO);
    while (read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR) {
    }
    for (unsigned i = 0; i < GROUPS; i++) {
        if (j->groups[i] != 0) {
            (void)kill(-j->groups[i], SIGKILL);
        }
    }
    /* A node that is still dying may create another file. */
    for (int i = 0; i < TRIES && !directory_remove(j->directory); i++) {
        (void)poll(NULL, 0, RETRY_MS);
    }
    _exit(0);
}

int janitor_start(struct janitor *j)
{
    void *shared;
    int ends[2];
    int error;

    janitor_temporary_name(j->directory);
    if (mkdtemp(j->directory) == NULL) {
        return errno;
    }
    shared = mmap(NULL, GROUPS_BYTES, PROT_READ | PROT_WRITE,
                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared != MAP_FAILED && pipe2(ends, O_CLOEXEC) == 0) {
        j->groups = shared;
        j->pid = fork();
        if (j->pid == 0) {
            run(j, ends[0]);
        }
        if (j->pid > 0) {
            (void)close(ends[0]);
            j->pipe = ends[1];
            return 0;
        }
    }
    error = errno; /* The drill ends, which frees the rest. */
    j->pid = 0;
    (void)rmdir(j->directory);
    return error;
}

void janitor_replace(struct janitor *j, pid_t old, pid_t group)
{
    unsigned i = 0;

    if (j == NULL) {
        return;
    }
    /* A new group is added twice: by the child, and then by the drill. */
    while (j->groups[i] != old && (group == 0 || j->groups[i] != group)) {
        i++;
        CHECK(i < GROUPS);
    }
    j->groups[i] = group;
}

void janitor_finish(struct janitor *j)
{
    if (j->pid == 0) {
        return;
    }
    (void)close(j->pipe);
    while (waitpid(j->pid, NULL, 0) < 0 && errno == EINTR) {
    }
    (void)munmap((void *)j->groups, GROUPS_BYTES);
    j->pid = 0;
}
