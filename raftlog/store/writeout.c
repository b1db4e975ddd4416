/* writeout.c: see writeout.h. */
#include "raftlog/store/writeout.h"

#include "proto/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define GENTLE_MS    750 /* then no more pauses, or it might never catch up with the loop */
#define GENTLE_BYTES (64ll << 10) /* of a piece, until then */
#define PIECE_BYTES  (256ll << 10)
#define PAUSE_MAX_MS 50 /* a disk that hangs is not given even more time */

#define FREE_BYTES (2LL << 20)
#define FREE_STEPS 1024 /* a larger file takes larger steps */
#define FREE_MS    5000 /* a stop, a refill or sends may be waiting */

/* As long as the piece took: so long others had to wait. */
static void pause_ms(int64_t ms)
{
    const struct timespec pause = {
        .tv_nsec = (long)(ms < PAUSE_MAX_MS ? ms : PAUSE_MAX_MS) * 1000000};

    (void)nanosleep(&pause, NULL); /* a shorter one does no harm */
}

bool writeout_is_failure(int error)
{
    return error != EINVAL && error != ESPIPE && error != ENOSYS &&
           error != EOPNOTSUPP && error != EPERM;
}

int writeout(const char *path, const atomic_bool *hurry)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    int64_t gentle_until_ms = clock_mono_ms() + GENTLE_MS;
    struct stat st = {0};
    off_t at = 0;
    int error = 0;

    if (fd < 0) {
        return 0;
    }
    while ((at < st.st_size || (fstat(fd, &st) == 0 && at < st.st_size)) &&
           !atomic_load(hurry)) {
        int64_t began_ms = clock_mono_ms();
        bool gentle = began_ms < gentle_until_ms;
        off_t bytes = gentle ? GENTLE_BYTES : PIECE_BYTES;

        if (sync_file_range(fd, at, bytes,
                            SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                                SYNC_FILE_RANGE_WAIT_AFTER) != 0) {
            error = writeout_is_failure(errno) ? errno : 0;
            break;
        }
        at += bytes;
        if (gentle && clock_mono_ms() > began_ms) {
            pause_ms(clock_mono_ms() - began_ms);
        }
    }
    (void)close(fd); /* nothing was written through it */
    return error;
}

void writeout_close_deleted(int fd)
{
    const int64_t until_ms = clock_mono_ms() + FREE_MS;
    struct stat st;
    off_t size = fstat(fd, &st) == 0 && st.st_nlink == 0 ? st.st_size : 0;
    const off_t step = MAX(FREE_BYTES, size / FREE_STEPS);

    for (size -= step; size > 0; size -= step) {
        const int64_t began_ms = clock_mono_ms();

        if (began_ms >= until_ms || ftruncate(fd, size) != 0) {
            break;
        }
        pause_ms(clock_mono_ms() - began_ms);
    }
    (void)close(fd); /* nobody needs its contents */
}
