/* writer.h: append to the log of one cluster's folder.
 *
 * The open file comes into being with its whole header. Closing it writes its end and renames it, and
 * a closed file never changes. A writer that opens the folder again continues behind the last mark, so
 * it trusts nothing that was not synced. After an error only archive_writer_done may be called. */
#ifndef HF_BROKER_ARCHIVE_WRITER_H
#define HF_BROKER_ARCHIVE_WRITER_H

#include "broker/archive/catalog.h"

/* The last entry with content. An entry begins with its time, a checksum of all its bytes and a random
 * number. So a log with the same beginning at this index has the same history up to here. */
struct archive_anchor {
    uint64_t index; /* 0: there is none since the last gap. */
    uint8_t head[40];
};

struct archive_anchor archive_anchor_of(uint64_t index, struct slice entry);

struct archive_writer {
    char path[PATH_MAX];
    int folder_fd;
    int fd; /* Of the open file; -1 = there is none. */
    uint64_t cluster_id;
    struct archive_origin origin; /* The owner sets it; it goes into the next header. */
    struct archive_header header;
    struct archive_position previous; /* The end of the last closed file. */
    struct archive_position end;      /* Index 0: nothing was ever written. */
    uint64_t bytes;                   /* Of the open file, with `pending`. */
    uint64_t chain_first;             /* The first entry since the last gap. */
    struct archive_anchor anchor;
    int64_t complete_ms;
    bool unsynced; /* Records were added since the last mark. */
    struct op_buffer pending;
};

/* Continue where the files of the catalog end. Call archive_writer_done in either case. */
int archive_writer_open(struct archive_writer *w, const struct archive_catalog *c,
                        struct archive_error *error);
void archive_writer_done(struct archive_writer *w);

/* Close the open file, if there is one, and begin the next with the entry `first`. If that is not the
 * next entry, there is a gap. Without a gap the open file must have an entry. */
int archive_writer_begin(struct archive_writer *w, uint64_t first,
                         struct archive_error *error);

/* These two only collect; archive_writer_flush writes. */
void archive_writer_add(struct archive_writer *w, uint64_t term, struct slice entry);
void archive_writer_note_base(struct archive_writer *w, uint64_t index,
                              int64_t time_ms);
int archive_writer_flush(struct archive_writer *w, struct archive_error *error);
/* Make everything durable, and record that it is complete up to this time. */
int archive_writer_mark(struct archive_writer *w, int64_t complete_ms,
                        struct archive_error *error);

static inline bool archive_writer_has_entries(const struct archive_writer *w)
{
    return w->fd >= 0 && w->end.index >= w->header.first;
}

#endif
