/* reads.h: find the records that a command or a read is about to read, and request them.
 *
 * These functions only read the store, and only through ranges that have been loaded. Where they
 * meet one that has not, they request it and leave out what depends on it. So the caller waits for
 * `ticket` and asks again: first the index is loaded, and then the messages that it names. */
#ifndef HF_RAFTLOG_PRELOAD_READS_H
#define HF_RAFTLOG_PRELOAD_READS_H

#include "raftlog/machine/preload/requests.h"
#include "raftlog/machine/state.h"

struct reads {
    struct machine *m;
    struct preload_requests *requests;
    int64_t now_ms;
    /* This node sends the bodies to the client. A follower does not read them. */
    bool answers;
    bool reads_disk; /* As in struct preload_plan. */
    /* The result: the ticket of the last preload that the commands need, or 0. */
    uint64_t ticket;
    /* A transaction reads what it deletes, to be able to undo that. */
    bool in_transaction;
};

/* What the receives of one log entry take from a queue, at most. */
struct demand {
    const struct queue *queue;
    struct slice filter;
    bool whole_groups;
    uint32_t messages;
    uint32_t receives;
    /* The most messages that a receive takes from one group. */
    uint32_t longest_run;
};

/* Request the messages of the demand, and read ahead up to `window` times as many. Only the
 * demand itself is waited for. Returns how many messages were covered. */
uint32_t reads_of_receives(struct reads *r, const struct demand *demand,
                           uint32_t window);
void reads_of_sends(struct reads *r, const struct queue *q,
                    const struct op_send_entry *entries, uint32_t count);
void reads_of_settle(struct reads *r, const struct queue *q, struct slice receipt);
/* Request what a FIRE will read in this queue. Returns about how much of the FIRE's `limit` the
 * queue will use. */
uint32_t reads_of_fire(struct reads *r, const struct queue *q, uint32_t limit);
/* Returns false if no redrive is due. */
bool reads_of_redrives(struct reads *r, uint32_t limit);
/* For a search of the queue that holds this message. */
void reads_of_holder(struct reads *r, uint64_t id);
/* Request the records for any other operation that changes or shows stored messages of q. */
void reads_of_request(struct reads *r, struct queue *q, const struct op_request *op);

#endif
