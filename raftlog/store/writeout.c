/* writeout.c: see writeout.h. */
#include "raftlog/store/writeout.h"

#include "proto/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define GENTLE_MS    750 /* then no more pauses, or it might never catch up with the loop */
#define GENTLE_BYTES (64ll << 10) /* of a piece, until then */
#define PIECE_BYTES  (256ll << 10)
#define PAUSE_MAX_MS 50 /* a disk that hangs is not given even more time */

/* The pieces take at least this share of the bytes that the log takes meanwhile. It exceeds what
 * a backlog adds to the file, so the writeout reaches the end of the file. */
#define LOG_PERCENT 150
/* The pieces stay small until they are this far behind, so that a burst does not enlarge them. */
#define SLACK_BYTES     (2LL << 20)
#define PIECE_MAX_BYTES (16LL << 20)
/* The pieces wait for the log only during this much time and log, because the load may change. */
#define FOLLOW_MS        3000
#define FOLLOW_LOG_BYTES (64ULL << 20)
#define FOLLOW_PAUSE_MS  2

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

/* How often this thread has blocked. Unlike a duration, this does not grow on a busy processor. */
static long thread_waits(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_nvcsw : 0;
}

/* How far the pieces are behind the log. The bytes are negative if they are ahead. */
struct arrears {
    uint64_t log_bytes; /* The log is counted up to here. */
    off_t bytes;
    uint64_t follow_until_bytes;
    int64_t follow_until_ms;
};

static off_t next_piece_bytes(struct arrears *a, uint64_t log_bytes, off_t least_bytes)
{
    off_t due_bytes;

    a->bytes += (off_t)((log_bytes - a->log_bytes) * LOG_PERCENT / 100);
    a->bytes = MIN(a->bytes, SLACK_BYTES + PIECE_MAX_BYTES);
    a->log_bytes = log_bytes;
    due_bytes = (a->bytes - SLACK_BYTES) / least_bytes * least_bytes;
    return MAX(due_bytes, least_bytes);
}

static bool awaits_log(const struct arrears *a, const struct writeout_pace *pace)
{
    return pace->follows_log && a->bytes < 0 && a->log_bytes < a->follow_until_bytes &&
           clock_mono_ms() < a->follow_until_ms;
}

int writeout(const char *path, const struct writeout_pace *pace)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    int64_t gentle_until_ms = clock_mono_ms() + (pace->follows_log ? 0 : GENTLE_MS);
    struct arrears arrears = {.log_bytes = pace->log_bytes,
                              .follow_until_bytes = pace->log_bytes + FOLLOW_LOG_BYTES,
                              .follow_until_ms = clock_mono_ms() + FOLLOW_MS};
    struct stat st = {0};
    off_t at = 0;
    int error = 0;

    if (fd < 0) {
        return 0;
    }
    while ((at < st.st_size || (fstat(fd, &st) == 0 && at < st.st_size)) && !pace->hurry) {
        const long waits = thread_waits();
        const int64_t began_ms = clock_mono_ms();
        const off_t least_bytes = began_ms < gentle_until_ms ? GENTLE_BYTES : PIECE_BYTES;
        const off_t bytes = next_piece_bytes(&arrears, pace->log_bytes, least_bytes);

        if ((uint64_t)at >= pace->former_file_bytes && awaits_log(&arrears, pace)) {
            pause_ms(FOLLOW_PAUSE_MS);
            continue;
        }
        if (sync_file_range(fd, at, bytes,
                            SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                                SYNC_FILE_RANGE_WAIT_AFTER) != 0) {
            error = writeout_is_failure(errno) ? errno : 0;
            break;
        }
        at += bytes;
        /* A piece without changes does not wait for the disk, and does not count. */
        if (thread_waits() != waits) {
            arrears.bytes = MAX(arrears.bytes - bytes, -PIECE_BYTES);
        }
        if (bytes == GENTLE_BYTES && clock_mono_ms() > began_ms) {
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
