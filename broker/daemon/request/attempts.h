/* attempts.h: finds a waiting request by its attempt id.
 *
 * A client that gives up a connection repeats its subscriptions and receives on a new one. The
 * leader may still believe that the old connection is alive, and would lease messages to it. So a
 * new request looks for its predecessor here, and ends it.
 *
 * The predecessor can also arrive last, even when the newer subscription has ended. So the table
 * remembers the latest subscriptions that have left it. */
#ifndef HF_BROKER_DAEMON_REQUEST_ATTEMPTS_H
#define HF_BROKER_DAEMON_REQUEST_ATTEMPTS_H

#include "proto/slice.h"

#include <sys/queue.h>

#define ATTEMPTS_BUCKETS 1024U
#define ATTEMPTS_ENDED   4096U

struct request;

/* An attempt id, and the connection that has used it. */
struct attempts_use {
    uint32_t queue;
    /* The two halves of the id. The second one counts the deliveries of a subscription. */
    uint64_t prefix;
    uint64_t number;
    uint64_t connection;
    /* The last older connection that asked for this stream and was rejected, or 0. */
    uint64_t rejected_connection;
};

/* It is part of its request. A zeroed entry stands for a request without an attempt id. */
struct attempts_entry {
    LIST_ENTRY(attempts_entry) link;
    struct request *request;
    struct attempts_use use;
};

/* A zeroed table is empty. */
struct attempts {
    LIST_HEAD(, attempts_entry) buckets[ATTEMPTS_BUCKETS];
    /* A ring, and the number of subscriptions that have ever entered it. */
    struct attempts_use ended[ATTEMPTS_ENDED];
    uint64_t ended_count;
};

/* The entry of a request that has begun. `attempt` has 16 bytes, or is absent. */
struct attempts_entry attempts_entry_of(struct request *r, uint32_t queue,
                                        struct slice attempt);

/* The listed request that this one repeats from another connection, or NULL. */
struct request *attempts_find_twin(const struct attempts *table,
                                   const struct attempts_entry *e);

/* The latest subscription of this entry's stream that has ended, or NULL. */
struct attempts_use *attempts_find_ended(struct attempts *table,
                                         const struct attempts_entry *e);

/* Both can be repeated. Remove an entry before its request loses its session. */
void attempts_add(struct attempts *table, struct attempts_entry *e);
void attempts_remove(struct attempts_entry *e);

#endif
