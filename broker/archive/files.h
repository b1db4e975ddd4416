/* files.h: the names in an archive, its small files, and the text of an error.
 *
 *     DIR/lock                                   held by the archiver
 *     DIR/CLUSTER-ID/INDEX-TIME.base             a backup
 *     DIR/CLUSTER-ID/FIRST-LAST.log              a closed log file
 *     DIR/CLUSTER-ID/FIRST.open                  the log file that is being written
 *     DIR/CLUSTER-ID/copied, verified            notes; a restore does not need them */
#ifndef HF_BROKER_ARCHIVE_FILES_H
#define HF_BROKER_ARCHIVE_FILES_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ARCHIVE_NAME_BYTES 64u

/* "what: why: what to do". */
struct archive_error {
    char text[2 * PATH_MAX];
};

/* Fill the error and return `status`. */
int archive_fail(struct archive_error *error, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for errno, after `verb` ("read", "write") has failed. `name` may be NULL. */
int archive_fail_io(struct archive_error *error, const char *verb, const char *folder,
                    const char *name);

enum archive_kind {
    ARCHIVE_FILE_OTHER,    /* It has none of the three suffixes. */
    ARCHIVE_FILE_MISNAMED, /* It has a suffix, but not the form. */
    ARCHIVE_FILE_BASE,
    ARCHIVE_FILE_CLOSED,
    ARCHIVE_FILE_OPEN
};

/* Names sort as their numbers do. An open file has no second number. */
void archive_name(enum archive_kind kind, uint64_t first, uint64_t second,
                  char name[ARCHIVE_NAME_BYTES]);
enum archive_kind archive_name_read(const char *name, uint64_t *first,
                                    uint64_t *second);

/* These return false with errno set. A read past the end of the file is EIO. */
bool archive_read_at(int fd, void *data, size_t len, uint64_t offset);
bool archive_write_all(int fd, const void *data, size_t len);
/* Make the name of a new or renamed file or folder durable. */
bool archive_sync_parent(const char *path);
/* Create or replace a small file, durably. It gets the owner of the folder. */
bool archive_put_file(int folder_fd, const char *name, const void *data, size_t len);

/* The notes are lines of numbers. One that is missing or unreadable counts as not written. */
bool archive_note_read(int folder_fd, const char *name, uint64_t *numbers,
                       size_t count);
bool archive_note_write(int folder_fd, const char *name, const uint64_t *numbers,
                        size_t count);

/* The note `copied`: the newest files for which the command of --on-close has succeeded. */
#define ARCHIVE_COPIED "copied"
enum {
    COPIED_LOG_FIRST,
    COPIED_LOG_MS,
    COPIED_BASE_INDEX,
    COPIED_BASE_MS,
    COPIED_NUMBERS
};
/* The note `verified`: the last run of `archive verify`. */
#define ARCHIVE_VERIFIED "verified"
enum { VERIFIED_WALL_MS, VERIFIED_FAILED, VERIFIED_NUMBERS };

#endif
