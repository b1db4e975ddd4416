/* page_cache.h: keep a file that is written or read only once out of the page cache.
 *
 * Otherwise a backup or a received state would push out the pages that the node works with, and
 * its dirty pages would reach the disk in one burst, which syncs of the log must wait for. */
#ifndef HF_RAFTLOG_PAGE_CACHE_H
#define HF_RAFTLOG_PAGE_CACHE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PAGE_CACHE_STEP_BYTES (4u << 20)

/* Add `bytes` to the caller's counter. True once for each PAGE_CACHE_STEP_BYTES: time to drop. */
bool page_cache_is_due(uint64_t *counter, uint64_t bytes);

/* Wait for the writes that the previous call started, drop their pages, and start to write what
 * is dirty now. Makes nothing durable. Returns 0, or the errno of a write that failed. Does
 * nothing for a pipe. Not for the event loop. */
int page_cache_drop_written(int fd);
/* Write all of `data`, and call page_cache_drop_written after each small step, because a sync of
 * the log may have to wait for one step. `counter` starts at 0. Returns 0 or an errno. */
int page_cache_write(int fd, const uint8_t *data, size_t len, uint64_t *counter);
/* Drop the pages before `offset`. */
void page_cache_drop_read(int fd, uint64_t offset);

#endif
