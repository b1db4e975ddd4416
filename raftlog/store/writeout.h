/* writeout.h: what changed in a large file goes to the disk, or is freed, in small steps.
 *
 * A sync hands everything that changed since the last one to the disk at once, and
 * every other sync, those of the log above all, waits behind it: 100 ms where 0.3 are
 * usual. Written out before, piece by piece, the changes leave it little to do. */
#ifndef HF_RAFTLOG_WRITEOUT_H
#define HF_RAFTLOG_WRITEOUT_H

#include <stdatomic.h>
#include <stdbool.h>

/* At first it takes half of the disk's time. Makes nothing durable: the sync that must follow
 * does that, and what is left when `hurry` ends this early. Any thread.
 *
 * Returns 0, or the errno of a write that failed: Linux before 4.13 tells of it once,
 * and the sync would know nothing of it. That it cannot be done here is no failure. */
int writeout(const char *path, const atomic_bool *hurry);
/* Does this errno of sync_file_range report a failed write? Not every file system or sandbox has
 * the call. */
bool writeout_is_failure(int error);

/* Close a file that is open for writing. If it has no name left, first free its blocks in small
 * steps, for a few seconds at most: freeing 200 MiB at once can hold up every sync for 100 ms.
 * Nobody may have it mapped. Not for the event loop. */
void writeout_close_deleted(int fd);

#endif
