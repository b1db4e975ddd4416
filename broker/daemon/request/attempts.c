/* attempts.c: a hash table of the waiting requests that have an attempt id. */
#include "broker/daemon/request/attempts.h"

#include "broker/daemon/request/dispatch_inside.h"
#include "proto/bytes.h"
#include "proto/crc32c.h"

#include <sys/param.h>

/* No stream has this many deliveries. Ids that are further apart share a prefix for another reason:
 * for example, UUIDs can begin with the time. */
#define STREAM_DELIVERIES_MAX (UINT64_C(1) << 40)

static uint32_t bucket_of(const struct attempts_entry *e)
{
    const uint64_t key =
        e->request->op == OP_SUBSCRIBE ? e->prefix : e->prefix + e->number;

    return crc32c(e->queue, &key, sizeof key) % ATTEMPTS_BUCKETS;
}

static bool are_twins(const struct attempts_entry *a, const struct attempts_entry *b)
{
    const uint64_t distance = MIN(a->number - b->number, b->number - a->number);

    return a->prefix == b->prefix && a->queue == b->queue &&
           a->request->op == b->request->op &&
           a->request->session != b->request->session &&
           distance <= (a->request->op == OP_SUBSCRIBE ? STREAM_DELIVERIES_MAX : 0);
}

struct attempts_entry attempts_entry_of(struct request *r, uint32_t queue,
                                        struct slice attempt)
{
    if (attempt.data == NULL) {
        return (struct attempts_entry){.request = NULL};
    }
    return (struct attempts_entry){.request = r,
                                   .queue = queue,
                                   .prefix = bytes_get_u64(attempt.data),
                                   .number = bytes_get_u64(attempt.data + 8)};
}

struct request *attempts_find_twin(const struct attempts *table,
                                   const struct attempts_entry *e)
{
    const struct attempts_entry *other =
        e->request != NULL ? LIST_FIRST(&table->buckets[bucket_of(e)]) : NULL;

    while (other != NULL && !are_twins(e, other)) {
        other = LIST_NEXT(other, link);
    }
    return other != NULL ? other->request : NULL;
}

void attempts_add(struct attempts *table, struct attempts_entry *e)
{
    if (e->request != NULL && e->link.le_prev == NULL) {
        const uint32_t bucket = bucket_of(e);

        LIST_INSERT_HEAD(&table->buckets[bucket], e, link);
    }
}

void attempts_remove(struct attempts_entry *e)
{
    if (e->link.le_prev != NULL) {
        LIST_REMOVE(e, link);
        e->link.le_prev = NULL;
    }
}
