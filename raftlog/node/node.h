/* node.h: the inside of struct raftlog, for the files that make up a node and for
 * nobody else.
 *
 *   life.c         the states of a node, and what it may do in each
 *   node_open.c    a start, and what is refused at it
 *   node.c         what the driver calls, the tick, the turn of the loop, proposing
 *   node_status.c  what a node says about itself
 *   watch.c        each second: the disk, the clock
 *   space.c        free space on the disk
 *   shrink.c       a smaller data file
 *   stop.c         an orderly stop
 *   applier.c      apply, commit, checkpoint: the state machine's housekeeping
 *   preloader.c    reads from disk for commands, on workers
 *   chain.c        whether this node decides as the others do
 *   compare.c      digests: whether the state is that of the others
 *   halt.c         what follows a failure of the state machine
 *   report.c       what nodes tell each other each second; disks that forgot
 *   discard.c      a node discards its state, in order to be refilled
 *   welcome.c      links between nodes: who is let in, knocks, founding
 *   member.c       changes of the membership and of leadership
 *   member_watch.c say in the log which members do not work
 *   replica.c      state transfers in both directions: replica.h
 *   copy.c         backups
 *   log_read.c     committed entries for an archive
 *
 * The driver must not be called from inside its own callbacks, so these only note what
 * happened (`due`), and node_turn, at the end of each turn of the loop, acts on it. */
#ifndef HF_RAFTLOG_NODE_H
#define HF_RAFTLOG_NODE_H

#include "raftlog/node/propose/cluster_time.h"
#include "raftlog/node/apply/chain.h"
#include "raftlog/node/apply/compare.h"
#include "raftlog/log/disk_posix.h"
#include "raftlog/consensus/driver.h"
#include "raftlog/log/identity.h"
#include "raftlog/node/recovery/exports.h"
#include "raftlog/node/halt/halt.h"
#include "raftlog/node/health/pace.h"
#include "raftlog/node/life.h"
#include "raftlog/node/members/agreement.h"
#include "raftlog/node/members/join.h"
#include "raftlog/node/propose/linger.h"
#include "raftlog/peer/peer.h"
#include "raftlog/node/apply/preloader.h"
#include "raftlog/node/propose/propose.h"
#include "raftlog/node/propose/stall.h"
#include "raftlog/raftlog.h"
#include "raftlog/node/members/reform.h"
#include "raftlog/node/members/rivals.h"
#include "raftlog/node/refill/discard.h"
#include "raftlog/node/refill/repair.h"
#include "raftlog/node/refill/replica.h"
#include "raftlog/node/recovery/seed.h"
#include "raftlog/node/space/outgrown.h"
#include "raftlog/node/space/shrink_rule.h"
#include "raftlog/node/space/space.h"
#include "raftlog/node/statedir.h"
#include "raftlog/node/members/witness.h"
#include "raftlog/store/writeout.h"

#include <sys/queue.h>

#define NODE_TICK_MS     10
#define NODE_ALIVE_MS    2000 /* heard from within it: alive */
#define NODE_UNLINKED_MS 500  /* the same, without a connection */
#define NODE_DEAF_MS     4000 /* nothing that was said to it since then came: deaf */
#define NODE_REPORT_MS   3000 /* an older report says nothing about the disk */
#define NODE_KNOCK_MS    200
#define NODE_SECOND_MS   1000
#define NODE_DOUBT_MS    1000 /* so long a start waits for what the others remember */
#define NODE_EAGER_RECORDS 32u /* an entry with this many leaves while the own disk is busy */
#define NODE_APPLY_NS    50000u /* in a turn of the loop; then others are heard */
/* Of a stop: how long the hand-over of leadership, and the drain, may take. */
#define NODE_HANDOVER_MS 1500
#define NODE_DRAIN_MS    3000
#define NODE_SUCCESSOR_MS 1000 /* until the next leader serves, in a planned change */
/* A membership operation that takes longer is given up. */
#define NODE_MEMBER_MS      60000
/* So long every member has known a higher level before it is raised by itself: until then
 * one can go back to the version before. */
