/* backlog.h: a backlog whose queues share the pages of the data file, and the ways to remove half
 * of it. The simulator and the test on real disks both use it.
 *
 * Batches go to the queues "keep" and "drop" in turn. Some are timers with random times, and some
 * are published to a topic that copies them to both. Functions return a status. */
#ifndef HF_TESTS_LIB_BACKLOG_H
#define HF_TESTS_LIB_BACKLOG_H

#include "tests/lib/wire.h"

#define BACKLOG_BODY_MAX 10000U

/* The last two move the messages to the queue "dead", so they make no room. */
#define REMOVAL_MAP(X) X(purge) X(delete) X(drain) X(expire) X(reject) X(expire_to_dead)

enum removal {
#define X(name) REMOVAL_##name,
    REMOVAL_MAP(X)
#undef X
        REMOVALS
};

struct backlog {
    struct caller caller;
    uint32_t body_bytes;
    uint32_t batch;
    uint32_t window_bytes; /* Bodies in flight while filling. */
    uint64_t sent;         /* Messages that were confirmed. */
    uint64_t batches;
};

const char *removal_name(enum removal how);

int backlog_create(struct backlog *b);
/* Send until `sent` is at least `total`, or a send is rejected. */
int backlog_fill(struct backlog *b, uint64_t total);
/* The messages of a queue, in any state. UINT64_MAX if that is not known. */
uint64_t backlog_count(struct backlog *b, const char *queue);
/* Empty "drop". HF_E_TIMEOUT: nothing has left it for a minute more than the caller's timeout. */
int backlog_remove(struct backlog *b, enum removal how);
/* Send `count` more messages to "keep", and repeat after DiskLow for up to `timeout_ms`. */
int backlog_send_more(struct backlog *b, uint64_t count, int64_t timeout_ms);

#endif
