/* driver.h: feeds libraft's I/O-free core and performs its updates in the contract's
 * order.
 *
 * The driver owns the log (wal.h), term and vote (vote.h), the snapshot mark
 * (snapmark.h), the bounded cache of payloads, and the guards C1 to C8 against the
 * core's known faults. It does no I/O of its own: disk, network, clock and state
 * machine are behind driver_config, so that the simulator runs this very code. core.c
 * is the only file that touches struct raft.
 *
 * Fail-stop: when a write fails or stored bytes are damaged the driver calls `fatal`
 * once, does nothing more, and every call returns HF_E_IO. The owner ends the process.
 *
 * Order promises:
 *  - apply is called for index 1, 2, 3 ... without gaps, only up to min(committed,
 * stored in the own log).
 *  - nothing is sent before the term and vote it depends on are durable.
 *  - submit callbacks run exactly once, in log order, with HF_OK right after apply of
 * that entry, or with HF_E_UNKNOWN_OUTCOME when leadership was lost before it was known
 * to be committed, or the former leader takes long to apply it.
 *
 * Calls must not be made from inside the callbacks, except where noted. */
#ifndef HF_RAFTLOG_DRIVER_H
#define HF_RAFTLOG_DRIVER_H

#include "proto/slice.h"
#include "raftlog/log/disk.h"
#include "raftlog/log/membership.h"
#include "raftlog/log/snapmark.h"

struct driver;

enum driver_role { DRIVER_FOLLOWER, DRIVER_CANDIDATE, DRIVER_LEADER };

struct driver_callbacks {
    /* A frame for a peer, from rpc_encode; takes `frame`. May drop it: raft resends. */
    void (*send)(void *ctx, uint64_t raft_id, uint8_t *frame, size_t len);
    /* Apply a committed entry. `data` is empty for barriers and membership changes. Returns
     * false if only a part was applied: the entry is then passed again, after `enough` and
     * `admits` were asked. */
    bool (*apply)(void *ctx, uint64_t index, uint64_t term, struct slice data);
    /* Is an entry as its leader sealed it? Asked before it is written, so that memory
     * which changed a bit damages no log. NULL: always. */
    bool (*sealed)(void *ctx, struct slice data);
    /* Asked before each apply: true = no more for now; the rest waits for driver_go_on.
     * So that applying much keeps nobody from hearing from this node. NULL: never. */
    bool (*enough)(void *ctx);
    /* Asked before a command entry is applied: false = not yet. The owner then calls
     * driver_go_on, and may be asked again before that. NULL: always. */
    bool (*admits)(void *ctx, uint64_t index, struct slice data);
    /* Role or term changed, or the barrier of the own term was applied (driver_serving
     * became true). */
    void (*role)(void *ctx);
    /* The membership in force changed (also at start). */
    void (*membership)(void *ctx, const struct membership *m);
    /* A follower needs the whole state (leader only): it lags behind the log, or it
     * lost entries that it had acknowledged. The owner streams it and calls
     * driver_transfer_done. Repeated for a peer only after that. */
    void (*need_transfer)(void *ctx, uint64_t raft_id);
    /* Stop: what, why and what to do, as one text each. May be called from anywhere. */
    void (*fatal)(void *ctx, const char *what, const char *why, const char *remedy);
    int64_t (*mono_ms)(void *ctx);
};

struct driver_config {
    uint64_t raft_id;
    const char *address;
    uint32_t election_ms;   /* 300 */
    uint32_t heartbeat_ms;  /* 30 */
    uint64_t seed;          /* of election jitter */
    uint64_t cache_bytes;   /* payloads kept in memory; 32 MiB */
    uint32_t segment_bytes; /* of one log segment; 0 = DISK_SEGMENT_BYTES (tests want
                               small ones) */
    uint64_t log_id; /* written into every segment and slot; a foreign log is refused */
    /* The last entry that the state holds at least in part. It is committed, so its rest is
     * applied without waiting for a leader. 0 = unknown. */
    uint64_t begun_index, begun_term;
    struct disk disk;
    const struct driver_callbacks *callbacks;
    void *ctx;
    /* Negative controls of the tests: bit n switches guard Cn off (guard.h). Planted
     * faults: bit 0: answer before the sync; bit 9: commit is told before the majority;
     * bit 10: the vote is not written; bit 31: entries are applied again at a start.
     * Always 0 in production. */
    uint32_t disabled_guards;
};