#define NODE_LEVEL_MS (10 * 60 * 1000)
#define NODE_LEVEL_WAIT_MS 2000 /* of a new cluster, for members to say what they know */

/* Frames of PURPOSE_RAFT and PURPOSE_KNOCK links; transfer.h has its own. */
enum node_frame {
    FRAME_RAFT = 1, /* Release 0.9.0 sends it until it has a report of the receiver. */
    FRAME_REPORT = 2,
    FRAME_REFILL = 3, /* u64 raft id: the leader asks for the state to be sent there */
    FRAME_TUNNEL = 4, /* see tunnel.c */
    FRAME_BODY_WANTED = 5, /* see repair.h */
    FRAME_BODY = 6,
    FRAME_MARKED_RAFT = 7, /* see chain.h */
    FRAME_KNOCK = 10,
    FRAME_KNOCK_ANSWER = 11,
    FRAME_RESTORED = 12, /* see rivals.h */
    FRAME_RESTORED_ANSWER = 13,
    FRAME_FORMER_KNOCK = 14 /* A former member that still has its data asks to join. */
};

enum member_op_kind {
    CHANGE_NONE,
    CHANGE_ADD,
    CHANGE_REMOVE,
    CHANGE_PROMOTE,
    CHANGE_TRANSFER
};

/* The operator's change under way; one at a time. */
struct member_op {
    enum member_op_kind kind;
    uint64_t node;
    uint64_t raft_id;     /* ADD: the disk that comes in */
    uint64_t wait_commit; /* log index that has to be committed; 0 = the change is not
                             in the log yet */
    int64_t deadline_ms;
    raftlog_member_fn done;
    void *ctx;
};

/* What a peer last said about itself (FRAME_REPORT). */
struct peer_report {
    uint64_t raft_id; /* 0 = free place */
    bool disk_low;  /* its disk is full, or its store */
    bool disk_full; /* its disk */
    bool repacks;   /* see repacker_makes_room */
    bool repacked;  /* see repacker_ran_lately */
    bool denies_leases; /* see space_denies */
    struct space_room room;
    struct outgrown_report outgrown;
    bool shrinks;
    uint8_t security; /* see raftlog_set_security */
    int64_t heard_ms;
    uint64_t digest_index; /* of its newest digest; 0 = none, or of another program */
    uint64_t digest;
    uint64_t applied;
    uint64_t refill_index; /* of the state that it is receiving; 0 = none */
    bool damaged;        /* it says so itself */
    bool rolled_back;    /* likewise */
    int64_t wants_refill_ms; /* since when it says so (repair.h); 0 = it does not */
    uint64_t judged_run; /* the run of this process that it has held against its memory */
    uint64_t clock;      /* its own, as it said this; 0 = it did not */
    int64_t hears_ms;    /* what this node said to it then has reached it */
    int64_t reported_ms; /* when its last report came */
    struct pace_report pace;
    struct halt_report halt;
    struct chain_report chain;
    struct travel travel;
    int64_t wall_ms;       /* its wall clock minus this node's monotonic one */
    int64_t wall_heard_ms; /* when that was; 0 = never */
    uint32_t level_highest; /* that its program knows; 0 = it has not said */
    char peer_address[LIMIT_ADDRESS + 1]; /* where it is reached; "" = it has not said */
    char client_address[LIMIT_ADDRESS + 1];
};

/* What the log says of a member (member_watch.c). */
enum seen_state {
    SEEN_WORKS,
    SEEN_FULL,   /* it works, but has no room for more messages */
    SEEN_LAGS,   /* it is stuck or catching up */
    SEEN_SILENT, /* nothing was heard of it lately */
    SEEN_COMES,  /* it has an empty disk, or lags, and is being filled */
    SEEN_EMPTY,  /* the same, but it waits for the operator */
    SEEN_UNFIT   /* its disk is damaged or went back in time */
};

struct member_seen {
    uint64_t node; /* 0 = free place */
    enum seen_state state;
    enum condition condition;
};

/* When a node speaks about the others. */
enum watch_mode {
    WATCH_QUIET,
    WATCH_LEADS,
    WATCH_ALONE /* it votes and knows no leader */
};

