/* tool_load.h: threads that send, receive and ack as fast as they may, for bench.
 *
 * Each thread has a client of its own. What they share are a few counters and the flags
 * that end them. A body begins with its number and the moment it was sent, when it is
 * long enough (LOAD_STAMP_BYTES). The rest is random, so that it does not compress.
 *
 * With a rate, each request has a moment at which it is due, and its time counts from that
 * moment: a cluster that stalls is charged for the requests that it kept from starting. */
#ifndef HF_BROKER_TOOL_LOAD_H
#define HF_BROKER_TOOL_LOAD_H

#include "broker/tool/tool_command.h"
#include "broker/tool/bench/tool_histogram.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#define LOAD_THREADS_MAX  1024u
#define LOAD_INFLIGHT_MAX 512u
#define LOAD_STAMP_BYTES 16u

/* A message seen by a consumer: its number, the cluster's time of the answer, and the
 * order of arrival within that consumer. */
struct load_sight {
    int64_t due_ms;  /* from the answer to the send */
    int64_t seen_ms; /* 0 = not yet */
    int64_t due_us;  /* both again by the clock of this machine; 0 = without a delay */
    int64_t seen_us;
};

struct load {
    const struct tool *t;
    char queue[64];  /* with `queues`, the prefix of their names */
    unsigned queues; /* of tool_queue_set; each send picks one at random. 0 = none */
    unsigned groups; /* each message picks a group at random; 0 = no groups */
    uint64_t window; /* messages from the start of the send to the ack; 0 = no limit */
    unsigned size;         /* bytes of a body */
    unsigned batch;        /* messages of a request */
    unsigned receive_max;  /* of a consumer's receive, if it differs from `batch`; else 0 */
    unsigned slots;        /* Consumers are workers with this concurrency; 0 = they receive. */
    unsigned inflight;     /* requests of a thread on the wire */
    bool gather;           /* hf_client_gather_sends */
    bool noop;             /* send commands without effect instead */
    uint64_t limit;        /* messages in all; 0 = until stop_sending */
    uint64_t ahead;        /* unacked messages at which senders pause; 0 = no limit */
    int64_t rate;          /* messages a second of all senders; 0 = as fast as it goes */
    int64_t paced_from_us; /* when the first of them is due */
    int64_t delay_max_ms;  /* random delays 0..this; 0 = none */
    int64_t deliver_at_ms; /* the same for all; 0 = none */
    struct load_sight *sights; /* by number, or NULL */
    atomic_bool stop_sending;
    atomic_bool stop_receiving;
    atomic_uint_fast64_t numbered; /* messages given a number */
    atomic_uint_fast64_t next_queue; /* consumers visit the queues in turn */
    atomic_uint_fast64_t entered;  /* messages let into the window */
    atomic_uint_fast64_t sending;  /* threads that may still send */
    atomic_uint_fast64_t sent;     /* confirmed */
    atomic_uint_fast64_t received;
    atomic_uint_fast64_t acked;
    atomic_uint_fast64_t duplicates;
    atomic_uint_fast64_t errors;
    atomic_uint_fast64_t
        out_of_order; /* a number lower than one before it, per consumer */
    pthread_mutex_t lock;
    sem_t connected; /* posted by each thread that waits to begin its round trips */
    sem_t begin;
    struct tool_histogram
        send_us; /* of a request; merged under the lock when a thread ends */
    struct tool_histogram receive_us;
    struct tool_histogram ack_us;
    struct tool_histogram whole_us; /* from the send to the receive */
    struct tool_histogram
        round_trip_us; /* from the send to the last ack of its batch */
    char first_error[400];
    pthread_t threads[LOAD_THREADS_MAX];
    unsigned thread_count;
};

int64_t load_now_us(void);

/* Start threads. False: it was complained about; stop and join those that run. */
bool load_start_producers(struct load *load, unsigned count);
bool load_start_consumers(struct load *load, unsigned count);
/* Each thread keeps `inflight` round trips going: send a batch, receive as many messages
 * from the same queue, ack them. The first call returns when all threads have connected.
 * The second lets them run, and is needed after a failure of the first too. */
bool load_connect_round_trips(struct load *load, unsigned count);
void load_begin_round_trips(struct load *load);
/* Wait for all threads; the flags must be set, or the limit be reached. */
void load_join(struct load *load);

#endif
