/* prefixes.c: see prefixes.h. */
#include "raftlog/store/prefixes.h"

#include <stdlib.h>

void prefixes_set(struct prefixes *p, uint32_t prefix, enum prefix_state state)
{
    const uint32_t bit = 1U << prefix % PREFIX_PER_BLOCK;
    struct prefix_block *block;

    if (p->blocks == NULL) {
        p->blocks = calloc(PREFIX_BLOCKS, sizeof *p->blocks);
    }
    if (p->blocks == NULL) {
        return;
    }
    block = &p->blocks[prefixes_index(prefix)];
    if (block->number != prefix / PREFIX_PER_BLOCK) {
        *block = (struct prefix_block){.number = prefix / PREFIX_PER_BLOCK};
    }
    block->vacant = state == PREFIX_VACANT ? block->vacant | bit : block->vacant & ~bit;
    block->occupied =
        state == PREFIX_OCCUPIED ? block->occupied | bit : block->occupied & ~bit;
}

void prefixes_done(struct prefixes *p)
{
    free(p->blocks);
    p->blocks = NULL;
}
