/* format.h: the bytes of a log file of an archive. docs/formats.md specifies them.
 *
 * A file is a header and records. Each record has a checksum over its own bytes, its offset and the
 * header's checksum, and it repeats the checksum of the record before it. So a record can be checked
 * alone, none can be moved or left out, and the checksum of the last one stands for the whole file. */
#ifndef HF_BROKER_ARCHIVE_FORMAT_H
#define HF_BROKER_ARCHIVE_FORMAT_H

#include "proto/buffer.h"
#include "proto/slice.h"

#define ARCHIVE_VERSION      1u
#define ARCHIVE_HEADER_MAX   4096u
#define ARCHIVE_RECORD_BYTES 32u /* before the payload */
#define ARCHIVE_END_BYTES    (ARCHIVE_RECORD_BYTES + 8u)
#define ARCHIVE_PAYLOAD_MAX  (8u << 20)

/* The end of a file, or of what has been read or written of it. */
struct archive_position {
    uint64_t index; /* Of the last entry. */
    uint64_t term;  /* Of that entry; 0 if it is not known. */
    uint32_t sum;   /* Of the last record, or else of the header. */
};

struct archive_header {
    uint64_t cluster_id;
    uint64_t first; /* Index of the first entry. */
    struct archive_position
        previous; /* The end of the file before; all 0 if there was none. */
    uint32_t sum;
    uint32_t bytes;
};

/* For people, and for the check that a cluster is really gone. */
struct archive_origin {
    char name[65];
    char addresses[2304]; /* Of its nodes, for clients, separated by commas. */
};

enum archive_record_type {
    ARCHIVE_ENTRY = 1, /* `value` is the term, and the payload is the entry. */
    ARCHIVE_MARK =
        2, /* All before it was synced. The archive is complete up to the time `value`. */
    ARCHIVE_BASE = 3, /* The base of `index` and the time `value` has been stored. */
    ARCHIVE_END =
        4 /* A mark that ends the file. The payload is the term of the last entry. */
};

struct archive_record {
    enum archive_record_type type;
    uint64_t index;
    uint64_t value;
    struct slice payload;
    uint32_t previous_sum;
    uint32_t sum;
};

/* Append a header, and fill h->sum and h->bytes. */
void archive_header_encode(struct archive_header *h,
                           const struct archive_origin *origin, struct op_buffer *out);
/* `bytes` is the beginning of a file. HF_E_CORRUPT, HF_E_VERSION_UNSUPPORTED. */
int archive_header_decode(struct slice bytes, struct archive_header *h,
                          struct archive_origin *origin);

/* Append the record that will stand at `offset`, and fill r->sum. */
void archive_record_encode(const struct archive_header *h, uint64_t offset,
                           struct archive_record *r, struct op_buffer *out);
/* The length that the record at `head` claims to have, or 0 if no record begins so. */
uint32_t archive_record_length(const uint8_t head[ARCHIVE_RECORD_BYTES]);
/* Are these bytes exactly the record at `offset`? Its payload borrows from them. */
bool archive_record_decode(const struct archive_header *h, uint64_t offset,
                           struct slice bytes, struct archive_record *r);

#endif
