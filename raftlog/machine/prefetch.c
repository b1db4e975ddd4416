/* prefetch.c: see prefetch.h. */
#include "raftlog/machine/prefetch.h"

#define CACHED_QUEUES 16U /* so few stay in the cache anyway */

void prefetch_begin(struct prefetch *p, const struct queue_table *t,
                    const struct entry_reader *reader)
{
    *p = (struct prefetch){.ahead = *reader};
    if (t->count <= CACHED_QUEUES || reader->count < 2) {
        p->ahead.count = 0;
    }
    prefetch_step(p, t);
    prefetch_step(p, t);
}

void prefetch_step(struct prefetch *p, const struct queue_table *t)
{
    struct command c;
    struct slice name;

    if (p->has_hash) {
        queue_prefetch(t, p->hash);
        p->has_hash = false;
    }
    if (p->ahead.count == 0) {
        return;
    }
    if (entry_next(&p->ahead, &c) != HF_OK) {
        p->ahead.count = 0; /* the caller's own reader reports it */
    } else if (command_peek_queue(&c, &name)) {
        p->hash = queue_prefetch_bucket(t, name);
        p->has_hash = true;
    }
}
