/* plan.h: decide which records to preload for commands that are about to be applied.
 *
 * A read is examined as a command of its type. Examining a command costs time, and most
 * nodes have everything in memory. So while the state has not been read from disk, a queue that
 * needed nothing is not examined again for a second or two, and a small state is never examined.
 *
 * Nothing here changes the state or any result. */
#ifndef HF_RAFTLOG_PRELOAD_PLAN_H
#define HF_RAFTLOG_PRELOAD_PLAN_H

#include "raftlog/command.h"
#include "raftlog/machine/machine.h"
#include "raftlog/machine/preload/requests.h"

/* The most rounds of preloading for one command. Each round loads records that name the next
 * ones. The longest chain is: the open groups, a group, its index, a copy, its original, and the
 * parts of that. */
#define PLAN_ROUNDS_MAX    6U
#define PLAN_STREAMS       256U
#define PLAN_CACHED_QUEUES 4096U

/* A queue that is being drained. Its window doubles with each receive that follows soon. */
struct preload_stream {
    /* The queue's count of deliveries when it was last examined. */
    uint64_t received;
    uint64_t read_ahead_at;
    uint32_t queue;
    uint16_t epoch;
    uint16_t window;
};

/* A queue whose last examination found nothing to wait for. */
struct cached_queue {
    uint32_t name_hash;
    uint16_t epoch;
};

/* A zeroed struct is ready for use. */
struct preload_plan {
    struct preload_requests requests;
    bool reads_disk; /* Set by the owner: much of the state is being read from disk. */
    struct preload_stream streams[PLAN_STREAMS];
    struct cached_queue cached[PLAN_CACHED_QUEUES];
};

/* Request the records that a command or an entry will read. `answers` is true if this node sends
 * the responses. Returns 0 if nothing is missing. Otherwise the caller waits for the preload with
 * the returned ticket, and then calls again. */
uint64_t preload_plan_command(struct preload_plan *p, struct machine *m,
                              const struct command *command, int64_t now_ms);
uint64_t preload_plan_entry(struct preload_plan *p, struct machine *m,
                            struct slice entry, bool answers);

#endif
