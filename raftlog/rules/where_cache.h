/* where_cache.h: compiled filter expressions by their text, so that each is compiled once. */
#ifndef HF_PROTO_WHERE_CACHE_H
#define HF_PROTO_WHERE_CACHE_H

#include "raftlog/rules/where.h"

/* A zeroed cache is empty. */
struct where_cache {
    struct where_cached **buckets;
    size_t bytes;
    uint64_t compiled; /* how many expressions it has compiled */
};

/* `out` is borrowed until the next where_cache_trim or where_cache_done.
 * HF_E_INVALID_ARGUMENT, with `error` filled; HF_E_MEMORY_LOW. */
int where_cache_get(struct where_cache *cache, struct slice text,
                    const struct where **out, struct where_error *error);

/* Empty the cache if it has grown too large. */
void where_cache_trim(struct where_cache *cache);
void where_cache_done(struct where_cache *cache);

#endif
