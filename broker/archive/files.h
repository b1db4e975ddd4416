/* files.h: the names in an archive, its small files, and the text of an error.
 *
 *     DIR/lock                       held by the archiver
 *     DIR/FOLDER/INDEX-TIME.base     a backup
 *     DIR/FOLDER/FIRST-LAST.log      a closed log file
 *     DIR/FOLDER/FIRST.open          the log file that is being written
 *     DIR/FOLDER/copied, ...         notes; a restore does not need them */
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

/* A folder is named CLUSTER-ID, or CLUSTER-ID-TAG if the tag is not 0. */
void archive_folder_name(uint64_t cluster_id, uint64_t tag,
                         char name[ARCHIVE_NAME_BYTES]);
/* The cluster id in such a name; 0 for any other name. */
uint64_t archive_folder_id(const char *name);

/* These return false with errno set. A read past the end of the file is EIO. */
bool archive_read_at(int fd, void *data, size_t len, uint64_t offset);
bool archive_write_all(int fd, const void *data, size_t len);
/* Make the name of a new or renamed file or folder durable. */
bool archive_sync_parent(const char *path);
/* Create or replace a small file, durably. It gets the owner of the folder. */
bool archive_put_file(int folder_fd, const char *name, const void *data, size_t len);

/* The notes are lines of numbers. One that is missing or unreadable counts as not written.
 * Numbers that an earlier release did not write are 0. */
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
    COPIED_COMMAND,  /* A checksum of that command. */
    COPIED_TAG,      /* Of the folder's name in the copy. */
    COPIED_SINCE_MS, /* Earlier bases went to an earlier copy. */
    COPIED_NUMBERS
};
/* The note `archiver`: what only the archiver knows about a folder. */
#define ARCHIVE_STATE "archiver"
enum {
    STATE_BEGAN_MS,
    STATE_BASE_EVERY_MS,
    STATE_BASES_FAIL,
    STATE_ENDING,
    STATE_NUMBERS
};
/* Why the archiver has left a folder although the cluster has the same id. */
enum archive_ending { ARCHIVE_CONTINUES, ARCHIVE_ROLLED_BACK, ARCHIVE_UNPROVED };
/* The note `verified`: the last run of `archive verify`. */
#define ARCHIVE_VERIFIED "verified"
enum { VERIFIED_WALL_MS, VERIFIED_FAILED, VERIFIED_NUMBERS };

#endif
