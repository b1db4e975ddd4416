/* writeout.h: what changed in a large file goes to the disk, or is freed, in small steps.
 *
 * A sync hands everything that changed since the last one to the disk at once, and
 * every other sync, those of the log above all, waits behind it: 100 ms where 0.3 are
 * usual. Written out before, piece by piece, the changes leave it little to do.
 *
 * A disk at its limit serves the log and the pieces in turn. The log then writes megabytes in its
 * turn, so small pieces would fall ever further behind a growing backlog, until one large sync had to
 * stop all senders. So the pieces grow until they outpace the log. Each write of the log then waits
 * for one piece of about its own size. If instead the log's writes are small, the pieces could take
 * nearly the whole disk until they are done. So in a backlog they also wait for the log. Both rules
 * together give the log a steady share of the disk, which slows all senders evenly. */
#ifndef HF_RAFTLOG_WRITEOUT_H
#define HF_RAFTLOG_WRITEOUT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* What the event loop tells a writeout while it runs. */
struct writeout_pace {
    atomic_bool hurry;          /* Somebody waits for the sync that follows. */
    _Atomic uint64_t log_bytes; /* The sum of all log entries that were applied. */
    /* The file grows about as fast as the log, so the pieces may wait for it. Set before the start. */
    bool follows_log;
    /* The length of the file at the last checkpoint. No piece before it waits for the log, because
     * such a piece may hold only a single page that was reused. */
    uint64_t former_file_bytes;
};

/* At first it takes half of the disk's time. Makes nothing durable: the sync that must follow
 * does that, and what is left when `hurry` ends this early. Any thread.
 *
 * Returns 0, or the errno of a write that failed: Linux before 4.13 tells of it once,
 * and the sync would know nothing of it. That it cannot be done here is no failure. */
int writeout(const char *path, const struct writeout_pace *pace);
/* Does this errno of sync_file_range report a failed write? Not every file system or sandbox has
 * the call. */
bool writeout_is_failure(int error);

/* Close a file that is open for writing. If it has no name left, first free its blocks in small
 * steps, for a few seconds at most: freeing 200 MiB at once can hold up every sync for 100 ms.
 * Nobody may have it mapped. Not for the event loop. */
void writeout_close_deleted(int fd);

#endif
