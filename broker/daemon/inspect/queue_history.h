/* queue_history.h: the figures of every queue over an hour or a day, in this node's memory.
 *
 * The console draws charts without a monitoring system, so each node samples its queues. To keep
 * 100,000 queues affordable, only the changes between samples are stored. When the memory limit
 * is reached, queues lose their oldest samples. A restart loses all of them.
 *
 * A round notes each queue once, in the order of the names:
 *
 *     queue_history_begin, queue_history_note ..., queue_history_end
 *
 * The last HISTORY_ROUNDS rounds are kept. A queue that a round does not note is forgotten.
 * Readers may come between any two calls. Nothing here is logged, stored or replicated. */
#ifndef HF_BROKER_DAEMON_INSPECT_QUEUE_HISTORY_H
#define HF_BROKER_DAEMON_INSPECT_QUEUE_HISTORY_H

#include "proto/op.h"

#define HISTORY_STEP_MS 10000
#define HISTORY_ROUNDS  361u
#define HISTORY_BYTES   (24u << 20)
/* A second history takes only one of this many rounds, so it covers a day. */
#define HISTORY_DAY_STEPS 24u
#define HISTORY_DAY_BYTES (8u << 20)

struct queue_history;

/* The changes of all queues take at most `bytes_max`. Beyond that, a queue that changes
 * loses its oldest samples. Each queue also costs 206 bytes and its name. NULL: out of
 * memory. */
struct queue_history *queue_history_open(size_t bytes_max);
void queue_history_close(struct queue_history *h);
/* The memory that the stored changes take now. */
size_t queue_history_bytes(const struct queue_history *h);

/* A round that was begun must be ended before the next one. */
void queue_history_begin(struct queue_history *h, int64_t now_ms);
/* Add a sample of a queue, whose figures are those at `now_ms`. If memory is short, the queue is
 * left out. */
void queue_history_note(struct queue_history *h, const struct op_queue_info *queue,
                        int64_t now_ms);
void queue_history_end(struct queue_history *h);

/* The samples of `queue`, or with NULL of all queues together. A queue that no round has
 * noted has none. They live in the arena. HF_E_MEMORY_LOW. */
int queue_history_read(const struct queue_history *h, const struct op_queue_info *queue,
                       struct arena *arena, struct op_queue_history_reply *out);

struct queue_history_hit {
    /* Borrowed until the next queue_history_note or queue_history_end. */
    struct slice name;
    uint64_t score;
};

struct queue_history_filter {
    bool (*shows)(void *ctx, struct slice name);
    void *ctx;
};

/* The first `wanted` queues that match, in the order asked for. `hits` has room for twice as
 * many. `filter` may be NULL. Returns how many. */
uint32_t queue_history_search(const struct queue_history *h,
                              const struct op_queue_search *search,
                              const struct queue_history_filter *filter,
                              struct queue_history_hit *hits, uint32_t wanted);

#endif
