/* chain.h: the continuous check that all nodes decide alike.
 *
 * The state machine mixes the outcome of every command into a hash, the *chain*
 * (machine/state.h). Once a node has decided one command differently, its chain differs at every
 * later entry. So each Raft frame carries a *mark*: the sender's last applied index, and its chain
 * there. The receiver compares the mark with its own chain at that index, at once or when it has
 * applied that entry. This costs no frame of its own, and no confirmation waits for it.
 *
 * A difference does not say who is wrong. The node therefore opens a *dispute* about that index,
 * and names it in a report to all peers. Each peer answers in its own report with its chain there,
 * or at the oldest index that it still knows. The voters' answers end the dispute:
 *
 *   - If a majority has this node's chain, this node goes on. The other one finds out by itself.
 *   - If a majority shares another chain, this node has diverged, and is refilled (compare.h).
 *   - Otherwise the dispute stays open, and the node serves and reports a problem. That happens
 *     while the deciding voter is down, or runs a release that does not answer.
 *
 * The chain covers only what commands have decided. Damage that no command has met yet is left to
 * the digests of compare.h. None of this is stored.
 *
 *   mark                 u64 index, 0 = none; u64 chain
 *   FRAME_MARKED_RAFT    a Raft frame (consensus/rpc.h), and then a mark
 *   in a report          the mark that the sender disputes, and its answer to the receiver */
#ifndef HF_RAFTLOG_CHAIN_H
#define HF_RAFTLOG_CHAIN_H

#include "proto/bytes.h"
#include "raftlog/raftlog.h"

#define CHAIN_MARK_BYTES 16U
/* A node remembers its chain at this many of the latest entries. */
#define CHAIN_KEPT 4096U

struct peer_report;

struct chain_mark {
    uint64_t index;
    uint64_t value;
};

/* From a peer's last report. */
struct chain_report {
    struct chain_mark dispute;
    struct chain_mark answer;
    uint64_t
        answered_index; /* The dispute of that peer which this node has answered last. */
};

struct chain {
    /* The chain after each entry from `first` to `last`, by its index modulo CHAIN_KEPT. */
    uint64_t values[CHAIN_KEPT];
    uint64_t first, last;
    struct chain_mark awaited; /* A peer's mark that lies ahead of this node. */
    uint64_t agreed_index; /* The latest entry at which a peer had the same chain. */

    struct chain_mark dispute; /* With this node's own chain. */
    int64_t dispute_ms;        /* When it was opened. */
    int64_t quiet_until_ms;    /* No dispute is opened before this time. */
    bool is_announced;         /* The peers know of the dispute. */
    bool is_logged;            /* The node's log says that it is undecided. */
    bool is_due;               /* chain_turn has something to do. */
};

/* Call this when a state was opened, and after each entry that is applied whole. */
void chain_open(struct raftlog *r);
void chain_applied(struct raftlog *r);

void chain_write_mark(const struct raftlog *r, uint8_t at[CHAIN_MARK_BYTES]);
void chain_hear_mark(struct raftlog *r, const uint8_t at[CHAIN_MARK_BYTES]);

/* Write and read the part of a report that concerns the chain. `p` is the other node's last report,
 * and may be NULL for chain_write_report. */
void chain_write_report(const struct raftlog *r, const struct peer_report *p,
                        struct bytes_writer *out);
void chain_read_report(struct raftlog *r, struct peer_report *p,
                       struct bytes_reader *in);

/* In the turn of the loop, if `is_due` is set: announce, answer and decide disputes. */
void chain_turn(struct raftlog *r);
void chain_tick(struct raftlog *r);
/* Whether a dispute has been open for longer than its answers take. */
bool chain_is_undecided(const struct raftlog *r);
/* Whether a running voter contradicts this node in an open dispute. The deciding voter must then
 * apply the entry itself, because with this node's snapshot it would only repeat this node's chain.
 * So the node keeps its log, and sends no snapshot. */
bool chain_is_contested(const struct raftlog *r);

#endif
