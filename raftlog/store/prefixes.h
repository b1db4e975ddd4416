/* prefixes.h: for each key prefix of a tree, whether LMDB has records that begin with it.
 *
 * The keys of several trees begin with the number of a queue, and most queues have no record in
 * LMDB. Two bits per queue save the searches that could find nothing, however many queues are in
 * use. This is a cache: it may forget any prefix. A zeroed struct knows none. */
#ifndef HF_RAFTLOG_PREFIXES_H
#define HF_RAFTLOG_PREFIXES_H

#include <stddef.h>
#include <stdint.h>

#define PREFIX_BLOCKS    4096U /* room for LIMIT_QUEUES consecutive numbers */
#define PREFIX_PER_BLOCK 32U

enum prefix_state {
    PREFIX_UNKNOWN,
    PREFIX_VACANT,  /* LMDB has no such record; must never be wrong */
    PREFIX_OCCUPIED /* LMDB had such a record when it was last asked. */
};

struct prefix_block {
    /* The first prefix of this block, divided by PREFIX_PER_BLOCK. */
    uint32_t number;
    uint32_t vacant; /* one bit for each prefix */
    uint32_t occupied;
};

struct prefixes {
    struct prefix_block *blocks; /* PREFIX_BLOCKS of them, or NULL */
};

/* The keys of grouped messages set the highest bit of their queue's number. */
static inline uint32_t prefixes_index(uint32_t prefix)
{
    return (prefix / PREFIX_PER_BLOCK + (prefix >> 31) * (PREFIX_BLOCKS / 2)) %
           PREFIX_BLOCKS;
}

static inline enum prefix_state prefixes_get(const struct prefixes *p, uint32_t prefix)
{
    const uint32_t bit = 1U << prefix % PREFIX_PER_BLOCK;
    const struct prefix_block *block;

    if (p->blocks == NULL) {
        return PREFIX_UNKNOWN;
    }
    block = &p->blocks[prefixes_index(prefix)];
    if (block->number != prefix / PREFIX_PER_BLOCK) {
        return PREFIX_UNKNOWN;
    }
    if ((block->vacant & bit) != 0) {
        return PREFIX_VACANT;
    }
    return (block->occupied & bit) != 0 ? PREFIX_OCCUPIED : PREFIX_UNKNOWN;
}

/* Without memory, the prefix stays unknown. */
void prefixes_set(struct prefixes *p, uint32_t prefix, enum prefix_state state);
void prefixes_done(struct prefixes *p);

#endif
