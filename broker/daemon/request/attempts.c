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
        e->request->op == OP_SUBSCRIBE ? e->use.prefix : e->use.prefix + e->use.number;

    return crc32c(e->use.queue, &key, sizeof key) % ATTEMPTS_BUCKETS;
}

static bool are_alike(const struct attempts_use *a, const struct attempts_use *b,
                      enum op_code op)
{
    const uint64_t distance = MIN(a->number - b->number, b->number - a->number);

    return a->prefix == b->prefix && a->queue == b->queue &&
           distance <= (op == OP_SUBSCRIBE ? STREAM_DELIVERIES_MAX : 0);
}

static bool are_twins(const struct attempts_entry *a, const struct attempts_entry *b)
{
    return a->request->op == b->request->op &&
           a->request->session != b->request->session &&
           are_alike(&a->use, &b->use, a->request->op);
}

struct attempts_entry attempts_entry_of(struct request *r, uint32_t queue,
                                        struct slice attempt)
{
    if (attempt.data == NULL) {
        return (struct attempts_entry){.request = NULL};
    }
    return (struct attempts_entry){.request = r,
                                   .use = {.queue = queue,
                                           .prefix = bytes_get_u64(attempt.data),
                                           .number = bytes_get_u64(attempt.data + 8),
                                           .connection = r->session->number}};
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

struct attempts_use *attempts_find_ended(struct attempts *table,
                                         const struct attempts_entry *e)
{
    const uint64_t count =
        e->request != NULL ? MIN(table->ended_count, ATTEMPTS_ENDED) : 0;

    for (uint64_t age = 1; age <= count; age++) {
        struct attempts_use *use =
            &table->ended[(table->ended_count - age) % ATTEMPTS_ENDED];

        if (are_alike(use, &e->use, OP_SUBSCRIBE)) {
            return use;
        }
    }
    return NULL;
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
    if (e->link.le_prev == NULL) {
        return;
    }
    LIST_REMOVE(e, link);
    e->link.le_prev = NULL;
    if (e->request->op == OP_SUBSCRIBE) {
        struct attempts *table = &e->request->dispatch->attempts;

        table->ended[table->ended_count++ % ATTEMPTS_ENDED] = e->use;
    }
}
