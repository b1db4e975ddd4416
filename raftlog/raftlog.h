/* raftlog.h: one node's replicated log and the state it builds. The only raftlog header
 * that broker includes (with command.h and machine.h, which it brings).
 *
 * Lives on one libuv loop; every function is called on that loop. A struct raftlog is
 * an object: a process may hold several. It listens for peers, finds or joins its
 * cluster, replicates, applies, checkpoints, streams state to followers that lag, and
 * tells its owner through struct raftlog_events. It writes no log lines: `note` hands
 * them to the owner. The owner ignores SIGPIPE: sockets may close while being written.
 */
#ifndef HF_RAFTLOG_RAFTLOG_H
#define HF_RAFTLOG_RAFTLOG_H

#include "proto/clock.h"
#include "proto/health.h"
#include "raftlog/level.h"
#include "raftlog/machine/machine.h"
#include "raftlog/space_use.h"

#include <uv.h>

struct raftlog;
struct tls_context;

#define RAFTLOG_PEERS_MAX 16u

struct raftlog_peer {
    uint64_t node;       /* 1..65535 */
    const char *address; /* peer address HOST:PORT */
};

struct raftlog_config {
    uint64_t node;       /* 1..65535 */
    const char *dir;     /* data directory; created when missing; locked while open */
    const char *cluster; /* cluster name; nodes of another name are refused */
    const char *secret;  /* proves membership in the handshake; may be "" on loopback */
    const char *peer_listen;    /* HOST:PORT */
    struct tls_context *peer_tls; /* NULL: plain text; borrowed, see raftlog_set_peer_tls
                                   */
    const char *client_address; /* what clients are told to connect to, HOST:PORT */
    struct raftlog_peer
        peers[RAFTLOG_PEERS_MAX]; /* every founding member, this node included */
    uint32_t peer_count;
    bool bootstrap;   /* may found a new cluster, when every peer's disk is empty too */
    const char *member_file; /* remembers outside of the data disk that this node has been
                                in a cluster, see member_mark.h; NULL: nothing does */
    bool auto_rejoin; /* leader: replace a member that comes back with an empty disk */
    bool auto_recover; /* freeze the queue of a bug without an operator: node/halt/recover.c */
    uint32_t election_ms;      /* 300 */
    uint32_t heartbeat_ms;     /* 30 */
    uint64_t checkpoint_bytes; /* of log entries between checkpoints; 128 MiB */
    uint64_t compare_ms; /* between two comparisons of all nodes' states; 0 = never */
    uint32_t checkpoint_ms; /* and at least this often when something changed; 5000 */
    uint64_t
        trailing_bytes; /* log kept behind a snapshot for followers that lag; 64 MiB */
    uint64_t cache_bytes;       /* entry payloads in memory; 32 MiB */
    uint64_t write_buffer_bytes; /* new records in memory; 80 MiB; at least 8 are used */
    uint64_t map_bytes;         /* LMDB map; 0 = 1 TiB */
    uint64_t quota_bytes;       /* of the store; 0 = none */
    uint64_t disk_refuse_bytes; /* free space below it: sends refused, leadership handed
                                   over */
    uint64_t disk_stop_bytes;   /* free space below it: the node stops */
    uint64_t refill_rate; /* bytes per second of a state that is sent; 0 = no limit */
    uint64_t refill_delegate_bytes; /* a state this large is sent by a follower; 64 MiB;
                                       0 = never */
    const struct clock_source *clock;
};

enum raftlog_level { RAFTLOG_DEBUG, RAFTLOG_INFO, RAFTLOG_WARN, RAFTLOG_ERROR };

