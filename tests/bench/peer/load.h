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
#define LOAD_QUEUE       "bench"
#define LOAD_BODY_BYTES  100
#define LOAD_WINDOW_MAX  512
#define LOAD_WAIT_MS     100   /* how soon a thread sees that it should end */
#define LOAD_PATIENCE_MS 30000 /* for an answer that must come */

struct body {
    char bytes[LOAD_BODY_BYTES];
};

struct link;   /* a connection; it belongs to one thread, until the program ends */
struct runner; /* a thread of the load loop */

/* Create the queue through the server at `port`. Gives the link for the calls below.
 * Under a `light` load a client must not hold a request back to gather more. */
struct link *peer_create_queue(int port, bool light);
void peer_delete_queue(struct link *admin);

/* Connect to the queue's leader. A consumer asks for `window` messages ahead. */
struct link *peer_open_producer(const struct link *admin);
struct link *peer_open_consumer(const struct link *admin, unsigned window);

/* Write one request for each body, in as few packets as possible. */
void peer_send(struct link *link, const struct body *bodies, unsigned count);

/* Wait about `wait_us` for answers. Returns how many more sends are confirmed. */
unsigned peer_confirmed(struct link *link, int64_t wait_us);

/* Wait about LOAD_WAIT_MS for messages, pass each to load_received, and ack each.
 * Returns how many more acks are done. */
unsigned peer_consume(struct link *link, struct runner *runner);

void load_received(struct runner *runner, const void *body, size_t len);
_Noreturn void load_fail(const char *what, const char *why);

/* Gives zeroed memory, or fails. */
void *load_allocate(size_t bytes);

#endif
