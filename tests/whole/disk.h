/* disk.h: the disks of simulated machines, under the name of disk_posix.h.
 *
 * disk.c takes the place of raftlog/log/disk_posix.c when the program is linked: the log,
 * the vote and the identity of each machine are on a disk of tests/lib/simdisk.h, which
 * loses what was not synced. The state, which is LMDB's, is in files. */
#ifndef HF_TESTS_WHOLE_DISK_H
#define HF_TESTS_WHOLE_DISK_H

#include "tests/lib/simdisk.h"

/* How quick the disks are. */
struct disk_weather {
    int64_t write_us; /* 0 to this - 1 */
    unsigned slow;    /* permille of writes that take up to 800 ms */
};

void disk_init(uint64_t seed);
void disk_weather(const struct disk_weather *w);
/* That of a machine (net.h). */
struct simdisk *disk_of_host(unsigned host);
/* The next write to its log fails. */
void disk_fail_next(unsigned host);
/* Its syncs and reads take at least this long, also those that are under way. */
void disk_delay(unsigned host, int64_t sync_ms, int64_t read_ms);
#define DISK_HANGS INT32_MAX
/* No more of that, and none dies (simdisk.die_in). */
void disk_heal(unsigned host);
/* A write to it failed, or it died in the middle of one: the node may stop now. */
bool disk_failed(unsigned host);
/* The process, or the power, is gone; and the disk is there for the next one. */
void disk_crash(unsigned host);

#endif
