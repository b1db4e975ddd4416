/* prefetch.c: see prefetch.h. */
#include "raftlog/machine/preload/prefetch.h"

/* This many queues stay in the processor's cache without any prefetching. */
#define CACHED_QUEUES 16U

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
        /* Stop looking ahead. The caller's own reader will report the bad entry. */
        p->ahead.count = 0;
    } else if (command_peek_queue(&c, &name)) {
        p->hash = queue_prefetch_bucket(t, name);
        p->has_hash = true;
    }
}