enum shrink_phase { SHRINK_IDLE, SHRINK_COPYING, SHRINK_EXCHANGED, SHRINK_REMOVING };

struct shrink {
    enum shrink_phase phase;
    struct shrink_rule rule;
    struct compaction *compaction;
    uint64_t other_number; /* of the state directory that the store does not work in */
    uint64_t former_bytes;
    int64_t begun_ms;
    uint32_t rounds;
    uint64_t count; /* completed since the start */
    bool busy;      /* a job is on a worker */
    uv_work_t work;
    int status;
    atomic_bool stop;
};

#define NODE_TUNNEL_BUCKETS 1024u

struct tunnels {
    const struct tunnel_events *events;
    void *ctx;
    uint64_t last_id;
    int64_t check_ms;
    size_t lent; /* Bytes of TUNNEL_POOL_BYTES that are in windows. */
    TAILQ_HEAD(, tunnel) all; /* by the time of the last write */
    LIST_HEAD(, tunnel) buckets[NODE_TUNNEL_BUCKETS];
};

struct raftlog {
    struct raftlog_config config; /* its texts point into `texts` */
    const struct raftlog_events *events;
    void *ctx;
    uv_loop_t *loop;
    char *texts;
    char advertised[LIMIT_ADDRESS + 1]; /* where peers reach this node */

    struct disk_posix *disk;
    struct identity identity;
    uint64_t raft_id;
    struct machine *machine;
    uint64_t state_number;
    struct driver *driver; /* NULL while blank */
    struct peer_net *net;
    struct propose propose;
    struct preloader preloader;
    struct stall stall;
    struct linger_choice linger;
    struct join join;
    struct rivals rivals;
    struct cluster_time time;

    uv_timer_t tick;
    uv_timer_t linger_end;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle;          /* active while entries wait to be applied */
    uint32_t handles;        /* not closed yet */
    uint64_t apply_until_ns; /* of this turn; 0: nothing was applied in it yet */

    struct life life;
    int64_t stop_step_ms; /* When a stop began, or its drain. */
    int64_t second_ms;
    int64_t knock_ms;
    int64_t reform_ms;

    /* Noted by callbacks, acted on in node_turn. */
    struct {
        bool applied;
        bool role;
        bool membership;
        bool transfer;
    } due;

    /* What the owner was told last. */
    bool serving;
    uint64_t serving_term;
    bool opening; /* `serving`, but the owner is not told until a gap or a level is logged */
    int64_t opening_ms; /* When this node last began to serve as the leader. */
    int64_t outage_ms;
    struct roster_entry status_members[RAFTLOG_PEERS_MAX]; /* lent by raftlog_status */
    uint64_t leader_seen; /* what the driver said when leader_id was last found out */
    uint64_t leader_id;   /* 0 = unknown, or not in the membership known here */
    struct roster_entry leader;
    int64_t leader_alive_ms; /* mono when somebody led last; INT64_MIN = never since the
                                start */

    bool handing_over;   /* it led, and ceased to by plan: see raftlog_hands_over */
    int64_t resigned_ms; /* mono when it ceased to */

    /* applier.c */
    struct checkpoint *checkpoint;
    uv_work_t checkpoint_work;
    struct writeout_pace checkpoint_pace;
    bool checkpoint_seals;        /* it is the first one of a shrunk file */
    int checkpoint_status;
    int64_t checkpoint_ms;
    bool checkpoint_due; /* the next one, since checkpoint_due_ms */
    int64_t checkpoint_due_ms;
    uint64_t checkpoint_hurry_bytes; /* of the log */
    /* When the last checkpoint began: the sizes of the state and its file, and whether a backlog
     * was growing. */
    uint64_t checkpoint_file_bytes;
    uint64_t checkpoint_state_bytes;
    bool checkpoint_saw_backlog;
    bool apply_stalled;              /* A committed entry waits for free pages. */
    bool entry_end_awaited;          /* The entry after the unfinished one waits for a tick. */
    int64_t before_entry_ms;         /* Cluster time before the last entry began. */
    int64_t cost_warn_ms;            /* The earliest time of the next warning about a cost. */
    int64_t stall_warn_ms;           /* The earliest time of the next warning about that. */

