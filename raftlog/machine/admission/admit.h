/* admit.h: the one place that decides whether a message may enter a queue.
 *
 * A caller describes the message and where it comes from. The table in admit.c says which
 * obstacles apply to that source, and what happens if the queue is full. What to do with a message
 * that is not admitted is up to the caller: a send fails, a dead letter is parked, and a redrive
 * leaves it behind.
 *
 * Disks and quotas differ between nodes, so the leader checks them before a request is logged
 * (space_use.h). The final job of a bundle never asks, because its room was taken at the close. */
#ifndef HF_RAFTLOG_ADMIT_H
#define HF_RAFTLOG_ADMIT_H

#include "raftlog/machine/state.h"

/* How far the `counted_bytes` of a send may be below the stored size. */
#define UNCOUNTED_BYTES_MAX 4096U
/* From this level on, a retry or redrive allows for that too. */
#define LEVEL_UNCOUNTED_MOVES 8U

enum source {
    SOURCE_SEND,    /* Also a publish, a transaction's send and a recurring message. */
    SOURCE_PREVIEW, /* The leader looks at a send before it is logged. */
    SOURCE_REPLACEMENT, /* A send that replaces the message with its dedup id. */
    SOURCE_HELD_COPY, /* A timer that is due, or a prepared message that is committed. */
    SOURCE_UNDO,      /* It is then admitted as a send too. */
    SOURCE_DEAD_LETTER,
    SOURCE_RETRY, /* A dead letter returns from another queue. */
    SOURCE_REDRIVE,
    SOURCE_REPLAY,
    SOURCE_LATE_EXTEND /* The worker of its last attempt takes a dead letter back. */
};

struct arrival {
    enum source source;
    uint64_t id;             /* Only a stored message has one. */
    uint32_t messages;       /* How many it adds, which is 0 for a replacement. */
    uint64_t bytes;          /* Their bodies and attributes. */
    uint64_t replaced_bytes; /* Those of the message that it replaces. */
    uint64_t charge;         /* What it adds to the queue's budgets. */
    /* The queue that it leaves, or NULL. Budgets that cover both are not asked. */
    const struct queue *from;
};

enum admission {
    ADMIT_YES,
    ADMIT_DISPLACING, /* Call displace_oldest first. */
    /* The others are obstacles. */
    ADMIT_FROZEN,
    ADMIT_PAUSED,
    ADMIT_TOO_LARGE,
    ADMIT_FULL,
    ADMIT_OVER_BUDGET
};

/* This changes nothing in the queue. */
enum admission admit(struct machine *m, struct queue *q, const struct arrival *a);
/* The same for one message that is stored in `from`. */
enum admission admit_stored(struct machine *m, struct queue *q, enum source source,
                            const struct queue *from, uint64_t id,
                            const struct slot *slot);
/* Returns HF_OK if the answer is no obstacle. Otherwise it fills `error` and returns its status. */
int admit_status(struct machine *m, struct queue *q, const struct arrival *a,
                 enum admission answer, struct op_error *error);

/* Most sends are far from every obstacle, and need not be described. If this is false, ask admit. */
static inline bool admit_is_certain(const struct machine *m, const struct queue *q,
                                    uint64_t bytes)
{
    const bool has_limit = q->config.value[QUEUE_max_messages] != 0 ||
                           q->config.value[QUEUE_max_bytes] != 0;

    return q->paused == PAUSE_NONE && (!q->has_budget || budget_is_ample(m, q)) &&
           (!has_limit || queue_has_room(q, 1, bytes));
}

#endif
