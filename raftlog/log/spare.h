/* spare.h: files that new log segments take over.
 *
 * A sync of a file whose blocks were written before costs the disk one write. One that
 * allocates, or writes blocks for the first time, waits for the file system's journal,
 * too, and with it for whatever else is on its way to the disk: 0.6 ms instead of 0.2
 * on a quiet disk, 100 ms instead of 8 during a checkpoint. So segments are used again:
 * one that is dropped becomes a spare file, and when there is none, one is filled with
 * zeros ahead.
 *
 * What a segment of before held stands behind the end of the newest one. It is never
 * taken for records, whose checksums cover their segment's number; behind the end of
 * all others there are zeros, or the file ends (spare_end). Numbers begin anew only in a folder that was
 * cleared, of its spare files, too; and only segments that this process made are used
 * again, which hold nothing of a later number.
 *
 * Everything here waits for the disk. spare_take and spare_end belong to the thread
 * that writes the log, the rest to another one; so a file that is dropped while a write
 * to it is under way is not used again before that has ended. */
#ifndef HF_RAFTLOG_SPARE_H
#define HF_RAFTLOG_SPARE_H

#include "raftlog/log/appender.h"

#include <stdbool.h>
#include <stdint.h>

#define SPARE_FILES      40u /* what one cut of the log may drop under a load of large bodies */
#define SPARE_STEP_BYTES (256u << 10) /* of zeros: a sync of the log may wait behind them */
#define SPARE_ROOM_BYTES (1ull << 30) /* free; with less, room is scarce */
#define SPARE_UNLIMITED_BYTES (1ull << 50) /* free on a file system that reports no size */

struct spares {
    int log_fd; /* of the log's directory; borrowed */
    struct appender filling;
};

/* Free bytes of the file system of `fd`, for this user. Any thread. False: errno tells. */
bool spare_free_bytes(int fd, uint64_t *out);

void spare_init(struct spares *s, int log_fd);
/* Forget the file that is being filled. */
void spare_done(struct spares *s);
/* Remove all of them. False: errno tells. */
bool spare_clear(struct spares *s);

/* Have at least one: the next step towards its first `bytes`. False: these are there, or
 * none can be made; then the write that needs the room will say so. */
bool spare_fill(struct spares *s, uint64_t bytes);
/* Make a spare file of this one, unless there are enough or room is scarce. */
bool spare_keep(struct spares *s, const char *name);
/* Room is scarce: remove all but one. */
void spare_give_back(struct spares *s);
/* Give one of them this name. False: errno tells; ENOENT: there is none. */
bool spare_take(struct spares *s, const char *name);
/* This segment is followed by another one. False: errno tells. */
bool spare_end(struct appender *segment);

#endif
