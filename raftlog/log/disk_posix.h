/* disk_posix.h: the production disk: files in a directory, and threads that wait for
 * them.
 *
 *     dir/lock                    flock: one process per data directory
 *     dir/vote.0 vote.1 ...       slots, two copies each, overwritten in place
 *     dir/log/seg-0000000001 ...  log segments
 *     dir/log/spare-0 ...         files that new ones take over (spare.h)
 *     dir/log/filling             one that is being made
 *
 * The threads of writers.h write and sync. Another reads, removes and prepares: a slow read
 * never waits for a sync nor the other way round. Results come back to the loop through
 * one eventfd. No thread is of libuv's pool, whose four threads may all be busy
 * with checkpoints or names. */
#ifndef HF_RAFTLOG_DISK_POSIX_H
#define HF_RAFTLOG_DISK_POSIX_H

#include "raftlog/log/disk.h"

#include <uv.h>

struct disk_posix;

/* Create what is missing of the directory, lock it, start the threads.
 * HF_E_CONFLICT: another process has it open. HF_E_IO, HF_E_NO_SPACE,
 * HF_E_MEMORY_LOW. */
int disk_posix_open(uv_loop_t *loop, const char *dir, struct disk_posix **out,
                    char *why, size_t size);

/* Stop the threads and close. Requests that are not done by now never call back: wait
 * for the log to be idle first. `closed` runs on the loop after the last handle is
 * gone, then the object is freed. */
void disk_posix_close(struct disk_posix *d, void (*closed)(void *ctx), void *ctx);

/* The disk as the log sees it. Valid until disk_posix_close. */
struct disk disk_posix_disk(struct disk_posix *d);

/* True when neither log nor vote nor snapshot mark was ever written. HF_E_IO. */
int disk_posix_is_empty(struct disk_posix *d, bool *empty);
/* Remove log, vote and snapshot mark; the identity stays. Only before the log is
 * opened: no thread may be at work on its files. */
int disk_posix_clear(struct disk_posix *d);

uint64_t
disk_posix_syncs(const struct disk_posix *d); /* fdatasyncs of the log since the open */
uint64_t disk_posix_sync_us(const struct disk_posix *d); /* they and their writes took */
/* How long the last asynchronous write of any kind took on its thread. */
int64_t disk_posix_last_write_ms(const struct disk_posix *d);
/* Free bytes of the file system for this user. If they are few, files that were kept
 * for new segments are given back. */
int disk_posix_free_bytes(struct disk_posix *d, uint64_t *out);

#endif
