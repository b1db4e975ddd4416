/* failing_store.c: goes into a holdfastd of its own (holdfastd_failing) whose calls of
 * LMDB can fail. The file HOLDFAST_FAIL names holds a number, in memory that the test
 * shares: 0 = no call fails; 1 = the event loop's next call fails. Other threads are left out,
 * because a preload may fail without harm. */
#include "tests/lib/lmdb_calls.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static volatile unsigned *left;

static int fail(enum lmdb_call call)
{
    if (*left == 0 || gettid() != getpid()) {
        return 0;
    }
    *left = 0;
    return lmdb_call_error(call, 0);
}

__attribute__((constructor)) static void begin(void)
{
    const char *path = getenv("HOLDFAST_FAIL");
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void *shared = MAP_FAILED;

    if (fd >= 0) {
        shared = mmap(NULL, sizeof *left, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        close(fd);
    }
    if (shared != MAP_FAILED) {
        left = shared;
        lmdb_calls_fail = fail;
    }
}
