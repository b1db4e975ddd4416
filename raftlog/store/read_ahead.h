/* read_ahead.h: have the kernel read the part of the state file that a drain comes to next.
 *
 * The map has no read-ahead of its own, since most reads are scattered. So a backlog that has
 * left the page cache would be read page by page, and the event loop would wait for each. But a
 * backlog mostly lies in the file in the order in which it is deleted. Now and then the store
 * tells where in the map it is deleting; while these places follow each other closely, what
 * lies behind them is asked for.
 *
 * This covers the deletes that no preload does (preload.h), such as the end of `retain_acked` and
 * the replay of a log without a node.
 *
 * One for each tree. A zeroed struct has seen nothing. */
#ifndef HF_RAFTLOG_READ_AHEAD_H
#define HF_RAFTLOG_READ_AHEAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct read_ahead {
    size_t deleted_bytes; /* Bytes deleted since `place` was last set. */
    uintptr_t place;
    /* How many times in a row the place has moved forward by a short distance. */
    uint32_t steps;
    /* The address up to which the kernel was asked to read in this series of steps. */
    uintptr_t asked_to;
};

/* The cursor has left its neighbourhood. Finding a place may cost a read, so scattered deletes do
 * not count. */
static inline void read_ahead_jumped(struct read_ahead *r)
{
    r->deleted_bytes = 0;
}

/* Call this for each deleted record. If it returns true, pass the record's address in the map to
 * read_ahead_from. */
bool read_ahead_wants_place(struct read_ahead *r, size_t bytes);
void read_ahead_from(struct read_ahead *r, const void *place);

#endif