struct raftlog_events {
    /* Serving as leader began (true: the barrier of the term is applied, the state is
     * current) or ended. outage_ms: how long no leader was known before this one;
     * INT64_MAX after a start. */
    void (*serving)(void *ctx, bool serving, uint64_t term, int64_t outage_ms);
    /* One or more entries were applied; look at machine_take_touched. Once per loop
     * turn at most. */
    void (*applied)(void *ctx);
    /* The leader or its address changed. */
    void (*leader)(void *ctx);
    /* raftlog_stop has finished. */
    void (*stopped)(void *ctx);
    /* The node cannot go on. The owner prints it and ends the process with code 1; it
     * does not return. */
    void (*fatal)(void *ctx, const char *what, const char *why, const char *remedy);
    void (*note)(void *ctx, enum raftlog_level level, const char *text);
};

/* The advice of a process that ends because its state machine has failed. */
#define RAFTLOG_AFTER_FAILURE                                                          \
    "keep the data directory and restart the node: it will find out whether the cause " \
    "is this machine or a bug, and its log and 'holdfast cluster status' will say "    \
    "what to do"
/* The same for a rescue. */
#define RAFTLOG_AFTER_RESCUE_FAILURE                                                   \
    "run the rescue again: it skips a command that has failed twice, and freezes its queue"

/* Open the data directory, the state, the log; listen. On failure `why` says what, why
 * and what to do. */
int raftlog_open(uv_loop_t *loop, const struct raftlog_config *config,
                 const struct raftlog_events *events, void *ctx, struct raftlog **out,
                 char *why, size_t size);

/* Connections between nodes to come use this one. Borrowed until the next call or
 * raftlog_close; not for switching TLS on or off. */
void raftlog_set_peer_tls(struct raftlog *r, struct tls_context *tls);
/* What the other nodes are told from now on: a sum of enum health_security. */
void raftlog_set_security(struct raftlog *r, uint8_t security);

/* A member that this node reaches by name, but that has not connected to this node; 0: none. Its
 * name server probably still has this node's old address. */
uint64_t raftlog_not_found_by(const struct raftlog *r);

/* Change refill_rate, also for a transfer that is under way. */
void raftlog_set_refill_rate(struct raftlog *r, uint64_t bytes_per_second);

/* Orderly: hand over leadership if this node leads, checkpoint, close everything; then
 * events.stopped. */
void raftlog_stop(struct raftlog *r);
/* After stopped (or a failed open). Accepts NULL. */
void raftlog_close(struct raftlog *r);

/* ---- propose ---- */

/* The outcome of a command, on the loop. reply is borrowed for the call, NULL unless it
 * was applied here: status HF_OK: applied; reply->error.status is the operation's own
 * outcome. HF_E_NOT_LEADER, HF_E_NO_LEADER, HF_E_UNAVAILABLE: it did not happen.
 *   HF_E_UNKNOWN_OUTCOME: leadership was lost on the way; it may or may not happen. */
typedef void (*raftlog_done_fn)(void *ctx, int status, const struct op_reply *reply);

/* Queue one command for the next entry. Its slices are copied. Returns HF_OK: done runs
 * exactly once, later, not counting the outcomes with `has_next` of a merged command
 * (machine/merged.h). HF_E_NOT_LEADER, HF_E_NO_LEADER, HF_E_UNAVAILABLE,
 * HF_E_RATE_LIMITED (the queue in front of the log is full), HF_E_MEMORY_LOW: nothing
 * happened, done will not run.
 *
 * Group commit is self-clocked: while entries are in flight what arrives forms the next
 * one; an entry closes at LIMIT_ENTRY_COMMANDS or LIMIT_ENTRY_BYTES; the stamp is taken
 * when it closes. Commands are logged in the order of the calls, except that one whose
 * records must first be read from disk may be overtaken (node/apply/delayed.h). */
int raftlog_propose(struct raftlog *r, const struct command *command,
                    raftlog_done_fn done, void *ctx);
/* Whether the command that was just proposed with this `ctx` waits for the disk, outside the log. */
bool raftlog_has_delayed(const struct raftlog *r, const void *ctx);

/* ---- state ---- */

