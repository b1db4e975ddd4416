/* spool.h: the bytes between the export of a state and its transfer.
 *
 * One worker writes the stream, and the transfer reads it at any offset that it has not released.
 * At first the spool is a ring in memory, and the writer waits while that is full: the export runs
 * at the pace of the transfer, and costs no disk writes. After spool_spill, the rest goes to a
 * file as fast as it comes, so that the export can end and close its read transaction. */
#ifndef HF_RAFTLOG_SPOOL_H
#define HF_RAFTLOG_SPOOL_H

#include "raftlog/raftlog.h"

#define SPOOL_RING_BYTES (16u << 20)

struct spool;

/* Create a spool with an unlinked file in `dir`. Returns HF_E_IO, HF_E_NO_SPACE or
 * HF_E_MEMORY_LOW. */
int spool_open(const char *dir, struct spool **out);
/* Call this on a worker, because freeing a large file takes a while. No read or write may be in
 * progress. */
void spool_close(struct spool *s);

/* Append bytes, on the export's worker. This is a `write` callback for struct export_target.
 * Returns HF_E_CLOSED after spool_stop. */
int spool_write(void *spool, const uint8_t *data, size_t len);
/* On a worker: copy bytes that have been written and not yet released. */
int spool_read(struct spool *s, uint64_t offset, uint8_t *out, size_t len);

/* Call this and the following functions on the event loop. */
uint64_t spool_written_bytes(const struct spool *s);
/* The bytes before `offset` will not be read again. */
void spool_release(struct spool *s, uint64_t offset);
void spool_spill(struct spool *s);
void spool_stop(struct spool *s);

#endif
