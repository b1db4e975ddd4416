/* replica.h: refills. A node that lacks more than the log holds is sent the whole state
 * (transfer.h).
 *
 *   replica.c       the links of both directions, and the tick
 *   replica_out.c   who sends, and when
 *   replica_in.c    receive a state, install it, remove the old one
 *   replica_hold.c  keep the log that the receiver needs afterwards
 *
 * An applied state holds only committed entries, so any healthy node may send it, and a change of
 * leader does not end a transfer. The receiver tells everybody in its reports which index it is
 * receiving. So no second transfer begins, and the next leader still has the log after it. */
#ifndef HF_RAFTLOG_REPLICA_H
#define HF_RAFTLOG_REPLICA_H

#include "raftlog/node/refill/transfer.h"
#include "raftlog/node/space/space.h"

#define REPLICA_STUCK_MS     60000 /* A refill without progress is abandoned after this. */
#define REPLICA_QUEUE        16u
#define REPLICA_REMOVED_DIRS 4u

struct replica_out {
    uint64_t queue[REPLICA_QUEUE]; /* raft ids that wait for the state */
    uint32_t count;
    int64_t retry_ms; /* none begins before: there was no room on a disk */
    bool exact;       /* the next one sends no estimate, which may have been too high */

    /* A leader: the node that a follower was last asked to refill. */
    uint64_t delegated_for;
    int64_t delegated_ms;
    /* A follower: the node that the leader asks it to refill; 0 = none. */
    uint64_t requested;

    struct transfer_out *transfer;
    uint64_t to;
    uint64_t index;
    bool needs_leader;    /* the receiver takes a state only from its leader */
    uint64_t spill_bytes; /* the size of the data file at which the export must hurry */
    bool spills;          /* the export goes to a file */
    uint64_t sent_bytes;  /* since the start */
};

struct replica_in {
    struct transfer_in *transfer;
    uint64_t number;     /* of the state directory being built; 0 = none */
    uint64_t told_index; /* what the reports last said */
    uint64_t progress;   /* changes whenever the transfer advances */
    int64_t progress_ms;
    bool staged;
    uint64_t staged_term;
    struct snapshot_mark staged_mark;

    uint64_t
        garbage[REPLICA_REMOVED_DIRS]; /* state directories to remove on a worker */
    uint32_t garbage_count;
    bool garbage_busy;
    uint64_t garbage_number;
    uv_work_t garbage_work;
};

/* The log from `index` on is kept for one node. */
struct replica_hold {
    uint64_t raft_id; /* 0 = free place */
    uint64_t index;
    uint64_t goal;      /* it has caught up when it has applied this; 0 = not set yet */
    uint64_t lag_bytes; /* the least so far */
    int64_t until_ms;
    bool receiving; /* by its last report */
};

struct replica {
    struct replica_out out;
    struct replica_in in;
    struct replica_hold holds[MEMBERS_MAX];
};

/* ---- replica.c ---- */

void replica_tick(struct raftlog *r);
/* The node stops: give up the state that it receives. */
void replica_cancel(struct raftlog *r);
bool replica_busy(const struct raftlog *r);
void replica_status(const struct raftlog *r, struct raftlog_status *out);
void replica_opened(struct raftlog *r, struct peer_link *l);
int replica_frame(struct raftlog *r, struct peer_link *l, uint32_t type,
                  struct slice payload);
void replica_drained(struct raftlog *r, struct peer_link *l);
void replica_closed(struct raftlog *r, struct peer_link *l);

/* ---- replica_out.c ---- */

/* The driver says that this follower needs the state. */
void replica_needed(struct raftlog *r, uint64_t raft_id);
/* FRAME_REFILL has come from this node. */
int replica_requested(struct raftlog *r, uint64_t from, struct slice payload);
void replica_out_tick(struct raftlog *r);
/* This member is sent the whole state, or waits for it. */
bool replica_fills(const struct raftlog *r, uint64_t raft_id);
/* A transfer to another node may be reading the state. */
bool replica_sends(const struct raftlog *r);
void replica_out_yield(struct raftlog *r, enum yield_reason why);

/* ---- replica_in.c ---- */

bool replica_admits(const struct raftlog *r, uint64_t raft_id);
void replica_in_opened(struct raftlog *r, struct peer_link *l);
void replica_in_tick(struct raftlog *r);
/* The index of the state that this node is receiving; 0 = none. */
uint64_t replica_receiving(const struct raftlog *r);
/* A received state is about to be installed: no new job may begin to read the present one. */
bool replica_staged(const struct raftlog *r);
/* A state directory is being built or removed. */
bool replica_uses_directories(const struct raftlog *r);

/* ---- replica_hold.c ---- */

/* This node is being refilled, and will need the log from `index` on. */
void replica_hold(struct raftlog *r, uint64_t raft_id, uint64_t index);
void replica_hold_end(struct raftlog *r, uint64_t raft_id);
void replica_hold_tick(struct raftlog *r);

#endif