    /* compare.c */
    struct compare compare;
    struct chain chain;
    struct repair repair;
    struct discard discard;

    /* clock_watch.c */
    int64_t own_clock_ms; /* The wall clock minus the monotonic one, at the last tick. */
    uint64_t gap_seconds; /* For how long clocks and the date have been far apart. */
    int64_t last_stamp_ms;      /* Of the last entry that went to this node's log. */
    int64_t last_stamp_mono_ms; /* When it did. */
    bool may_owe_gap;           /* The time before this term is not accounted for yet. */
    bool is_logging_gap;

    /* watch.c */
    int64_t handover_ms, handover_pause_ms; /* the last one for being slow or stuck */

    struct pace pace;
    struct halt halt;

    /* space.c */
    struct space space;
    int64_t disk_handover_ms;

    struct shrink shrink;

    /* welcome.c */
    struct peer_target *knock_targets[RAFTLOG_PEERS_MAX + 1];
    uint32_t knock_target_count;
    struct peer_target *raft_targets[MEMBERS_MAX];
    uint32_t raft_target_count;
    char no_founding[320]; /* why this blank node founds nothing, although it has
                              `bootstrap`; "" = it may */
    bool awaits_member_file; /* It may found once that file is removed. */
    int64_t member_ms; /* when some peer last answered that it is a member; INT64_MIN =
                          never */
    int64_t waiting_note_ms;
    int64_t origin_ms; /* refused as of another cluster, without a leader, since; 0 = not */
    uint8_t refused[RAFTLOG_PEERS_MAX]; /* the last refusal of each configured peer */

    /* unloadable.c */
    struct {
        int64_t until_ms; /* When the node stops waiting for a leader; 0 = all was loaded. */
        const char *part; /* "state" or "log" */
        char why[1024];
    } unloadable;

    /* report.c */
    struct peer_report reports[MEMBERS_MAX];
    uint8_t security; /* see raftlog_set_security */
    struct witness witness;
    struct standing standing; /* of this disk, as the process started */
    int64_t begun_ms;
    /* The witness on its way to the disk, with a checkpoint; length 0 = it is there. */
    uint8_t witness_bytes[WITNESS_BYTES_MAX];
    size_t witness_len;

    /* member.c */
    struct member_op op;
    struct agreement agreement;

    /* member_watch.c */
    enum watch_mode watch_mode;
    int64_t watch_ms; /* it looks no sooner */
    struct member_seen seen[MEMBERS_MAX];
    char health_said[HEALTH_SENTENCE]; /* "" = all voting nodes work */

    /* level.c */
    int64_t level_since_ms; /* every member has answered and known a higher level since;
                               0 = not now */
    bool level_raising;     /* the command is on its way */

    struct replica replica;
    struct exports exports;
    struct tunnels tunnels;
};

/* ---- node.c ---- */

int64_t node_mono(const struct raftlog *r);
__attribute__((format(printf, 3, 4))) void
node_note(struct raftlog *r, enum raftlog_level level, const char *format, ...);
/* The node cannot go on. The owner ends the process; if it does not, nothing more is
 * done here. */
void node_fatal(struct raftlog *r, const char *what, const char *why,
                const char *remedy);
int64_t node_wall(const struct raftlog *r);
/* Start the driver on this disk. HF_OK or the status, with `why`. */
int node_open_driver(struct raftlog *r, char *why, size_t size);
/* Write the founding membership to this blank disk and start. A failure is fatal. */
int node_found(struct raftlog *r, const struct membership *m);
/* Write to this blank disk that it alone is a cluster whose first state is the one at
 * `seed`. HF_OK or the status, with `why`. */
int node_seed(struct raftlog *r, const struct seed *seed, char *why, size_t size);
/* Start as a member that knows nobody: a leader of this cluster has spoken to this
 * blank disk. A failure is fatal. */
