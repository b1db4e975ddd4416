/* stream.h: the state as a stream of records. stream.c writes it, and import.c reads it.
 *
 * It is written from a read transaction while the machine goes on, and read into a fresh
 * directory whose trees are built by appending. It is independent of pages: it is smaller than
 * the file, and works across page sizes.
 *
 *     header, 40 bytes
 *         u32 magic "HFX1"  u32 level of the cluster (level.h)
 *         u64 index  u64 term  u16 shard
 *         u16 trees  u32 STATE_VERSION  u32 reserved (0)
 *         u32 CRC-32C of the 36 bytes before
 *     chunk
 *         u32 length, not 0
 *         u32 CRC-32C of the payload, seeded with that of the chunk before
 *         whole records: u8 tree, u8 key length, u32 value length, key, value
 *     trailer
 *         u32 0  then per tree u64 count  u32 CRC-32C of them, seeded likewise
 *
 * Records come tree by tree in key order. A program that knows more trees still reads this
 * stream. One that knows fewer rejects it: so trees at the end that the state does not have
 * (store_view_has) are left out, and a neighbouring release can read the stream as long as
 * nothing new is used.
 *
 * A stream that answers a summary (delta.h) may also hold records whose tree has the bit
 * STREAM_KEEP. Such a record stands for all that the reader already has from its key up to the
 * key in its value, and the counts include these. No file holds such a stream.
 *
 * The level is the version of the layout, too: a layout changes only with a new level. So a
 * program that does not know the level rejects the stream, also release 0.1.0, which accepts only
 * 1. Magic, level and the header's checksum keep their places. */
#ifndef HF_RAFTLOG_STREAM_H
#define HF_RAFTLOG_STREAM_H

#include "proto/buffer.h"
#include "proto/bytes.h"
#include "raftlog/image/bodies.h"
#include "raftlog/machine/machine.h"
#include "raftlog/store/store.h"

#define STREAM_MAGIC        0x48465831u /* "HFX1" */
#define STREAM_HEADER_BYTES 40u
/* A chunk ends after the record with which it reaches this size. */
#define STREAM_CHUNK_BYTES (1u << 20)
#define STREAM_CHUNK_MAX   (STREAM_CHUNK_BYTES + (1u << 18))
#define STREAM_RECORD_MAX  STREAM_CHUNK_MAX
#define STREAM_TREES_MAX   64u
#define STREAM_KEEP        0x80u

_Static_assert(STORE_TREES <= STREAM_TREES_MAX, "the trailer holds a count per tree");

/* ---- records ---- */

struct stream_record {
    uint8_t tree;
    struct slice key;
    struct slice value;
};

static inline size_t stream_record_bytes(const struct stream_record *r)
{
    return 6 + (size_t)r->key.len + r->value.len;
}

static inline void stream_record_write(struct bytes_writer *w,
                                       const struct stream_record *r)
{
    bytes_write_u8(w, r->tree);
    bytes_write_u8(w, (uint8_t)r->key.len);
    bytes_write_u32(w, r->value.len);
    bytes_write(w, r->key.data, r->key.len);
    bytes_write(w, r->value.data, r->value.len);
}

/* The record borrows from the reader. False: it is cut short. */
static inline bool stream_record_read(struct bytes_reader *in, struct stream_record *r)
{
    r->tree = bytes_read_u8(in);
    r->key.len = bytes_read_u8(in);
    r->value.len = bytes_read_u32(in);
    r->key.data = bytes_take(in, r->key.len);
    r->value.data = bytes_take(in, r->value.len);
    return !in->failed;
}

/* ---- export for a transfer; machine.h has the export to a file ---- */

struct export_target {
    int (*write)(void *ctx, const uint8_t *data, size_t len);
    void *ctx;
    /* The export ends early when this becomes true. May be NULL. */
    const atomic_bool *stop;
    /* A chunk size below STREAM_CHUNK_BYTES, or 0 for the default. */
    uint64_t chunk_bytes;
    /* Describes the records that the reader already has (delta.h). May be empty. */
    struct slice summary;
    /* With a summary, this counts the bytes that are left out of the stream. */
    _Atomic uint64_t *skipped_bytes;
};

/* A `write` for a file that must not stay in the page cache; `file` is a struct stream_file. */
struct stream_file {
    int fd;
    uint64_t cached_bytes;
};
int stream_file_write(void *file, const uint8_t *data, size_t len);

/* An export verifies every message. At the first damaged one it stops writing, looks for the others,
 * and fails with HF_E_CORRUPT. To name lost messages and to learn the damaged ones, lend it a check
 * for its run. */
void export_use_check(struct export *e, struct body_check *check);

/* As export_run, but it computes no digest. */
int export_send(struct export *e, const struct export_target *target);

/* Any thread: read a stream to its end and keep nothing of it. This verifies its checksums and the
 * form and order of its records, and shows them to `check`. *digest is that of its state. */
int import_check(int fd, const struct raftlog_progress *progress,
                 struct body_check *check, uint64_t *index, uint64_t *term,
                 uint64_t *digest);

/* ---- an import that can continue with another stream ----
 *
 * Each call may run on any thread, one at a time. */

struct import;

/* Create an import, without touching the disk yet. Returns NULL if memory is short. */
struct import *import_new(const char *dir);
/* As machine_import. If the stream ends early, the result is HF_E_CLOSED and the records so far
 * are kept: the next run turns them into the state of its own stream, whatever its index. After
 * any other result, only import_free may follow. */
int import_run(struct import *i, int fd, uint64_t *index, uint64_t *term, char *why,
               size_t size);
/* The size of what earlier runs have left; 0 if there is nothing. */
uint64_t import_kept_bytes(const struct import *i);
/* Append a summary of the records kept so far to `out`. The stream of the next run may refer to
 * them. */
int import_summarize(struct import *i, const atomic_bool *stop, struct op_buffer *out);
/* Removes an unfinished state from the disk. Accepts NULL. */
void import_free(struct import *i);

#endif
