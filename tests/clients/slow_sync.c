/* slow_sync.c: for LD_PRELOAD. Each sync takes 500 ms while the file HOLDFAST_SLOW_SYNC exists. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_slowly(long call, int fd)
{
    const char *path = getenv("HOLDFAST_SLOW_SYNC");

    if (path != NULL && access(path, F_OK) == 0) {
        (void)usleep(500000);
    }
    return (int)syscall(call, fd);
}

int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    return sync_slowly(SYS_fdatasync, fildes);
}
