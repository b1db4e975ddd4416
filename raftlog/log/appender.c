/* appender.c: see appender.h. */
#include "raftlog/log/appender.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BLOCK        APPENDER_BLOCK_BYTES
#define GROWTH       APPENDER_GROWTH_BYTES
#define BUFFER_BYTES (1u << 20)

void appender_open(struct appender *a, int fd)
{
    /* Without a size (-1) the file grows block by block. */
    *a = (struct appender){.fd = fd, .size = (uint64_t)lseek(fd, 0, SEEK_END)};
    (void)fcntl(fd, F_SETFL, O_DIRECT); /* refused: writes go through the cache */
}

bool appender_close(struct appender *a)
{
    int fd = a->fd;

    free(a->blocks);
    *a = (struct appender){.fd = -1};
    return fd < 0 || close(fd) == 0;
}

/* After a failed call. EINVAL of a direct call says that nothing was done: the disk has larger
 * blocks, or a short write left a part of a block. The cache takes both. */
static bool may_repeat(int fd)
{
    return errno == EINTR || (errno == EINVAL && (fcntl(fd, F_GETFL) & O_DIRECT) != 0 &&
                              fcntl(fd, F_SETFL, 0) == 0);
}

/* Read the beginning of the block in which `offset` lies. */
static bool move_to(struct appender *a, uint64_t offset)
{
    size_t head = offset % BLOCK;
    ssize_t n;

    a->end = offset;
    if (head == 0) {
        return true;
    }
    do {
        n = pread(a->fd, a->blocks, BLOCK, (off_t)(offset - head));
    } while (n < 0 && may_repeat(a->fd));
    if (n >= 0 && (size_t)n < head) {
        errno = EIO; /* the file ends before the place where the log goes on */
    }
    return n >= (ssize_t)head;
}

static bool write_blocks(const struct appender *a, size_t len, uint64_t offset)
{
    size_t at = 0;

    while (at < len) {
        ssize_t n = pwrite(a->fd, a->blocks + at, len - at, (off_t)(offset + at));

        if (n > 0) {
            at += (size_t)n;
        } else if (n == 0) {
            errno = EIO;
            return false;
        } else if (!may_repeat(a->fd)) {
            return false;
        }
    }
    return true;
}

/* Append bytes that fit into the buffer. */
static bool write_piece(struct appender *a, const uint8_t *data, size_t len)
{
    size_t head = a->end % BLOCK;
    size_t used = head + len;
    size_t whole = (used + BLOCK - 1) / BLOCK * BLOCK;
    size_t zeros_from = data != NULL ? used : head;

    if (a->end + len > a->size) {
        uint64_t step = len < APPENDER_LARGE_BYTES ? GROWTH : BLOCK;

        a->size = (a->end + len + step - 1) / step * step;
        whole = a->size - (a->end - head);
    }
    if (data != NULL) {
        memcpy(a->blocks + head, data, len);
    }
    memset(a->blocks + zeros_from, 0, whole - zeros_from);
    if (!write_blocks(a, whole, a->end - head)) {
        return false;
    }
    memmove(a->blocks, a->blocks + used - used % BLOCK, used % BLOCK);
    a->end += len;
    return true;
}

bool appender_write(struct appender *a, const uint8_t *data, size_t len,
                    uint64_t offset)
{
    if (a->blocks == NULL) {
        a->blocks = aligned_alloc(BLOCK, BUFFER_BYTES + GROWTH);
    }
    if (a->blocks == NULL || (offset != a->end && !move_to(a, offset))) {
        return false;
    }
    for (size_t at = 0; at < len;) {
        size_t room = BUFFER_BYTES - a->end % BLOCK;
        size_t piece = len - at < room ? len - at : room;

        if (!write_piece(a, data != NULL ? data + at : NULL, piece)) {
            return false;
        }
        at += piece;
    }
    return fdatasync(a->fd) == 0;
}
