/* quarantine.h: work that this node leaves out for a while, because it has failed at it.
 *
 * A read, the leader's check of a request, a response and a preload run on one node, and change
 * nothing. So a bug in them needs neither a halt nor consensus. But clients repeat their requests,
 * and would end one process after the other. A node that starts with the record of such a failure
 * therefore rejects that operation on that queue with Frozen, or does without that side work
 * (activity.h).
 *
 * Nodes do not learn this from each other, because the cause may be one machine. The node decides
 * how long a quarantine lasts (node/halt/avoid.h). No command may decide anything by it. */
#ifndef HF_RAFTLOG_QUARANTINE_H
#define HF_RAFTLOG_QUARANTINE_H

#include "raftlog/failure.h"

#define QUARANTINE_FAILURES 64U
/* An operation that has failed for this many queues is left out for all. Otherwise the restarts
 * would reach the limit of the systemd unit. */
#define QUARANTINE_SUBJECTS 5U

struct machine;
struct queue;

/* A zeroed struct is empty. */
struct quarantine {
    uint32_t count;
    struct failure failures[QUARANTINE_FAILURES];
};

/* Returns false if that operation on that subject is in quarantine already. */
bool quarantine_add(struct quarantine *q, const struct failure *f);
/* Whether the operation is left out for all queues. */
bool quarantine_is_general(const struct quarantine *q, const char *operation);

/* Returns HF_OK, or the status with which the request is rejected, with `error` filled. */
int quarantine_check(struct machine *m, const struct op_request *request,
                     struct arena *arena, struct op_error *error);
/* Whether this side work is left out for the queue, or with NULL for any queue. */
bool quarantine_stops(const struct machine *m, const char *side_work,
                      const struct queue *queue);

#endif