/* Ask each time: a node that takes over a whole state exchanges its machine. */
struct machine *raftlog_machine(struct raftlog *r);
bool raftlog_serving(const struct raftlog *r);
/* When a read came, by this node's own clock. */
int64_t raftlog_clock_ms(const struct raftlog *r);
/* May a read that came at since_ms (raftlog_clock_ms) be answered from the applied state?
 * While serving, false means not yet: it becomes true with what the other nodes say. So
 * a read is held until then, and refused only when this node serves no more. */
bool raftlog_may_read(const struct raftlog *r, int64_t since_ms);
/* Serving, and sure of it at this moment. After a failed transfer of leadership, it stays false
 * for the rest of the term, so the caller must be able to wait for raftlog_may_read instead. */
bool raftlog_surely_leads(const struct raftlog *r);
/* Serving, and a majority has followed it a moment ago. That suffices for a statement that is
 * slightly out of date anyway when it arrives, but not for a linearizable read. */
bool raftlog_is_followed(const struct raftlog *r);
/* There is a state, and it is not known to be damaged: whoever is content with stale data
 * may have it. */
bool raftlog_may_show(const struct raftlog *r);
/* A read that may wait for the disk. Zero it first. */
struct raftlog_read_wait {
    uint64_t ticket;
    uint32_t rounds;
};
/* True: workers are loading the records of this read; ask again in a later turn of the loop. */
bool raftlog_read_waits(struct raftlog *r, enum op_code op, struct slice fields,
                        struct raftlog_read_wait *wait);
/* Cluster time: what the next entry would be stamped with. */
int64_t raftlog_now_ms(const struct raftlog *r);
/* The step forward that a leader is about to make, after a sleep or a change of the clocks, or 0. */
int64_t raftlog_time_lag_ms(const struct raftlog *r);
/* Cluster time minus the date (machine/date_offset.h). A leader's is ahead of the applied one. */
int64_t raftlog_date_offset_ms(const struct raftlog *r);
/* The leader's client address; "" and 0 when unknown. Borrowed until the next loop
 * turn. */
const char *raftlog_leader_address(const struct raftlog *r, uint64_t *node);
/* This node led, and another one takes over by plan: true until that one is known to
 * serve, for a second at most. */
bool raftlog_hands_over(const struct raftlog *r);
/* Whether this use must wait, or be rejected with DiskLow. Sends are the first: when free space is
 * below disk_refuse_bytes, here or on so many voters that the others are no majority, or the store
 * is above its quota. */
bool raftlog_lacks_space(const struct raftlog *r, enum space_use use);
/* By how much the state can still grow before this node must stop. */
uint64_t raftlog_space_left_bytes(const struct raftlog *r);
/* What there is space for in a FIRE of this queue. */
enum fire_scope {
    FIRE_ALL,
    FIRE_SAVING, /* With FIRE_SAVES_SPACE. */
    FIRE_NOTHING
};
enum fire_scope raftlog_fire_scope(const struct raftlog *r, uint32_t queue);
/* How much of the state should be removed to stay well clear of that; usually 0. */
uint64_t raftlog_excess_bytes(const struct raftlog *r);
/* Something was removed for that reason. Its pages are free only after a checkpoint, so one
 * follows soon, and until then there is no excess. */
void raftlog_note_removal(struct raftlog *r);

#define RAFTLOG_DISK_WHY 160u