/* ---- life ---- */

/* Write the first log entry (the founding membership) to an empty disk, durably, with
 * term 1 and no vote. HF_E_CONFLICT: the disk holds a log. */
int driver_found(const struct driver_config *config, const struct membership *m);

/* Begin the log of an empty disk behind a state (mark->index, mark->term) that is the
 * first of a new cluster with the members of the mark, durably, in `term`.
 * HF_E_CONFLICT: the disk holds a log. */
int driver_seed(const struct driver_config *config, const struct snapshot_mark *mark, uint64_t term);

/* Load log, vote and snapshot mark, and start. `applied` is the index up to which the
 * state machine's state is durable; a state that is behind the log's first entry is
 * refused, entries above it are applied again. A log that ends before the state (its
 * tail was lost) is filled up by a leader; until then this node takes part in no
 * election. An empty disk starts as a member that knows nobody and waits for a leader.
 *
 * No callback runs before the first driver_tick, which tells membership and role.
 * HF_E_CORRUPT, HF_E_IO, HF_E_MEMORY_LOW; `why` (size bytes) says what is wrong and
 * what to do. */
int driver_open(const struct driver_config *config, uint64_t applied,
                struct driver **out, char *why, size_t size);
/* Outstanding submit callbacks run with HF_E_UNKNOWN_OUTCOME. No disk write may be
 * outstanding: wait for driver_idle first. */
void driver_close(struct driver *d);
bool driver_idle(const struct driver *d);

/* While true this node follows, and takes part in no election. At first it is false. */
void driver_abstain(struct driver *d, bool abstain);

/* A node that `stands_last` votes as usual, but lets the others ask for votes first. `sync_ms` is
 * how long a sync is expected to take on the others; a transfer of leadership allows for it. */
void driver_set_pace(struct driver *d, bool stands_last, int64_t sync_ms);

/* Every few ms (a fixed tick, at most election_ms / 20). */
void driver_tick(struct driver *d);
/* Call this every few ms during work that delays the tick, also from within `apply`. For up to
 * DRIVER_BUSY_MS_MAX, such work then causes no election. Only the callback `send` runs. */
void driver_on_work(struct driver *d);
#define DRIVER_BUSY_MS_MAX 10000
/* Inside the callback `send`: whether driver_on_work is the caller. */
bool driver_sends_from_work(const struct driver *d);

/* Nobody listens at the address of this node: its process has ended. If it leads, another
 * one is elected without waiting for an election timeout (driver_succeed.c). May be told
 * again and again, and may be wrong. */
void driver_died(struct driver *d, uint64_t raft_id);

/* A whole frame from an authenticated peer. HF_E_PROTOCOL: not a frame this peer may
 * send; HF_E_VERSION_UNSUPPORTED: one of a later version; drop the connection. Anything
 * else is handled inside. */
int driver_receive(struct driver *d, uint64_t from, struct slice frame);

/* ---- propose ---- */

/* Submit one entry. Copies `data`. HF_E_NOT_LEADER: nothing happened, done will not
 * run. */
int driver_submit(struct driver *d, struct slice data,
                  void (*done)(void *ctx, int status), void *ctx);
/* The same for a leader that cannot apply its log, and so never serves. The entry must not depend on
 * the state, which may lack committed entries. */
int driver_submit_unapplied(struct driver *d, struct slice data,
                            void (*done)(void *ctx, int status), void *ctx);
