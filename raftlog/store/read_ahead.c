/* read_ahead.c: see read_ahead.h. */
#include "raftlog/store/read_ahead.h"

#include "raftlog/store/store.h"

#include <sys/mman.h>

/* A new place is noted after this many bytes of deleted records. */
#define STEP_BYTES (16u << 10)
/* Places that are further apart in the file count as scattered, because most of a read-ahead
 * would be wasted. */
#define STEP_MAX_BYTES (256u << 10)
#define PIECE_BYTES    (128u << 10) /* what a kernel reads for one call, by default */
/* The most pieces that are read ahead. Several are needed, because receives run ahead of the acks
 * that delete. */
#define PIECES_MAX 8u

bool read_ahead_wants_place(struct read_ahead *r, size_t bytes)
{
    if (r->deleted_bytes < STEP_BYTES) {
        r->deleted_bytes += bytes;
        return false;
    }
    r->deleted_bytes = bytes;
    return true;
}

void read_ahead_from(struct read_ahead *r, const void *place)
{
    uintptr_t at = (uintptr_t)place - (uintptr_t)place % STORE_PAGE;

    if (at < r->place || at - r->place > STEP_MAX_BYTES) {
        r->steps = 0;
        r->asked_to = at;
    } else if (at > r->place && r->steps < PIECES_MAX) {
        r->steps++;
    }
    r->place = at;
    r->asked_to = r->asked_to > at ? r->asked_to : at;
    while (r->asked_to < at + (uintptr_t)r->steps * PIECE_BYTES) {
        /* Only advice; it does not wait for the disk. */
        (void)madvise((void *)r->asked_to, PIECE_BYTES, MADV_WILLNEED);
        r->asked_to += PIECE_BYTES;
    }
}
