/* catalog.h: the files in the folder of one cluster, as their names, headers and ends describe them.
 *
 * Nothing of this is stored. A bad file does not fail the loading: it is listed with its fault, and
 * the caller that needs the file reports that. So old damage does not stand in the way of a restore. */
#ifndef HF_BROKER_ARCHIVE_CATALOG_H
#define HF_BROKER_ARCHIVE_CATALOG_H

#include "broker/archive/files.h"
#include "broker/archive/reader.h"

enum archive_fault {
    ARCHIVE_SOUND,
    ARCHIVE_UNREADABLE,
    ARCHIVE_DAMAGED,
    ARCHIVE_TRUNCATED,
    ARCHIVE_FOREIGN, /* It belongs to another cluster, or to another name. */
    ARCHIVE_LATER    /* A later release wrote it. */
};

struct archive_file {
    char name[ARCHIVE_NAME_BYTES];
    enum archive_kind kind;
    enum archive_fault fault;
    int error_number; /* Why it is unreadable. */
    uint64_t bytes;
    uint64_t first;  /* The index of a base, or of the first entry of a log file. */
    int64_t time_ms; /* When a base was taken, or up to when a log file is complete. */
    int64_t seen_ms; /* The seen time of a sound base: see retention.h. */
    struct archive_position
        end; /* Of a log file. With a fault, only the index is known. */
    bool has_header;
    struct archive_header header;
};

struct archive_catalog {
    char path[PATH_MAX];
    int folder_fd;
    int open_fd; /* Of the open file, which the archiver may rename at any moment; -1 = none. */
    uint64_t cluster_id;
    struct archive_origin origin; /* From the newest log file. */
    struct archive_file *bases;   /* Oldest first, as are the logs. */
    size_t base_count;
    struct archive_file *logs;
    size_t log_count;
    char misnamed[NAME_MAX +
                  1]; /* A file that has only the suffix of ours; "" = none. */
    uint64_t bytes;
};

/* The cluster id is the folder's name, or else that of its oldest file. Call archive_catalog_done in
 * either case. */
int archive_catalog_load(struct archive_catalog *c, const char *path,
                         struct archive_error *error);
void archive_catalog_done(struct archive_catalog *c);

/* Keep retention from removing files until archive_catalog_done. It loads the catalog again. */
int archive_catalog_hold(struct archive_catalog *c, struct archive_error *error);

/* The time of its latest base or mark. */
int64_t archive_newest_ms(const struct archive_catalog *c);

/* HF_OK if the file has no fault. Otherwise the error names it. */
int archive_check_file(const struct archive_catalog *c, const struct archive_file *f,
                       struct archive_error *error);
/* The same for the place between logs[i - 1] and logs[i], where a file may be missing. */
int archive_check_link(const struct archive_catalog *c, size_t i,
                       struct archive_error *error);
/* Entries `from` to `to` should be before this log file, and are not. */
int archive_fail_missing(const struct archive_catalog *c, const struct archive_file *f,
                         uint64_t from, uint64_t to, struct archive_error *error);
/* The first of all faults that are known without reading whole files. */
int archive_check_catalog(const struct archive_catalog *c, struct archive_error *error);

/* Read a log file with r->visit and r->ctx. If the visitor fails, the error is left to it. */
int archive_read_log(const struct archive_catalog *c, const struct archive_file *f,
                     struct archive_reading *r, struct archive_error *error);

#endif
