/* writers.h: the threads that write and sync the log.
 *
 * With one write at a time, an entry that arrives just after a sync has begun waits for two syncs.
 * So an append may begin while earlier ones are still syncing. Each write has its own thread, which
 * first writes and then syncs. Only the syncs overlap: an append repeats the last block of the
 * previous one, so it cannot begin until that one has been written.
 *
 * A cloud disk limits its operations per second, so overlapping writes keep a minimum distance. They
 * are also spread over the duration of a sync, because a burst would occupy all threads, and the next
 * entry would wait for a whole sync again. A disk whose syncs are shorter than the minimum distance
 * gets one write at a time, and needs only one thread.
 *
 * Writes are reported in the order of their submission. If one fails, all that have not been
 * reported fail with it, because a disk that fails one sync may have dropped their data too. */
#ifndef HF_RAFTLOG_WRITERS_H
#define HF_RAFTLOG_WRITERS_H

#include "raftlog/log/disk.h"

#include <uv.h>

/* A write and its sync are two operations, so overlapping causes at most 2,500 in a second. */
#define WRITERS_DISTANCE_MIN_NS 800000U

struct writers;

/* All three are called on a writing thread. `thread` is its number, below DISK_WRITES_MAX. */
struct writers_callbacks {
    /* Do the write; never runs twice at a time. If it sets `*needs_sync`, `sync` follows. */
    int (*write)(void *ctx, unsigned thread, const struct disk_write *w,
                 bool *needs_sync);
    /* Sync the current segment. Later appends to it may run meanwhile. */
    int (*sync)(void *ctx, unsigned thread);
    /* A write has ended after this long. The loop must now call writers_report. */
    void (*ended)(void *ctx, const struct disk_write *w, uint64_t took_ns);
};

/* Returns NULL if memory or file descriptors are short. `callbacks` is borrowed. */
struct writers *writers_open(uv_loop_t *loop, const struct writers_callbacks *callbacks,
                             void *ctx);
/* Waits for the threads. Writes that have not been reported never call back. The memory is freed
 * when the loop has turned. */
void writers_close(struct writers *ws);

/* These two implement `write` and `may_overlap` of disk.h. */
void writers_submit(struct writers *ws, struct disk_write *w);
bool writers_may_overlap(struct writers *ws);

/* Call `done` of the writes that have ended, up to the first that has not. */
void writers_report(struct writers *ws);

#endif
