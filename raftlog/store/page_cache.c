/* page_cache.c: see page_cache.h. */
#include "raftlog/store/page_cache.h"

#include "raftlog/store/writeout.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>

#define WRITE_STEP_BYTES (512U << 10)

bool page_cache_is_due(uint64_t *counter, uint64_t bytes)
{
    *counter += bytes;
    if (*counter < PAGE_CACHE_STEP_BYTES) {
        return false;
    }
    *counter = 0;
    return true;
}

int page_cache_drop_written(int fd)
{
    if (sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE) != 0 &&
        writeout_is_failure(errno)) {
        return errno;
    }
    /* This also starts the writeback of dirty pages, which it leaves in the cache. */
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return 0;
}

int page_cache_write(int fd, const uint8_t *data, size_t len, uint64_t *counter)
{
    int error = 0;

    for (size_t at = 0; at < len && error == 0;) {
        ssize_t n = write(fd, data + at, MIN(len - at, WRITE_STEP_BYTES - *counter));

        if (n > 0) {
            at += (size_t)n;
            *counter = (*counter + (size_t)n) % WRITE_STEP_BYTES;
            error = *counter == 0 ? page_cache_drop_written(fd) : 0;
        } else if (n == 0 || errno != EINTR) {
            error = n == 0 ? EIO : errno;
        }
    }
    return error;
}

void page_cache_drop_read(int fd, uint64_t offset)
{
    if (offset > 0) { /* A length of 0 would mean the whole file. */
        (void)posix_fadvise(fd, 0, (off_t)offset, POSIX_FADV_DONTNEED);
    }
}