uint32_t driver_in_flight(const struct driver *d); /* submitted and not done */
bool driver_writing(const struct driver *d); /* some entry is not on the own disk yet */
/* Whether the write of a new entry would begin at once. If not, the disk wakes the loop later. */
bool driver_may_write(struct driver *d);

/* Entries wait to be applied because `enough` said so; apply more of them. */
bool driver_behind(const struct driver *d);
void driver_go_on(struct driver *d);
/* While `admits` refuses for long: keep the waiting entries within cache_bytes. The others are read
 * from disk when their turn comes. */
void driver_trim_waiting(struct driver *d);
/* An entry of the log, committed or not; empty unless it holds commands. Borrowed until the
 * next call of the driver. False: it is not in memory. */
bool driver_peek(const struct driver *d, uint64_t index, struct slice *data);

/* ---- membership and leadership (leader only) ----
 * HF_E_NOT_LEADER; HF_E_CONFLICT: a change is under way (retry); HF_E_INVALID_ARGUMENT:
 * no such member or already so, or the last voter. HF_OK: begun; watch `membership`. A
 * leader may take itself out: it steps down when that is committed. Of two voters it
 * first hands leadership to the other one and says HF_E_CONFLICT. So it does when too
 * few of the voters that a change would leave have answered lately. */
int driver_may_change_members(const struct driver *d); /* begins nothing */
int driver_member_add(struct driver *d, uint64_t raft_id,
                      const char *address); /* as SPARE */
int driver_member_promote(struct driver *d,
                          uint64_t raft_id); /* catches up first, then VOTER */
int driver_member_demote(struct driver *d, uint64_t raft_id); /* to SPARE */
int driver_member_remove(struct driver *d, uint64_t raft_id);
int driver_member_move(struct driver *d, uint64_t raft_id,
                       const char *address); /* another address */
int driver_transfer(struct driver *d,
                    uint64_t raft_id); /* 0 = the most up to date voter */
/* How much longer than on fast disks a transfer may take. */
int64_t driver_transfer_slack_ms(const struct driver *d);
/* ms since driver_transfer was accepted last; INT64_MAX = never. */
int64_t driver_transfer_age_ms(const struct driver *d);

/* ---- snapshots ---- */

/* The state machine's state at `index` is durable: log entries up to it may go. The
 * driver writes the mark in the background, then cuts the log, and keeps `trailing_bytes` of
 * entries for followers that lag. HF_E_CONFLICT: not now. */
int driver_snapshot(struct driver *d, uint64_t index, uint64_t trailing_bytes);
/* Bytes of log entries above the newest snapshot: the owner checkpoints when this
 * passes its bound. */
uint64_t driver_log_bytes(const struct driver *d);
/* The same above this entry. */
uint64_t driver_bytes_above(const struct driver *d, uint64_t index);
/* Payloads of entries in memory. */
uint64_t driver_cached_bytes(const struct driver *d);

/* What the state at `index` (an applied index not yet cut off) is worth: fills
 * the mark that travels with a transfer. */
int driver_mark(struct driver *d, uint64_t index, struct snapshot_mark *mark);
/* Entries from `index` on are not cut off: a node that is refilled needs them. 0
 * releases the hold. */
void driver_hold(struct driver *d, uint64_t index);
void driver_transfer_done(struct driver *d, uint64_t raft_id);
/* Leader: this follower lacks more than the log holds, also between two transfers that fail. */
bool driver_lacks_state(const struct driver *d, uint64_t raft_id);

/* Follower: a complete, verified, synced state at mark->index from the leader of `term`
 * is staged on disk. The driver gives it to the core; if the core takes it, `swap` is
 * called before this returns (make the staged state the current one, atomically and
 * durably; HF_OK or the driver stops) and the log is begun anew behind it. A crash at
 * any point leaves either the old state or the whole new one; after it the owner opens
 * with the applied index of whichever state is current (snapmark.h has the table).
 * HF_OK: driver_applied is now mark->index. HF_E_CONFLICT: not wanted any more (older
 * than what this node has, or as old while its log is whole; or an older term); remove
 * the staged state. HF_E_INVALID_ARGUMENT: no such mark can be. */
