/* progress.h: tell the store's owner that long work is going on.
 *
 * Nearly all long work of the event loop walks or writes many records. So the store calls its owner
 * after every few of them, and the node keeps its heartbeats going (consensus/driver_busy.c). A
 * new command gets this without any code of its own. */
#ifndef HF_RAFTLOG_STORE_PROGRESS_H
#define HF_RAFTLOG_STORE_PROGRESS_H

#include <stddef.h>
#include <stdint.h>

#define STORE_PROGRESS_RECORDS 64U

struct store;

struct store_progress {
    /* It runs in the middle of an operation, so it must not use the store. It may be NULL. */
    void (*report)(void *ctx);
    void *ctx;
    uint32_t records;
};

/* Borrowed from the store. The owner sets `report` and `ctx`. */
struct store_progress *store_progress(struct store *s);

/* Count one record, or other work of well under a millisecond. */
static inline void store_progress_count(struct store_progress *p)
{
    if (++p->records % STORE_PROGRESS_RECORDS == 0 && p->report != NULL) {
        p->report(p->ctx);
    }
}

#endif
