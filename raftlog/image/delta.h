/* delta.h: leave out of a stream what its reader already has.
 *
 * When the sender of a transfer dies, its read transaction is lost, and no node can produce the
 * rest of that stream. But most records of a backlog are the same in every later state. So the
 * receiver divides what it has into ranges of keys, and sends a summary with a hash for each. The
 * next sender hashes its own records in the same ranges, and sends only the ranges that differ.
 *
 * A summary is a list of ranges in the order of the stream. Each begins after the one before it,
 * or at the start of its tree:
 *
 *     u8 tree  u32 bytes of its records  u8 key length  its last key
 *     16 bytes: the start of the SHA-256 of its records, encoded as in the stream
 *
 * Users choose the message bodies, so the hash is a cryptographic one. */
#ifndef HF_RAFTLOG_DELTA_H
#define HF_RAFTLOG_DELTA_H

#include "raftlog/image/stream.h"

/* The largest summary. A larger state gets larger ranges, so that its summary fits. Records
 * beyond a full summary are sent again. */
#define DELTA_SUMMARY_MAX (8u << 20)

/* ---- the receiver ---- */

/* Append the summary of a view of about `state_bytes` to `out`, which must be empty. HF_E_CLOSED
 * when *stop becomes true. */
int delta_summarize(struct store_view *view, uint64_t state_bytes,
                    const atomic_bool *stop, struct op_buffer *out);

/* ---- the sender ---- */

struct delta;

typedef int (*delta_emit_fn)(void *ctx, const struct stream_record *record);

/* Borrows the summary, and ignores it from its first malformed range on. NULL: out of memory. */
struct delta *delta_new(struct slice summary, _Atomic uint64_t *skipped_bytes,
                        delta_emit_fn emit, void *ctx);
/* Pass every record of the state in order, then call delta_finish. They emit what belongs in the
 * stream, and return the first failure of `emit`. */
int delta_add(struct delta *d, const struct stream_record *record);
int delta_finish(struct delta *d);
/* Accepts NULL. */
void delta_free(struct delta *d);

#endif