struct raftlog_status {
    uint64_t cluster_id; /* 0 = blank, or not known */
    const char *state; /* "blank", "joining", "follower", "candidate", "leader",
                          "removed", "outdated", "damaged", "halted", "stopping" */
    uint64_t term, applied, commit, last_index, first_index;
    uint64_t digest_index, digest; /* the newest one computed here */
    uint64_t log_bytes, store_bytes, disk_free_bytes;
    uint64_t file_bytes;  /* of the store, with its free pages */
    uint64_t shrinks;     /* of that file, since the start */
    uint64_t held_bytes;  /* of its freed pages that cannot be reused yet */
    uint64_t stalls;      /* for those, since the start */
    uint64_t refill_bytes, refill_total; /* of a state that is being received; else 0 */
    uint64_t refill_rate, refill_seconds; /* its bytes per second, and the time left;
                                             0 = not known yet */
    int64_t date_offset_ms;               /* see raftlog_date_offset_ms */
    uint64_t refill_sent_bytes;           /* of states, since the start */
    const char *disk_why; /* a sentence while sends are refused for lack of space, else
                             ""; borrowed until the next loop turn */
    uint64_t entries, commands; /* proposed here since start */
    uint64_t log_writes;        /* fdatasyncs */
    uint64_t log_write_us;      /* that they took together */
    uint64_t peer_in, peer_out; /* bytes from and to other nodes */
    uint64_t log_memory, queue_memory; /* bytes */
    uint64_t store_writes, filed_writes; /* machine_store_writes, machine_filed_writes */
    uint32_t in_flight;
    uint32_t level;         /* of the cluster, in the state applied here; 0 = no state */
    uint32_t level_highest; /* that this program knows */
    int64_t seen_ms;        /* seen_time_now of that state */
    int64_t quorum_age_ms;
    enum condition condition; /* of this node */
    int64_t sync_wait_ms, apply_wait_ms, cpu_wait_ms, link_wait_ms; /* see pace_rule.h */
    uint32_t quarantined; /* failures whose work this node leaves out: node/halt/avoid.h */
    uint32_t foreign_peers; /* configured peers in another cluster of this name */
    struct health voters;   /* as this node sees them; all 0 while it is blank */
    uint32_t silent;        /* members that do not work, as this node sees it */
    struct op_member
        members[RAFTLOG_PEERS_MAX]; /* addresses borrowed until the next loop turn */
    uint32_t member_count;
};

/* Why the cluster is not whole although this node may serve; "" = there is no such reason. The text
 * is borrowed, follows "node 3 ", and names no queue, because every user may read it. */
const char *raftlog_problem(const struct raftlog *r);

void raftlog_status(const struct raftlog *r, struct raftlog_status *out);

/* Hash the whole state, at the present applied index or soon after, on a worker thread; then
 * `done` with HF_OK. */
int raftlog_digest(struct raftlog *r,
                   void (*done)(void *ctx, int status, uint64_t index, uint64_t digest),
                   void *ctx);

/* ---- backup: the whole state at one index, as a file ----
 *
 * A worker exports the state to a nameless file beside the data; then it is read in
 * pieces, at the pace of whoever takes it. The loop does not wait, no read transaction
 * waits for a network, and memory is one piece. One at a time on a node; one that
 * nobody reads is given up. */

#define RAFTLOG_CLUSTER_NAME 65u

/* What a backup says about itself. */
struct raftlog_backup {
    uint32_t level;      /* of the cluster (level.h) */
    uint64_t cluster_id; /* 0 = not known */
    uint64_t node;       /* that wrote it */
    uint64_t index, term;
    uint64_t digest;
    uint64_t stream_bytes;
    int64_t cluster_ms; /* the cluster's date when it was taken */
    int64_t seen_ms;    /* seen_time_now of its state */
    uint32_t trees;     /* of the store, that the writer knew */
    char cluster[RAFTLOG_CLUSTER_NAME];
    /* The messages that fail their checksums. Only a restore or a check counts them. */
    uint64_t damaged_messages;
};

struct raftlog_copy;

/* Begin one of the state applied here now. HF_E_CONFLICT: another one is under way.
 * HF_E_UNAVAILABLE: this node has no state to give now, or still frees the previous copy.
 * HF_E_CORRUPT: it has damaged messages that are not repaired yet.
 * HF_E_DISK_LOW: there is no room for it beside the data. HF_E_MEMORY_LOW, HF_E_IO. */
int raftlog_copy_begin(struct raftlog *r, struct raftlog_copy **out);
/* True: a large write buffer is flushed first, so the copy has no index yet. `started` then runs
 * once, on the loop, unless the copy is ended before. */
bool raftlog_copy_await(struct raftlog_copy *c, void (*started)(void *ctx, int status),
                        void *ctx);
