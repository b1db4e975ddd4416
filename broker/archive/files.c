/* files.c: see files.h. */
#include "broker/archive/files.h"

#include "proto/check.h"
#include "proto/status.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define NOTE_BYTES 256u

int archive_fail(struct archive_error *error, int status, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(error->text, sizeof error->text, format, args);
    va_end(args);
    return status;
}

int archive_fail_io(struct archive_error *error, const char *verb, const char *folder,
                    const char *name)
{
    bool full = errno == ENOSPC || errno == EDQUOT || errno == EFBIG;

    return archive_fail(
        error, full ? HF_E_NO_SPACE : HF_E_IO, "cannot %s %s%s%s: %s: %s", verb, folder,
        name != NULL ? "/" : "", name != NULL ? name : "", strerror(errno),
        full                                  ? "free space on that disk"
        : errno == EACCES                     ? "run this as the user who owns it"
        : errno == ENOENT || errno == ENOTDIR ? "check the path"
                                              : "check the disk");
}

void archive_name(enum archive_kind kind, uint64_t first, uint64_t second,
                  char name[ARCHIVE_NAME_BYTES])
{
    if (kind == ARCHIVE_FILE_OPEN) {
        (void)snprintf(name, ARCHIVE_NAME_BYTES, "%020" PRIu64 ".open", first);
    } else {
        (void)snprintf(name, ARCHIVE_NAME_BYTES, "%020" PRIu64 "-%020" PRIu64 ".%s",
                       first, second, kind == ARCHIVE_FILE_BASE ? "base" : "log");
    }
}

enum archive_kind archive_name_read(const char *name, uint64_t *first, uint64_t *second)
{
    const char *dot = strrchr(name, '.');
    char proper[ARCHIVE_NAME_BYTES];
    char *end;
    enum archive_kind kind = dot == NULL || name[0] == '.' ? ARCHIVE_FILE_OTHER
                             : strcmp(dot, ".base") == 0   ? ARCHIVE_FILE_BASE
                             : strcmp(dot, ".log") == 0    ? ARCHIVE_FILE_CLOSED
                             : strcmp(dot, ".open") == 0   ? ARCHIVE_FILE_OPEN
                                                           : ARCHIVE_FILE_OTHER;

    if (kind == ARCHIVE_FILE_OTHER) {
        return kind;
    }
    *first = strtoull(name, &end, 10);
    *second = *end == '-' ? strtoull(end + 1, NULL, 10) : 0;
    archive_name(kind, *first, *second, proper);
    return strcmp(name, proper) == 0 && *first > 0 && *first <= INT64_MAX &&
                   *second <= INT64_MAX &&
                   (kind != ARCHIVE_FILE_CLOSED || *second + 1 >= *first)
               ? kind
               : ARCHIVE_FILE_MISNAMED;
}

void archive_folder_name(uint64_t cluster_id, uint64_t tag,
                         char name[ARCHIVE_NAME_BYTES])
{
    (void)snprintf(name, ARCHIVE_NAME_BYTES, "%016" PRIx64 "-%08" PRIx64, cluster_id,
                   tag);
    name[16] = tag != 0 ? '-' : '\0';
}

uint64_t archive_folder_id(const char *name)
{
    char proper[ARCHIVE_NAME_BYTES];
    char *end;
    uint64_t id = strtoull(name, &end, 16);

    archive_folder_name(id, *end == '-' ? strtoull(end + 1, NULL, 16) : 0, proper);
    return strcmp(name, proper) == 0 ? id : 0;
}

bool archive_read_at(int fd, void *data, size_t len, uint64_t offset)
{
    for (size_t at = 0; at < len;) {
        ssize_t n = pread(fd, (char *)data + at, len - at, (off_t)(offset + at));

        if (n == 0) {
            errno = EIO;
        }
        if (n <= 0 && errno != EINTR) {
            return false;
        }
        at += n > 0 ? (size_t)n : 0;
    }
    return true;
}

bool archive_write_all(int fd, const void *data, size_t len)
{
    for (size_t at = 0; at < len;) {
        ssize_t n = write(fd, (const char *)data + at, len - at);

        if (n < 0 && errno != EINTR) {
            return false;
        }
        at += n > 0 ? (size_t)n : 0;
    }
    return true;
}

bool archive_sync_parent(const char *path)
{
    char *copy = strdup(path);
    int fd =
        copy != NULL ? open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    bool ok = fd >= 0 && fsync(fd) == 0;
    int saved = errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    free(copy);
    errno = saved;
    return ok;
}

/* The archiver must be able to read what root has written. */
static bool take_owner(int folder_fd, int fd)
{
    struct stat folder;

    return geteuid() != 0 || (fstat(folder_fd, &folder) == 0 &&
                              fchown(fd, folder.st_uid, folder.st_gid) == 0);
}

bool archive_put_file(int folder_fd, const char *name, const void *data, size_t len)
{
    char aside[ARCHIVE_NAME_BYTES + 16];
    bool ok;
    int saved;
    int fd;

    (void)snprintf(aside, sizeof aside, "%s.partial", name);
    (void)unlinkat(folder_fd, aside, 0);
    fd = openat(folder_fd, aside, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    (void)take_owner(folder_fd, fd); /* Some file systems have no owners. */
    ok = archive_write_all(fd, data, len) && fsync(fd) == 0 &&
         renameat(folder_fd, aside, folder_fd, name) == 0 && fsync(folder_fd) == 0;
    saved = errno;
    (void)close(fd);
    (void)unlinkat(folder_fd, aside, 0);
    errno = saved;
    return ok;
}

bool archive_note_read(int folder_fd, const char *name, uint64_t *numbers, size_t count)
{
    char text[NOTE_BYTES] = "";
    int fd = openat(folder_fd, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool ok = fd >= 0 && read(fd, text, sizeof text - 1) > 0;
    char *at = text;

    for (size_t i = 0; i < count && ok; i++) {
        const char *before = at;

        numbers[i] = strtoull(before, &at, 10);
        ok = (at != before || (i > 0 && *at == '\n')) && numbers[i] <= INT64_MAX;
    }
    if (!ok) {
        memset(numbers, 0, count * sizeof *numbers);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return ok;
}

bool archive_note_write(int folder_fd, const char *name, const uint64_t *numbers,
                        size_t count)
{
    char text[NOTE_BYTES];
    size_t len = 0;

    CHECK(count * 21 < sizeof text);
    for (size_t i = 0; i < count; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len, "%" PRIu64 "%c",
                                numbers[i], i + 1 < count ? ' ' : '\n');
    }
    return archive_put_file(folder_fd, name, text, len);
}
