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
 * Nothing is stored or set aside for this. Other senders stay rejected until the use is below the
 * ordinary limit again. Beyond the reserve, a worker gets the same error as they do. */
#ifndef HF_RAFTLOG_RESERVE_H
#define HF_RAFTLOG_RESERVE_H

#include "proto/op.h"

struct machine;
struct queue;

/* `overfill` doubles a queue's limits, and adds at least this much to small ones. */
#define RESERVE_MESSAGES 1024U
#define RESERVE_BYTES    (16U << 20)

/* Whether the request that is being checked or applied may put a message of this size into a queue
 * that is full. A queue that displaces messages keeps doing that instead. */
bool reserve_overfills(const struct machine *m, const struct queue *q, uint64_t bytes);

#endif
