/* appender.h: append to a log file and sync it, past the page cache where that is possible.
 *
 * The log is written once and hardly ever read. In the page cache it costs the allocation
 * and the write-back of pages, and pushes the state out. A direct write must consist of whole
 * blocks: it repeats the beginning of its first block, and ends with zeros. Where the file
 * system refuses direct writes, the same blocks go through the cache.
 *
 * Everything here waits for the disk. One thread at a time may use an appender. */
#ifndef HF_RAFTLOG_APPENDER_H
#define HF_RAFTLOG_APPENDER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The unit of direct writes. Disks accept smaller ones, but most then read and rewrite this much
 * internally. */
#define APPENDER_BLOCK_BYTES 4096u
/* A file is extended with zeros in steps of this size, because a sync that changes the file's
 * size must also write its inode. */
#define APPENDER_GROWTH_BYTES (64u << 10)
/* From this size on, a write extends the file only as far as it needs, because the zeros would
 * cost more than the inode. */
#define APPENDER_LARGE_BYTES (32u << 10)

struct appender {
    int fd;        /* -1 = closed */
    uint64_t end;  /* The offset at which the last write ended. */
    uint64_t size; /* The size of the file. */
    /* The write buffer. It begins with the partly filled block that contains `end`. */
    uint8_t *blocks;
    bool huge; /* a huge page was requested for `blocks` */
};

/* Takes fd, which is open for reading and writing. */
void appender_open(struct appender *a, int fd);
/* Close the file, if it is open, and free the buffer. Returns false with errno set. */
bool appender_close(struct appender *a);
/* Like appender_close and appender_open, but these keep the buffer for the next file. */
bool appender_close_file(struct appender *a);
void appender_reopen(struct appender *a, int fd);

/* Write and sync `data`, or zeros if it is NULL. Bytes before `offset` are kept, and the rest of
 * the last block becomes zeros. Returns false with errno set, after which the appender can only
 * be closed. */
bool appender_write(struct appender *a, const uint8_t *data, size_t len,
                    uint64_t offset);
/* The same without the sync. */
bool appender_put(struct appender *a, const uint8_t *data, size_t len, uint64_t offset);

#endif
