/* appender.h: append to a log file and sync it, past the page cache where that is possible.
 *
 * The log is written once and hardly ever read. In the page cache it costs the allocation
 * and the write-back of pages, and pushes the state out. A direct write must consist of whole
 * blocks: it repeats the beginning of its first block, and ends with zeros. Where the file
 * system refuses direct writes, the same blocks go through the cache.
 *
 * Everything here waits for the disk. An appender belongs to one thread. */
#ifndef HF_RAFTLOG_APPENDER_H
#define HF_RAFTLOG_APPENDER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Disks take smaller writes too, but most then read and write this much themselves. */
#define APPENDER_BLOCK_BYTES 4096u
/* A file grows by zeros in such steps: a sync that changes its size writes its inode too. */
#define APPENDER_GROWTH_BYTES (64u << 10)
/* For a write of this size, zeros ahead cost more than the inode. */
#define APPENDER_LARGE_BYTES (32u << 10)

struct appender {
    int fd;          /* -1 = closed */
    uint64_t end;    /* behind the last write */
    uint64_t size;   /* of the file */
    uint8_t *blocks; /* begins with the bytes of the block in which `end` lies */
    bool huge;       /* a huge page was requested for `blocks` */
};

/* Takes fd, which is open for reading and writing. */
void appender_open(struct appender *a, int fd);
/* Accepts a closed one. False: errno tells. */
bool appender_close(struct appender *a);
/* The same two, but the buffer stays for the next file. */
bool appender_close_file(struct appender *a);
void appender_reopen(struct appender *a, int fd);

/* Write and sync; data NULL writes zeros. Bytes before `offset` stay; the rest of the last
 * block becomes zeros. False: errno tells, and the appender can only be closed. */
bool appender_write(struct appender *a, const uint8_t *data, size_t len,
                    uint64_t offset);

#endif
