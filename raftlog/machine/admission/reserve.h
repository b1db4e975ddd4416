/* reserve.h: room that only workers use, so that they can drain what is full (level 7).
 *
 * Only acks make room in a cluster that a backlog has filled. But a worker may have to store a
 * result, or send the next job, before it can ack. If those sends waited for room, the backlog would
 * block its own removal. So a request can ask to go beyond three kinds of limit, each by a bounded
 * amount:
 *
 *   `reserve`    the disk and the quota: the leader decides, with raftlog_lacks_space
 *   `reserve`    a team's budget: by its overdraft (budget.c)
 *   `overfill`   a queue's max_messages and max_bytes: here
 *
 * A transaction that acks has `reserve` without asking. It also has `overfill` if the queue of its
 * ack is full, which is so for every worker in a cycle of full queues. Elsewhere a full queue keeps
 * slowing the stage before it down. If it frees as much as it adds, it may go beyond the reserve.
 *
 * A stage that sends more than it acks can use up the reserve, and would then block the later
 * stages, which alone can free it. So a queue without a backlog, a short one, takes a worker's
 * messages even then, up to twice the reserve. The last stage that has a backlog sends to such a
 * queue, so it can go on.
 *
 * Nothing is stored or set aside for this. Other senders stay rejected until the use is below the
 * ordinary limit again. Beyond the reserve, a worker gets the same error as they do. */
#ifndef HF_RAFTLOG_RESERVE_H
#define HF_RAFTLOG_RESERVE_H

#include "proto/op.h"

struct machine;
struct queue;

/* From this level on, budgets and queues have the rules for transactions and short queues. */
#define LEVEL_DRAINING 8U

/* What the running transaction found at its start, if it acks. */
struct reserve_tx {
    bool acks;
    const struct queue *full_source; /* A full queue from which it acks, or NULL. */
    uint64_t backlog_bytes; /* The largest backlog of the queues to which it sends. */
};

/* The transaction has not been checked yet. */
void reserve_begin_tx(struct machine *m, const struct op_tx *op);
void reserve_end_tx(struct machine *m);

/* Whether the request that is being checked or applied may use the reserve of a budget. */
bool reserve_is_claimed(const struct machine *m);
/* Whether the queue, and any other to which its transaction sends, is short beside this reserve.
 * reserve_is_claimed must be true. */
bool reserve_feeds_short_queue(const struct machine *m, const struct queue *q,
                               uint64_t reserve_bytes);

/* `overfill` doubles a queue's limits, and adds at least this much to small ones. */
#define RESERVE_MESSAGES 1024U
#define RESERVE_BYTES    (16U << 20)

/* Whether the request that is being checked or applied may put a message of this size into a queue
 * that is full. A queue that displaces messages keeps doing that instead. */
bool reserve_overfills(const struct machine *m, const struct queue *q, uint64_t bytes);

#endif