/* HF_OK: *bytes is its size, and it can be read. HF_E_UNAVAILABLE: not yet; *bytes is
 * how much there is. Anything else: why it came to nothing. Looking keeps it alive. */
int raftlog_copy_look(struct raftlog_copy *c, uint64_t *bytes);
/* digest and stream_bytes count once look says HF_OK. */
const struct raftlog_backup *raftlog_copy_about(const struct raftlog_copy *c);
/* Read a piece on a worker: done runs once, on the loop, with borrowed bytes, unless the
 * copy is ended before. HF_E_CONFLICT: a read is under way. HF_E_INVALID_ARGUMENT: not a
 * piece of it. */
int raftlog_copy_read(struct raftlog_copy *c, uint64_t offset, uint32_t len,
                      void (*done)(void *ctx, int status, struct slice data), void *ctx);
/* Nothing of it is called back any more. Also after raftlog_stop, before
 * raftlog_close. */
void raftlog_copy_end(struct raftlog_copy *c);

/* ---- committed entries, for an archive ---- */

/* `data` has the form of the reply to LOG_READ, and is borrowed for the call. */
typedef void (*raftlog_read_fn)(void *ctx, int status, const struct op_log_read_reply *reply);

/* HF_OK: `done` runs exactly once, perhaps before this returns. HF_E_UNAVAILABLE: this node has no
 * log to show now. HF_E_RATE_LIMITED: too many reads are under way. HF_E_MEMORY_LOW. */
int raftlog_read(struct raftlog *r, uint64_t first, uint32_t max_bytes, raftlog_read_fn done, void *ctx);

/* ---- without a node: on a data directory that no process has open ---- */

/* Told how many bytes of a file have been read. Functions that take one accept NULL. */
struct raftlog_progress {
    void (*report)(void *ctx, uint64_t done, uint64_t total);
    void *ctx;
};

/* The caller's last look at a restored or rescued state. It may apply further entries. If `run` fails,
 * so does the whole, with its `why`. Functions that take one accept NULL. */
struct raftlog_preparation {
    int (*run)(void *ctx, struct machine *m, char *why, size_t size);
    void *ctx;
};

/* Make a data directory with the state of a backup, for the first node of a new
 * cluster: it is founded when that node is started with `bootstrap`. `dir` is missing or
 * empty. HF_E_CONFLICT: it is not. HF_E_CORRUPT, HF_E_VERSION_UNSUPPORTED, HF_E_NO_SPACE,
 * HF_E_IO, HF_E_MEMORY_LOW. `why` says what and what to do; dir is then as before. */
int raftlog_restore(const char *file, const char *dir,
                    const struct raftlog_progress *progress,
                    const struct raftlog_preparation *preparation,
                    struct raftlog_backup *about, char *why, size_t size);

/* Make only the state directory `state`, which must not exist. Errors as above. */
int raftlog_import(const char *file, const char *state, struct raftlog_backup *about, char *why,
                   size_t size);
/* Open such a state, let `preparation` work on it, and make the result durable. */
int raftlog_prepare(const char *state, const struct raftlog_preparation *preparation, char *why,
                    size_t size);
/* The digest that such a state would have in a backup with this header. */
int raftlog_state_digest(const char *state, const struct raftlog_backup *like, uint64_t *digest,
                         char *why, size_t size);

/* Read a backup from its first to its last byte, as a restore does, and write nothing: it is
 * whole, and holds the state that its header tells of. Refusals as above. Unlike a restore, it also
 * fails with HF_E_CORRUPT for a message that was damaged before the backup was written. */
int raftlog_check_backup(const char *file, const struct raftlog_progress *progress,
                         struct raftlog_backup *about, char *why, size_t size);

