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

#include "raftlog/image/bodies.h"
#include "raftlog/node/refill/transfer.h"
#include "raftlog/node/space/space.h"

#define REPLICA_STUCK_MS     60000 /* A refill without progress is abandoned after this. */
#define REPLICA_QUEUE        16u
#define REPLICA_REMOVED_DIRS 4u

struct replica_out {
    /* The Raft ids of the nodes that wait for the state. */
    uint64_t queue[REPLICA_QUEUE];
    uint32_t count;
    /* No transfer begins before this time, because a disk had no room for the last one. */
    int64_t retry_ms;
    /* The next transfer announces its exact size, because the last estimate may have been too
     * high for the receiver's disk. */
    bool exact;

    /* On a leader: the node that a follower was last asked to refill, and when. */
    uint64_t delegated_for;
    int64_t delegated_ms;
    /* On a follower: the node that the leader has asked it to refill, or 0. */
    uint64_t requested;

    struct body_check check; /* Of the transfer's export. */
    struct transfer_out *transfer;
    uint64_t to;
    uint64_t index;
    /* When the data file has grown to this size, the export spills to a file, so that its read
     * transaction can end. */
    uint64_t spill_bytes;
    bool spills;         /* the export goes to a file */
    uint64_t sent_bytes; /* Bytes of state sent since the process started. */
};

struct replica_in {
    struct transfer_in *transfer;
    /* The number of the state directory that is being built, or 0. */
    uint64_t number;
    /* The index that this node last reported to be receiving. */
    uint64_t told_index;
    uint64_t progress; /* changes whenever the transfer advances */
    int64_t progress_ms;
    bool staged;
    uint64_t staged_term;
    struct snapshot_mark staged_mark;

    /* The numbers of the state directories that a worker is to remove. */
    uint64_t garbage[REPLICA_REMOVED_DIRS];
    uint32_t garbage_count;
    bool garbage_busy;
    uint64_t garbage_number;
    uv_work_t garbage_work;
};

/* The log from `index` on is kept for one node. */
struct replica_hold {
    uint64_t raft_id; /* 0 marks an unused element. */
    uint64_t index;
    /* The node has caught up when it has applied this index. 0 if not set yet. */
    uint64_t goal;
    uint64_t lag_bytes; /* The smallest lag that the node has had so far. */
    int64_t until_ms;
    /* The node's last report said that it is receiving a state. */
    bool receiving;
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
/* Handle a FRAME_REFILL, with which the leader `from` asks this node to refill another one. */
int replica_requested(struct raftlog *r, uint64_t from, struct slice payload);
void replica_out_tick(struct raftlog *r);
/* Whether this member is being refilled, or waits for a refill. */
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

/* Keep the log from `index` on, because the node `raft_id` will need it after its refill. */
void replica_hold(struct raftlog *r, uint64_t raft_id, uint64_t index);
void replica_hold_end(struct raftlog *r, uint64_t raft_id);
void replica_hold_tick(struct raftlog *r);

#endif
