/* writeout.c: see writeout.h. */
#include "raftlog/store/writeout.h"

#include "proto/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PIECE_BYTES  (256ll << 10)
#define PAUSE_MAX_MS 50 /* a disk that hangs is not given even more time */

/* As long as the piece took: so long others had to wait. */
static void pause_ms(int64_t ms)
{
    const struct timespec pause = {
        .tv_nsec = (long)(ms < PAUSE_MAX_MS ? ms : PAUSE_MAX_MS) * 1000000};

    (void)nanosleep(&pause, NULL); /* a shorter one does no harm */
}

/* Not every file system can do it: EINVAL, ESPIPE, ENOSYS and what else it may say. */
static bool is_failure(int error)
{
    return error == EIO || error == ENOSPC || error == EDQUOT;
}

int writeout(const char *path, const atomic_bool *hurry)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    struct stat st;
    int error = 0;

    if (fd < 0) {
        return 0;
    }
    for (off_t at = 0; fstat(fd, &st) == 0 && at < st.st_size && !atomic_load(hurry);
         at += PIECE_BYTES) {
        int64_t began_ms = clock_mono_ms();

        if (sync_file_range(fd, at, PIECE_BYTES,
                            SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                                SYNC_FILE_RANGE_WAIT_AFTER) != 0) {
            error = is_failure(errno) ? errno : 0;
            break;
        }
        pause_ms(clock_mono_ms() - began_ms);
    }
    (void)close(fd); /* nothing was written through it */
    return error;
}
