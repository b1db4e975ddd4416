/* prefetch.h: fetch the queues of an entry's next commands into the processor's cache.
 *
 * With many queues in use, finding one costs two cache misses in a row: its hash bucket, then the
 * queue. Both can overlap with the commands before it. This has no effect on any result. */
#ifndef HF_RAFTLOG_PREFETCH_H
#define HF_RAFTLOG_PREFETCH_H

#include "raftlog/command.h"
#include "raftlog/machine/queue.h"

struct prefetch {
    struct entry_reader ahead;
    bool has_hash;
    /* The hash of the queue name whose bucket was fetched last. */
    uint32_t hash;
};

/* `reader` is at the first command of the entry. */
void prefetch_begin(struct prefetch *p, const struct queue_table *t,
                    const struct entry_reader *reader);
/* Call it before each command. */
void prefetch_step(struct prefetch *p, const struct queue_table *t);

#endif