/* What a last survivor holds, and what became of it. */
struct raftlog_rescue {
    uint64_t node;
    char cluster[RAFTLOG_CLUSTER_NAME];
    uint64_t cluster_id; /* of the old one; 0 = not known */
    char members[128];   /* of the old one, as numbers, as far as the survivor knew */
    char addresses[RAFTLOG_PEERS_MAX * (LIMIT_ADDRESS + 1)]; /* for clients, of the others: A,B */
    uint64_t term;       /* the newest that it knew of; 0 = not looked at */
    uint64_t applied, applied_term; /* of its state: confirmed for sure */
    uint64_t last, last_term;       /* of its log: what is rescued */
    bool resumed;    /* an earlier rescue was cut short: nothing above is filled */
    bool done;       /* these two: when it was confirmed */
    char kept[32];   /* the folder in `dir` with what was there before */
    char skipped[2048]; /* Lines about the commands that could not be applied; usually "". */
    uint64_t digest; /* of the rescued state; 0 = resumed */
};

/* Make the only survivor's data directory that of the first node of a new cluster: the
 * old one has lost its majority for good. Not `confirmed`: only look. with_log: the
 * entries of its log above its state are applied, too; without it the log is not looked
 * at (it is damaged). The new cluster is founded when the node is started next.
 * HF_E_CONFLICT: another process has the directory, or this was done already.
 * HF_E_CORRUPT, HF_E_NO_SPACE, HF_E_IO ... `why` says what and what to do; the directory
 * is then as before, or a rescue that was decided has to be carried out again. */
int raftlog_rescue(const char *dir, bool confirmed, bool with_log,
                   const struct raftlog_preparation *preparation,
                   struct raftlog_rescue *about, char *why, size_t size);

/* ---- members (leader only) ----
 * HF_E_NOT_LEADER, HF_E_CONFLICT (retry), HF_E_INVALID_ARGUMENT with `why`. Done when
 * committed. */
typedef void (*raftlog_member_fn)(void *ctx, int status, const char *why);
void raftlog_member_add(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                        void *ctx);
void raftlog_member_remove(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                           void *ctx);
void raftlog_member_promote(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                            void *ctx);
void raftlog_transfer(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                      void *ctx);

/* ---- after a failure of the state machine (node/halt/halt.h) ---- */

#define RAFTLOG_ADVICE_BYTES 900u

struct raftlog_failure {
    uint64_t entry;   /* 0 if the failure was not in a command. */
    uint32_t command; /* Its position in that entry, from 1. */
    char description[FAILURE_TEXT_BYTES];
    char advice[RAFTLOG_ADVICE_BYTES]; /* Whole sentences. */
};

/* Whether this node waits before an entry at which it has failed. */
bool raftlog_is_halted(const struct raftlog *r);
/* Returns false, and leaves `out` alone, unless the node is halted, has found damaged messages, or
 * has work in quarantine. */
bool raftlog_failure(const struct raftlog *r, struct raftlog_failure *out);

struct raftlog_recovery {
    bool force;         /* Do not wait for voters that have not halted. */
    bool accept_loss;   /* Skip the command although some process has applied it. */
    bool whole_feature; /* Freeze the operation or timer for all queues. */
    bool subject_only;  /* Never do that, even if the queue or topic does not exist. */
};

/* `result` is borrowed. With HF_OK its advice says what was done, and otherwise why nothing was. */
typedef void (*raftlog_recover_fn)(void *ctx, int status, const struct raftlog_failure *result);

/* Let all nodes skip the failing command, and freeze what is to blame. `done` runs exactly once,
 * perhaps before this returns. HF_OK: the decision is committed. HF_E_UNAVAILABLE: not yet, so ask
 * again. HF_E_CONFLICT: it must not be done. HF_E_UNKNOWN_OUTCOME. */
void raftlog_recover(struct raftlog *r, struct raftlog_recovery how, raftlog_recover_fn done,
                     void *ctx);

/* ---- the level of the cluster (level.h) ---- */

/* Leader: raise it now to the highest that every member knows, instead of after some
 * minutes. HF_E_CONFLICT: a member does not know a higher one, or has not said so; `why`
 * names it. */
void raftlog_raise_level(struct raftlog *r, raftlog_member_fn done, void *ctx);

#endif
