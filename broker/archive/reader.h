/* reader.h: read and check the records of one log file, with memory for one record.
 *
 * A closed file must be whole. The open file may end in a torn write, which is not an error. Bad bytes
 * before a mark are: a mark is written only after everything before it was synced. */
#ifndef HF_BROKER_ARCHIVE_READER_H
#define HF_BROKER_ARCHIVE_READER_H

#include "broker/archive/format.h"

#define ARCHIVE_STOP 1 /* from a visitor: it has what it needs */

/* The payload is borrowed for the call. Anything but HF_OK ends the reading and is returned. */
typedef int (*archive_visit_fn)(void *ctx, const struct archive_record *record);

struct archive_reading {
    int fd;
    uint64_t bytes; /* Nothing beyond this size is read. */
    bool open;
    struct archive_header header;
    archive_visit_fn visit; /* may be NULL */
    void *ctx;

    /* Results, also after a failure. */
    uint64_t offset; /* Behind the last good record. */
    struct archive_position end;
    int64_t complete_ms;    /* Of the last mark; 0 if there is none. */
    uint64_t marked_offset; /* Behind the last ARCHIVE_MARK, or else the header. */
    struct archive_position marked;
    bool visitor_ended;
};

/* HF_E_CORRUPT at r->offset; HF_E_IO with errno; HF_E_MEMORY_LOW. */
int archive_read_records(struct archive_reading *r);

#endif