int node_join(struct raftlog *r, uint64_t cluster_id);
/* After the first word of a leader: what the disk remembers now makes it a member. */
void node_joined(struct raftlog *r);
/* This disk is a member's: remember it outside of the disk, too. */
void node_remember(struct raftlog *r);
bool node_leads(const struct raftlog *r);
bool node_may_propose(const struct raftlog *r);
/* HF_OK, or why nothing can be proposed now. */
int node_check_propose(const struct raftlog *r);
/* Heard from lately, or this node itself. */
bool node_alive(void *raftlog, uint64_t raft_id);

extern const struct propose_callbacks node_propose_callbacks;
void node_on_tick(uv_timer_t *timer);
void node_on_prepare(uv_prepare_t *handle);
void node_on_check(uv_check_t *handle);
/* Everything in it is closed. */
void node_free(struct raftlog *r);

/* ---- node_open.c ---- */

/* Bootstrap the cluster of a restored state on a node that runs already. A failure is fatal. */
void node_found_restored(struct raftlog *r, const struct seed *seed);

/* ---- clock_watch.c ---- */

void clock_watch_tick(struct raftlog *r, int64_t now);
void clock_watch_second(struct raftlog *r, int64_t now);
/* Call this with the stamp of each entry that goes to the log. */
void clock_watch_note_stamp(struct raftlog *r, int64_t stamp_ms);
/* A new leader calls this until it returns false, and proposes nothing else meanwhile. It logs the
 * time since the last stamp as a gap, as far as this node has not seen it pass. */
bool clock_watch_gap_comes_first(struct raftlog *r, int64_t now);
/* On a leader: bring the offset of dates to the clocks of the majority. */
void clock_watch_adjust_offset(struct raftlog *r, int64_t now);
/* For raftlog_problem. */
const char *clock_watch_problem(const struct raftlog *r);

/* ---- watch.c ---- */

void watch_tick(struct raftlog *r, int64_t now);
/* The best successor among the other voters that work; 0 = none. */
uint64_t watch_heir(struct raftlog *r);

/* ---- remedy.c ---- */

/* If the disk is full, write how much space the node needs, and return true. */
bool remedy_for_full_disk(const struct raftlog *r, char *text, size_t size);
/* The same if the process is short of file descriptors. */
bool remedy_for_few_files(char *text, size_t size);

/* ---- shrink.c ---- */

/* Each second, after space_watch: begin a shrink when one is due. */
void shrink_consider(struct raftlog *r, int64_t now);
void shrink_tick(struct raftlog *r);
bool shrink_busy(const struct raftlog *r);
void shrink_yield(struct raftlog *r, enum yield_reason why);
/* The last step of the checkpoint after the exchange, on its thread; and on the loop when that
 * has succeeded. */
int shrink_seal(const struct raftlog *r);
void shrink_sealed(struct raftlog *r);

/* ---- stop.c ---- */

/* The next step of a stop, when it is time for it. */
void stop_tick(struct raftlog *r, int64_t now);

/* ---- applier.c ---- */

/* For the state in `dir`, which is borrowed. */
struct machine_config applier_machine_config(struct raftlog *r, const char *dir);
/* Apply one step of an entry. False: the entry has further steps. */
bool applier_apply(struct raftlog *r, uint64_t index, uint64_t term, struct slice data);
/* False: the next step must wait until freed pages can be reused, or until a digest, an export or
 * a checkpoint has begun. applier_tick resumes. */
bool applier_admits(struct raftlog *r);
/* Begin a checkpoint when one is due. */
void applier_tick(struct raftlog *r);
/* A digest or an export first writes the whole write buffer, which can stall the loop. Call this
 * at each tick before: it writes one step, and returns false once little is left. */
bool applier_flush(struct raftlog *r);
/* As applier_flush, but it also returns true while only a part of an entry is applied. The next
 * entry then waits for the tick, so that the caller finds the state between two entries. */
bool applier_prepare_view(struct raftlog *r);
/* A checkpoint would have something to make durable. */
bool applier_has_changes(const struct raftlog *r);
/* A checkpoint is under way. */
bool applier_busy(const struct raftlog *r);
void applier_yield(struct raftlog *r, enum yield_reason why);
/* The last checkpoint, here and now. */
void applier_final_checkpoint(struct raftlog *r);

/* ---- welcome.c ---- */

