/* requests.c: see requests.h. */
#include "raftlog/machine/preload/requests.h"

#include "proto/crc32c.h"

#include <stdlib.h>

#define EPOCH_MS     1000
#define EPOCH_RANGES 8192U
#define EPOCH_BYTES  (32U << 20)
#define BUCKETS      8192U
#define BUCKET_WAYS  8U

struct requested_range {
    uint64_t ticket; /* 0 marks an unused element. */
    uint32_t hash;
    uint16_t epoch;
    int8_t depth;
    uint8_t magnitude; /* The number of bits in its count of records. */
};

static bool is_live(const struct preload_requests *r, const struct requested_range *e)
{
    return e->ticket != 0 && requests_is_recent(r, e->epoch);
}

/* Returns the table's element for a range, replacing the oldest of its bucket if necessary. Its
 * ticket is 0 if the range was not requested lately. */
static struct requested_range *find(struct preload_requests *r,
                                    const struct preload_range *range)
{
    const uint32_t hash = crc32c(range->tree, range->from.data, range->from.len);
    struct requested_range *bucket = &r->recent[(size_t)(hash % BUCKETS) * BUCKET_WAYS];
    struct requested_range *oldest = bucket;

    for (struct requested_range *e = bucket; e < bucket + BUCKET_WAYS; e++) {
        if (e->hash == hash && is_live(r, e)) {
            return e;
        }
        oldest = !is_live(r, e) || (is_live(r, oldest) && e->ticket < oldest->ticket)
                     ? e
                     : oldest;
    }
    *oldest = (struct requested_range){.hash = hash};
    return oldest;
}

static void next_epoch(struct preload_requests *r)
{
    r->epoch++;
    r->epoch_ranges = 0;
    r->epoch_bytes = 0;
}

uint64_t requests_add(struct preload_requests *r, struct store *s,
                      const struct preload_range *range, uint64_t bytes)
{
    const uint8_t magnitude = (uint8_t)(32 - __builtin_clz(range->records | 1U));
    struct requested_range *e;

    if (r->recent == NULL) {
        r->recent = calloc((size_t)BUCKETS * BUCKET_WAYS, sizeof *r->recent);
        if (r->recent == NULL) {
            return 0;
        }
    }
    e = find(r, range);
    if (e->ticket != 0 && e->depth >= range->depth && e->magnitude >= magnitude) {
        return e->ticket;
    }
    if (r->open == NULL) {
        r->open = preload_new(s);
    }
    if (r->open == NULL || !preload_add(r->open, range)) {
        return 0;
    }
    r->epoch_bytes += bytes;
    if (++r->epoch_ranges >= EPOCH_RANGES || r->epoch_bytes >= EPOCH_BYTES) {
        next_epoch(r);
    }
    e->depth =
        (int8_t)(e->ticket != 0 && e->depth > range->depth ? e->depth : range->depth);
    e->magnitude = e->magnitude > magnitude ? e->magnitude : magnitude;
    e->ticket = r->taken + 1;
    e->epoch = r->epoch;
    return e->ticket;
}

void requests_skip(struct preload_requests *r, const struct preload_range *range)
{
    if (r->loaded != 0) {
        struct requested_range *e = find(r, range);

        *e = (struct requested_range){.ticket = r->loaded,
                                      .hash = e->hash,
                                      .epoch = r->epoch,
                                      .depth = (int8_t)range->depth,
                                      .magnitude = UINT8_MAX};
    }
}

void requests_renew(struct preload_requests *r, const struct preload_range *range)
{
    if (r->recent != NULL) {
        find(r, range)->epoch = r->epoch;
    }
}

struct preload *requests_take(struct preload_requests *r)
{
    struct preload *p = r->open;

    r->open = NULL;
    r->taken += p != NULL;
    return p;
}

void requests_tick(struct preload_requests *r, int64_t now_ms)
{
    if (now_ms - r->epoch_began_ms >= EPOCH_MS) {
        r->epoch_began_ms = now_ms;
        next_epoch(r);
    }
}

void requests_done(struct preload_requests *r)
{
    preload_free(r->open);
    free(r->recent);
}
