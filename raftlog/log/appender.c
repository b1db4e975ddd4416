/* appender.c: see appender.h. */
#include "raftlog/log/appender.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define BLOCK        APPENDER_BLOCK_BYTES
#define GROWTH       APPENDER_GROWTH_BYTES
#define HUGE_BYTES   (2u << 20) /* The buffer is one huge page. */
#define BUFFER_BYTES (HUGE_BYTES - GROWTH)

void appender_open(struct appender *a, int fd)
{
    *a = (struct appender){.fd = -1};
    appender_reopen(a, fd);
}

void appender_reopen(struct appender *a, int fd)
{
    a->fd = fd;
    a->end = 0;
    /* If lseek fails, the size becomes the largest number, so no zeros are written ahead and the
     * file grows block by block. */
    a->size = (uint64_t)lseek(fd, 0, SEEK_END);
    /* If the file system rejects O_DIRECT, writes go through the page cache. */
    (void)fcntl(fd, F_SETFL, O_DIRECT);
}

bool appender_close_file(struct appender *a)
{
    int fd = a->fd;

    a->fd = -1;
    return fd < 0 || close(fd) == 0;
}

static void unmap(uint8_t *at, size_t len)
{
    if (at != NULL && len > 0) {
        (void)munmap(at, len); /* A failure only wastes address space. */
    }
}

bool appender_close(struct appender *a)
{
    unmap(a->blocks, HUGE_BYTES);
    *a = (struct appender){.fd = a->fd};
    return appender_close_file(a);
}

/* A disk takes a direct write as a list of the pieces that are contiguous in physical memory.
 * From one huge page, a virtual disk writes up to twice as fast as from 512 small ones. The
 * first large write asks for that page, so that a node with little load does not pay for it. */
static bool have_buffer(struct appender *a, bool large)
{
    uint8_t *area;
    uint8_t *blocks;
    size_t before;

    if (a->blocks != NULL && (a->huge || !large)) {
        return true;
    }
    area = mmap(NULL, 2 * HUGE_BYTES, PROT_READ | PROT_WRITE,
                MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (area == MAP_FAILED) {
        return a->blocks != NULL;
    }
    before = -(uintptr_t)area % HUGE_BYTES;
    blocks = area + before;
    unmap(area, before);
    unmap(blocks + HUGE_BYTES, HUGE_BYTES - before);
    if (large) {
        (void)madvise(blocks, HUGE_BYTES, MADV_HUGEPAGE); /* small pages work too */
    }
    if (a->blocks != NULL) {
        memcpy(blocks, a->blocks, BLOCK);
        unmap(a->blocks, HUGE_BYTES);
    }
    a->blocks = blocks;
    a->huge = large;
    return true;
}

/* Whether to repeat a failed read or write. EINVAL in direct mode means that nothing was done,
 * because the disk has larger blocks or a short write left part of a block. The call is then
 * repeated through the page cache, which accepts both. */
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

bool appender_put(struct appender *a, const uint8_t *data, size_t len, uint64_t offset)
{
    if (!have_buffer(a, data != NULL && len >= APPENDER_LARGE_BYTES) ||
        (offset != a->end && !move_to(a, offset))) {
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
    return true;
}

bool appender_write(struct appender *a, const uint8_t *data, size_t len,
                    uint64_t offset)
{
    return appender_put(a, data, len, offset) && fdatasync(a->fd) == 0;
}
