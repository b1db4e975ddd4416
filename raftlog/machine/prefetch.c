/* prefetch.c: see prefetch.h. */
#include "raftlog/machine/prefetch.h"

#include "proto/pack.h"

#define CACHED_QUEUES 16U /* so few stay in the cache anyway */

/* The queue of a send, receive or settle, which the encoder writes first. It is only a hint, so
 * the number of that field is not checked. */
static bool peek_name(const struct command *c, struct slice *name)
{
    struct pack_reader r;
    uint64_t field;
    uint32_t count;

    if (c->type != OP_SEND && c->type != OP_RECEIVE && c->type != OP_SETTLE) {
        return false;
    }
    pack_reader_init(&r, c->body);
    return pack_read_map(&r, &count) == HF_OK && pack_read_u64(&r, &field) == HF_OK &&
           (c->type != OP_RECEIVE || pack_read_array(&r, &count) == HF_OK) &&
           pack_read_bytes(&r, name) == HF_OK && name->len <= LIMIT_QUEUE_NAME;
}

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
    } else if (peek_name(&c, &name)) {
        p->hash = queue_prefetch_bucket(t, name);
        p->has_hash = true;
    }
}
