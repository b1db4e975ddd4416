/* where_cache.c: see where_cache.h. */
#include "raftlog/rules/where_cache.h"

#include "proto/crc32c.h"

#include <stdlib.h>

#define BUCKETS 16384u
/* The cache is emptied above this size. That is more than the subscriptions of one topic can
 * need, so a busy topic is not compiled again and again. */
#define BYTES_MAX (48u << 20)

struct where_cached {
    struct where_cached *next;
    struct slice text;
    const struct where *where;
    max_align_t memory[]; /* the program, then the text */
};

static int add(struct where_cache *cache, struct where_cached **bucket,
               struct slice text, struct where_error *error)
{
    size_t bytes = where_check(text, error);
    struct where_cached *one;

    if (bytes == 0) {
        return HF_E_INVALID_ARGUMENT;
    }
    one = malloc(sizeof *one + bytes + text.len);
    if (one == NULL) {
        return HF_E_MEMORY_LOW;
    }
    one->where = where_compile(text, one->memory);
    one->text =
        slice_of(memcpy((uint8_t *)one->memory + bytes, text.data, text.len), text.len);
    one->next = *bucket;
    *bucket = one;
    cache->bytes += sizeof *one + bytes + text.len;
    cache->compiled++;
    return HF_OK;
}

int where_cache_get(struct where_cache *cache, struct slice text,
                    const struct where **out, struct where_error *error)
{
    struct where_cached **bucket;
    int rc;

    if (cache->buckets == NULL &&
        (cache->buckets = calloc(BUCKETS, sizeof *cache->buckets)) == NULL) {
        return HF_E_MEMORY_LOW;
    }
    bucket = &cache->buckets[crc32c(0, text.data, text.len) % BUCKETS];
    for (const struct where_cached *one = *bucket; one != NULL; one = one->next) {
        if (slice_equal(one->text, text)) {
            *out = one->where;
            return HF_OK;
        }
    }
    rc = add(cache, bucket, text, error);
    if (rc == HF_OK) {
        *out = (*bucket)->where;
    }
    return rc;
}

void where_cache_trim(struct where_cache *cache)
{
    if (cache->bytes > BYTES_MAX) {
        where_cache_done(cache);
    }
}

void where_cache_done(struct where_cache *cache)
{
    for (uint32_t i = 0; cache->buckets != NULL && i < BUCKETS; i++) {
        while (cache->buckets[i] != NULL) {
            struct where_cached *one = cache->buckets[i];

            cache->buckets[i] = one->next;
            free(one);
        }
    }
    free(cache->buckets);
    cache->buckets = NULL;
    cache->bytes = 0;
}
