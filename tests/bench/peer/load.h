/* load.h: what the load loop needs of another broker's client.
 *
 * One file for each broker defines the peer_ functions. Every failure ends the program
 * through load_fail: a run with errors gives no figure. */
#ifndef HF_TESTS_BENCH_PEER_LOAD_H
#define HF_TESTS_BENCH_PEER_LOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LOAD_HOST        "127.0.0.1"
#define LOAD_QUEUE       "bench%u" /* the name of a queue, from its number */
#define LOAD_NAME_BYTES  24
#define LOAD_QUEUES_MAX  20000
#define LOAD_WINDOW_MAX  512
#define LOAD_WAIT_MS     100   /* how soon a thread sees that it should end */
#define LOAD_PATIENCE_MS 30000 /* for an answer that must come */

struct message {
    const char *queue;
    const char *body;
    size_t len;
};

/* The queues of a consumer are first, first + 1, ... */
struct share {
    unsigned first, count;
};

struct link;   /* a connection; it belongs to one thread, until the program ends */
struct runner; /* a thread of the load loop */

/* Create the queues through the server at `port`. Gives the link for the calls below.
 * Under a `light` load a client must not hold a request back to gather more. */
struct link *peer_create_queues(int port, unsigned count, bool light);
void peer_purge(struct link *admin, const char *queue);
void peer_delete_queues(struct link *admin, unsigned count);

/* Connect to the leader of the first queue. A consumer asks each of its queues for
 * `window` messages ahead. */
struct link *peer_open_producer(const struct link *admin);
struct link *peer_open_consumer(const struct link *admin, struct share share,
                                unsigned window);

/* Write one request for each of `count` results of load_next_message, in as few packets as
 * possible. */
void peer_send(struct link *link, struct runner *runner, unsigned count);

/* Wait about `wait_us` for answers. Returns how many more sends are confirmed. */
unsigned peer_confirmed(struct link *link, int64_t wait_us);

/* Wait about LOAD_WAIT_MS for messages, pass each to load_received, and ack each.
 * Returns how many more acks are done. */
unsigned peer_consume(struct link *link, struct runner *runner);

/* Borrows the body until the next call. */
struct message load_next_message(struct runner *runner);
/* `len` is the length of the whole body, of which the first 8 bytes are read. */
void load_received(struct runner *runner, const void *body, size_t len);
/* Borrows the name until the program ends. */
const char *load_queue_name(unsigned number);
_Noreturn void load_fail(const char *what, const char *why);

/* Gives zeroed memory, or fails. */
void *load_allocate(size_t bytes);

#endif
