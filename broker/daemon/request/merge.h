/* merge.h: adjacent single requests of one connection share one command in the log.
 *
 * Under load, the number of commands decides what a message costs. So within a *round*, in which a
 * connection's input is read or waiting receives are served, a small request is held back until the
 * next one is known. If that has the same fields, except for its entry, its sequence number or its
 * attempt id, both become one command (raftlog/machine/merged.h). Each request still gets its own
 * outcome. Nothing waits beyond the round, so no latency is added.
 *
 * One group of sends or settles and one of receives can be open, because a worker sends acks and
 * receives in turn. So a send or settle can overtake a receive, as docs/protocol.md allows. All other
 * commands keep their order, provided that they are proposed with merge_propose_alone. */
#ifndef HF_BROKER_DAEMON_REQUEST_MERGE_H
#define HF_BROKER_DAEMON_REQUEST_MERGE_H

#include "raftlog/raftlog.h"

#include <sys/queue.h>

struct dispatch;
struct request;

struct merge {
    uint32_t rounds; /* Rounds can be nested, and the outermost one counts. */
    bool
        is_amid_command; /* Some requests of a command are answered, and not all are applied. */
    struct merge_group *writes;
    struct merge_group *receives;
    /* The log has rejected these. They end with the round, so that no callback runs while another
     * request is being proposed. */
    STAILQ_HEAD(, merge_group) rejected;
    STAILQ_HEAD(, merge_group) spare;
    uint32_t spare_count;
    struct op_buffer fields; /* of the command that is being proposed */
};

void merge_init(struct merge *m);
/* Free the memory. No round may be open. */
void merge_done(struct merge *m);

/* Whether a round is open (dispatch_begin_round), and the cluster's level has merged commands. */
bool merge_is_possible(const struct dispatch *d);

/* Like raftlog_propose, with `r` as the context of `done`, for a small SEND, SETTLE or RECEIVE while
 * merge_is_possible. If the log rejects the command later, `done` gets that status. The caller
 * charges the request, which is refunded if a send or settle must wait for the disk. */
int merge_propose(struct dispatch *d, const struct command *command,
                  raftlog_done_fn done, struct request *r);

/* raftlog_propose for any other command of a request or session. It follows all that is held back. */
int merge_propose_alone(struct dispatch *d, const struct command *command,
                        raftlog_done_fn done, void *ctx);

#endif