int driver_install(struct driver *d, uint64_t from, uint64_t term,
                   const struct snapshot_mark *mark, int (*swap)(void *ctx), void *ctx);
/* The same for a state from any node, whose term was `sender_term` when it took the state. It
 * holds only committed entries, and every leader of that term or a later one has them all. So it
 * is installed as if the present leader had sent it. HF_E_NO_LEADER: this node follows no such
 * leader yet, or is writing its vote or mark; try again. */
int driver_adopt(struct driver *d, uint64_t sender_term, const struct snapshot_mark *mark,
                 int (*swap)(void *ctx), void *ctx);

/* ---- committed entries, for a reader outside the cluster (driver_read.c) ---- */

/* The last entry that is committed and stored here. */
uint64_t driver_committed_here(const struct driver *d);
/* The last entry that is committed, stored and applied here. */
uint64_t driver_readable(const struct driver *d);
/* 0: the log does not have the entry. */
uint64_t driver_entry_term(const struct driver *d, uint64_t index);
/* Does the entry hold commands? It must be in the log. */
bool driver_entry_is_command(const struct driver *d, uint64_t index);
/* Read from disk as wal_read does, from `first` (at least driver_first_index) to `last` (at most
 * the last stored entry). `done` may call only the functions above, and those that report state. */
int driver_read(struct driver *d, uint64_t first, uint64_t last,
                void (*done)(void *ctx, uint64_t first, const struct slice *payloads, uint32_t count),
                void *ctx);

/* ---- state ---- */

enum driver_role driver_role(const struct driver *d);
/* Leader, the barrier of its term applied, no transfer of leadership under way: may
 * propose and answer. */
bool driver_serving(const struct driver *d);
/* ms since a majority of voters was last heard in this term (leader); INT64_MAX
 * otherwise. */
int64_t driver_quorum_age_ms(const struct driver *d);
/* On a leader: whether this follower has answered in this term, within the election timeout. */
bool driver_has_answered(const struct driver *d, uint64_t raft_id);
/* May a read that came at since_ms (mono_ms) be answered from the applied state? Only a
 * leader's, when nobody can have led after it then: a majority is known to have
 * followed it after that moment, or so lately that none of them votes for another one
 * yet. False may become true with any frame from a peer. */
bool driver_may_read(const struct driver *d, int64_t since_ms);
/* This node serves, and a majority has followed it within the lease. */
bool driver_is_followed(const struct driver *d);
/* ms since a leader (or this node as leader) was last known to be alive. */
int64_t driver_leader_age_ms(const struct driver *d);
/* The term on disk. Only this one may be told to other nodes. */
uint64_t driver_durable_term(const struct driver *d);

struct driver_progress {
    uint64_t writes;    /* Finished since the start, of any kind. */
    uint64_t stored;    /* The last entry on this disk. */
    uint64_t committed; /* As far as any leader has said; this log may be shorter. */
    bool current;       /* An entry of the present term was applied. */
};
struct driver_progress driver_progress(const struct driver *d);
bool driver_disk_busy(const struct driver *d);
/* Let an idle disk sync once, which counts as a write. */
void driver_probe_disk(struct driver *d);

uint64_t driver_leader(const struct driver *d); /* raft id, 0 = unknown */
uint64_t driver_term(const struct driver *d);
uint64_t driver_applied(const struct driver *d);
uint64_t driver_commit(const struct driver *d);
uint64_t driver_last_index(const struct driver *d);
uint64_t driver_first_index(const struct driver *d);
uint64_t driver_match(const struct driver *d,
                      uint64_t raft_id); /* leader only; 0 = unknown */
const struct membership *driver_membership(const struct driver *d);
/* The entry of the newest membership that is committed. */
uint64_t driver_membership_index(const struct driver *d);

#endif
