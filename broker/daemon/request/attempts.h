/* attempts.h: finds a waiting request by its attempt id.
 *
 * A client that gives up a connection repeats its subscriptions and receives on a new one. The
 * leader may still believe that the old connection is alive, and would lease messages to it. So a
 * new request looks for its predecessor here, and ends it. */
#ifndef HF_BROKER_DAEMON_REQUEST_ATTEMPTS_H
#define HF_BROKER_DAEMON_REQUEST_ATTEMPTS_H

#include "proto/slice.h"

#include <sys/queue.h>

#define ATTEMPTS_BUCKETS 1024U

struct request;

/* It is part of its request. A zeroed entry stands for a request without an attempt id. */
struct attempts_entry {
    LIST_ENTRY(attempts_entry) link;
    struct request *request;
    uint32_t queue;
    /* The two halves of the id. The second one counts the deliveries of a subscription. */
    uint64_t prefix;
    uint64_t number;
};

/* A zeroed table is empty. */
struct attempts {
    LIST_HEAD(, attempts_entry) buckets[ATTEMPTS_BUCKETS];
};

/* The entry of a request that has begun. `attempt` has 16 bytes, or is absent. */
struct attempts_entry attempts_entry_of(struct request *r, uint32_t queue,
                                        struct slice attempt);

/* The listed request that this one repeats from another connection, or NULL. */
struct request *attempts_find_twin(const struct attempts *table,
                                   const struct attempts_entry *e);

/* Both can be repeated. Remove an entry before its request loses its session. */
void attempts_add(struct attempts *table, struct attempts_entry *e);
void attempts_remove(struct attempts_entry *e);

#endif