extern const struct peer_callbacks welcome_callbacks;
/* Begin to knock, or found at once when this node is alone. */
void welcome_start(struct raftlog *r);
void welcome_tick(struct raftlog *r);
/* Dial whoever is in the membership, drop the others. */
void welcome_membership(struct raftlog *r);
void welcome_send(struct raftlog *r, uint64_t raft_id, uint8_t *frame, size_t len);
/* Where the configuration says that a member is; else what the membership says. */
const char *welcome_address(const struct raftlog *r, const struct roster_entry *e);
void welcome_send_copy(struct peer_link *l, uint32_t type, const uint8_t *data,
                       size_t len);

/* ---- unloadable.c ---- */

/* The state is damaged, as `why` says. Returns true if the node starts all the same, with an empty
 * machine, in order to ask for a leader. */
bool unloadable_open(struct raftlog *r, const char *why);
/* The same for a damaged log or vote. The machine is open already. */
bool unloadable_open_without_log(struct raftlog *r, const char *why);
bool unloadable_waits(const struct raftlog *r);
/* A peer has answered a knock by saying that it leads, and permits this node to discard its state. */
void unloadable_hear_leader(struct raftlog *r);
void unloadable_tick(struct raftlog *r, int64_t now);

/* ---- tunnel.c ---- */

int tunnel_on_frame(struct raftlog *r, struct peer_link *l, struct slice payload);
void tunnel_on_drained(struct raftlog *r);
void tunnel_on_closed(struct raftlog *r, const struct peer_link *l);
void tunnel_tick(struct raftlog *r, int64_t now);

/* ---- report.c ---- */

/* The driver was opened: what this disk knows. */
void report_begin(struct raftlog *r);
/* Tell everybody, or one. */
void report_all(struct raftlog *r);
void report_send(struct raftlog *r, struct peer_link *l);
void report_heard(struct raftlog *r, uint64_t raft_id);
/* There is a new link to it. */
void report_opened(struct raftlog *r, uint64_t raft_id);
/* Put the addresses that a member has said, or this node's own, in place of those in `e`,
 * which the membership has. */
void report_addresses(void *raftlog, struct roster_entry *e);
int report_hear(struct raftlog *r, struct peer_link *l, struct slice payload);
/* Nothing of raft is taken from this link, and nothing at all when this disk itself
 * has forgotten what it told. */
bool report_refuses(const struct raftlog *r, const struct peer_link *l);
/* Before each tick of the driver. Ends the doubt in which a member starts. */
void report_tick(struct raftlog *r, int64_t now);
/* What this node has found out about the disk at the other end of this link. */
enum witness_verdict report_verdict_of(const struct peer_link *l);
/* A peer sent a Raft message to this removed disk, so the disk is a member again. */
void report_readmitted(struct raftlog *r);
/* Find out where the voters' clocks are, for cluster time. */
void report_clocks(struct raftlog *r);
/* The last one of that disk; NULL = none. */
const struct peer_report *report_of(const struct raftlog *r, uint64_t raft_id);
/* The same, if it is not older than NODE_REPORT_MS. */
const struct peer_report *report_fresh(const struct raftlog *r, uint64_t raft_id);

/* ---- member.c ---- */

void member_tick(struct raftlog *r);
/* End the operator's change with this status, if there is one. */
void member_end(struct raftlog *r, int status, const char *why);

/* ---- member_watch.c ---- */

/* It answers, and its disk counts, as this node knows. */
bool member_works(struct raftlog *r, const struct member *m);
/* CONDITION_OK also if it is down or unusable for another reason. */
enum condition member_condition(struct raftlog *r, const struct member *m);
/* The voting members, and how many members of any kind do not answer or cannot be used. */
void member_health(struct raftlog *r, struct health *voters, uint32_t *silent);
void member_watch_tick(struct raftlog *r, int64_t now);

/* ---- level.c ---- */

/* A leader: raise the level of the cluster when it is time for it. */
void level_tick(struct raftlog *r, int64_t now);
/* A leader raises the level before it serves, if its cluster is new or below LEVEL_SERVED.
 * Returns true while it must not serve yet. */
bool level_comes_first(struct raftlog *r, int64_t now);

#endif
