/* gaps.h: ranges of keys in which LMDB is known to have no record of a tree.
 *
 * Most lookups ask for a new key, and several clients have their new keys at different places of
 * a tree. One cursor would search LMDB for each of them. A gap stays true until a record is put
 * into LMDB; deletions and commits do not change that. A zeroed struct knows no gap. */
#ifndef HF_RAFTLOG_GAPS_H
#define HF_RAFTLOG_GAPS_H

#include "raftlog/store/store.h"

#define GAPS 8u

struct gap {
    uint32_t from_len;
    uint32_t to_len; /* 0 if the gap reaches to the end of the tree. */
    uint8_t from[STORE_KEY_MAX];
    uint8_t to[STORE_KEY_MAX];
};

struct gaps {
    uint32_t count;
    uint32_t last; /* The index of the gap that was last hit or added. */
    uint32_t added;
    struct gap items[GAPS];
};

bool gaps_have(struct gaps *g, struct slice key);
/* Note that LMDB has no key from `from` up to, but not including, `to`. An empty `to` means the
 * end of the tree. If there are GAPS gaps already, the oldest is replaced. */
void gaps_add(struct gaps *g, struct slice from, struct slice to);

static inline void gaps_forget(struct gaps *g)
{
    g->count = g->last = g->added = 0;
}

#endif
