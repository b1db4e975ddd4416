/* delayed.h: the commands that the leader has put aside until their records are in memory.
 *
 * The log is applied in order, so a command that waited for the disk there would hold up all queues.
 * Here, others overtake it, within these rules:
 *
 * - A connection's commands keep their order. Only its sends, settles, transactions and heartbeats
 *   may overtake its receives, as docs/protocol.md allows.
 * - Receives that share one of their `order_bits` keep their order.
 * - A command without a connection follows all delayed writes, because it may clean up after one.
 *   Only a FIRE follows nothing.
 * - Rare commands, such as a change of permissions, overtake nothing: all delayed ones are proposed
 *   first. Those then wait in the log, which holds up everybody once.
 *
 * A *write* is any command but a receive or a FIRE. The writes of one type to one queue or topic are a
 * *flow*. Only a few of each flow read at a time, so that the disk's own queue stays short.
 *
 * Connections and flows are hashed. A collision only makes a command wait longer. */
#ifndef HF_RAFTLOG_DELAYED_H
#define HF_RAFTLOG_DELAYED_H

#include "raftlog/raftlog.h"

#define DELAYED_CONNECTIONS  4096U
#define DELAYED_FLOWS        1024U
#define DELAYED_FLOW_READERS 32U
/* Beyond these counts, or LIMIT_PROPOSE_QUEUE_BYTES, a command that must wait gets RateLimited. */
#define DELAYED_FLOW_MAX (2U * LIMIT_REQUESTS_IN_FLIGHT)
#define DELAYED_MAX      (8U * DELAYED_FLOW_MAX)

struct proposal {
    struct command command;
    raftlog_done_fn done;
    void *ctx;
    uint64_t term;
};

struct delayed_owner {
    /* Request a command's records. Returns the ticket to wait for, or 0 if nothing is missing. */
    uint64_t (*examine)(void *ctx, const struct command *command);
    /* Give a command to the log. Returns a status, as raftlog_propose does. */
    int (*propose)(void *ctx, const struct proposal *proposal);
    void *ctx;
};

/* A zeroed struct is empty. */
struct delayed {
    /* The commands, in the order of their arrival. The other members sum them up. */
    struct delayed_command *first;
    struct delayed_command *last;
    uint32_t count;
    uint32_t writes;
    uint64_t bytes;
    uint64_t order_bits;
    struct delayed_connection {
        bool has_write;
        bool has_receive;
    } connections[DELAYED_CONNECTIONS];
    struct delayed_flow {
        uint32_t count;
        uint32_t readers;
    } flows[DELAYED_FLOWS];
};

/* Propose a command now, or copy it and put it aside. Returns a status, as raftlog_propose does. */
int delayed_propose(struct delayed *list, const struct delayed_owner *owner,
                    const struct proposal *proposal);
/* Call this after each preload. All up to the ticket `loaded` have ended. */
void delayed_release(struct delayed *list, const struct delayed_owner *owner,
                     uint64_t loaded);
/* Whether the command with this context is the last one that is put aside. */
bool delayed_ends_with(const struct delayed *list, const void *ctx);

#endif
