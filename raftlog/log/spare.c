/* spare.c: see spare.h. */
#include "raftlog/log/spare.h"

#include "raftlog/log/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define FILLING    "filling"
#define NAME_BYTES 16u
#define KEEP_BYTES (DISK_SEGMENT_BYTES / 8 * 7) /* a shorter file is not used again */
#define ZERO_BYTES (DISK_SEGMENT_BYTES / 64)    /* a longer rest of a segment is cut off */

void spare_init(struct spares *s, int log_fd)
{
    s->log_fd = log_fd;
    s->filling = (struct appender){.fd = -1};
}

void spare_done(struct spares *s)
{
    (void)appender_close(&s->filling); /* nobody needs what is in it */
}

static void spare_name(unsigned i, char out[NAME_BYTES])
{
    (void)snprintf(out, NAME_BYTES, "spare-%u", i);
}

bool spare_clear(struct spares *s)
{
    char name[NAME_BYTES];

    spare_done(s);
    for (unsigned i = 0; i < SPARE_FILES; i++) {
        spare_name(i, name);
        if (unlinkat(s->log_fd, name, 0) != 0 && errno != ENOENT) {
            return false;
        }
    }
    return unlinkat(s->log_fd, FILLING, 0) == 0 || errno == ENOENT;
}

/* The first name that is in use, or that is not. */
static bool find_name(const struct spares *s, bool in_use, char name[NAME_BYTES])
{
    for (unsigned i = 0; i < SPARE_FILES; i++) {
        spare_name(i, name);
        if ((faccessat(s->log_fd, name, F_OK, 0) == 0) == in_use) {
            return true;
        }
    }
    return false;
}

static bool begin_filling(struct spares *s)
{
    int fd = openat(s->log_fd, FILLING, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    if (fd < 0) {
        return false;
    }
    appender_open(&s->filling, fd);
    return fallocate(fd, 0, 0, DISK_SEGMENT_BYTES) == 0;
}

_Static_assert(DISK_SEGMENT_BYTES % SPARE_STEP_BYTES == 0, "steps fill a segment");

bool spare_fill(struct spares *s, uint64_t bytes)
{
    char name[NAME_BYTES];

    if (s->filling.end >= bytes || (s->filling.fd < 0 && find_name(s, true, name))) {
        return false;
    }
    if ((s->filling.fd < 0 && !begin_filling(s)) ||
        !appender_write(&s->filling, NULL, SPARE_STEP_BYTES, s->filling.end)) {
        spare_done(s);
        (void)unlinkat(s->log_fd, FILLING, 0); /* a half-made one is of no use */
        return false;
    }
    if (s->filling.end < DISK_SEGMENT_BYTES) {
        return true;
    }
    spare_done(s);
    if (!find_name(s, false, name) ||
        renameat(s->log_fd, FILLING, s->log_fd, name) != 0) {
        (void)unlinkat(s->log_fd, FILLING, 0); /* enough were dropped meanwhile */
    }
    return false;
}

bool spare_free_bytes(int fd, uint64_t *out)
{
    struct statvfs vfs;

    if (fstatvfs(fd, &vfs) != 0) {
        return false;
    }
    *out = vfs.f_blocks == 0 && vfs.f_bavail == 0 ? SPARE_UNLIMITED_BYTES
                                                  : (uint64_t)vfs.f_bavail * vfs.f_frsize;
    return true;
}

static bool has_room(const struct spares *s)
{
    uint64_t free_bytes;

    return spare_free_bytes(s->log_fd, &free_bytes) && free_bytes >= SPARE_ROOM_BYTES;
}

bool spare_keep(struct spares *s, const char *name)
{
    char spare[NAME_BYTES];
    struct stat st;

    /* A file that grew with its records ends before the one that did not fit. */
    return fstatat(s->log_fd, name, &st, 0) == 0 && st.st_size <= DISK_SEGMENT_BYTES &&
           st.st_size >= KEEP_BYTES && has_room(s) && find_name(s, false, spare) &&
           renameat(s->log_fd, name, s->log_fd, spare) == 0;
}

void spare_give_back(struct spares *s)
{
    char name[NAME_BYTES];
    bool one = false;

    for (unsigned i = 0; i < SPARE_FILES; i++) {
        spare_name(i, name);
        if (one) {
            (void)unlinkat(s->log_fd, name, 0); /* tried again the next time */
        } else {
            one = faccessat(s->log_fd, name, F_OK, 0) == 0;
        }
    }
}

bool spare_take(struct spares *s, const char *name)
{
    char spare[NAME_BYTES];

    for (unsigned i = 0; i < SPARE_FILES; i++) {
        spare_name(i, spare);
        if (renameat(s->log_fd, spare, s->log_fd, name) == 0) {
            return true;
        }
        if (errno != ENOENT) {
            return false;
        }
    }
    return false;
}

bool spare_end(struct appender *segment)
{
    uint64_t end = segment->end;
    struct stat st;

    if (fstat(segment->fd, &st) != 0) {
        return false;
    }
    if ((uint64_t)st.st_size <= end) {
        return true;
    }
    /* Large records leave a long rest, and its zeros would be written at each use. */
    if ((uint64_t)st.st_size - end > ZERO_BYTES && end >= KEEP_BYTES) {
        return ftruncate(segment->fd, (off_t)end) == 0 && fdatasync(segment->fd) == 0;
    }
    return appender_write(segment, NULL, (uint64_t)st.st_size - end, end);
}
