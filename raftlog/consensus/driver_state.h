/* driver_state.h: the inside of a driver, for the driver*.c files only. */
#ifndef HF_RAFTLOG_DRIVER_STATE_H
#define HF_RAFTLOG_DRIVER_STATE_H

#include "raftlog/consensus/core.h"
#include "raftlog/consensus/driver.h"
#include "raftlog/consensus/follower.h"
#include "raftlog/consensus/journal.h"
#include "raftlog/consensus/pending.h"

/* Planted faults of driver_config.disabled_guards. */
#define CONTROL_ANSWER_EARLY  0u
#define CONTROL_COMMIT_EARLY  9u
#define CONTROL_VOTE_UNSYNCED 10u
#define CONTROL_APPLY_AGAIN   31u

#define DRIVER_UNSENT_MAX (2 * MEMBERS_MAX)

struct driver_unsent {
    uint64_t to;
    struct rpc message;
};

/* driver_write.c. The journal has the vote and the mark that are durable. */
struct driver_writer {
    uint64_t term, voted_for; /* As the core has them. */
    bool log_begun;           /* The vote has to say that entries were stored. */
    bool blocking;            /* The next step needs its vote on disk before it returns. */
    struct vote vote;         /* Being written. */
    uint8_t vote_data[VOTE_BYTES];
    struct snapmark mark; /* To be written, unless mark_len is 0. */
    uint8_t mark_data[SNAPMARK_BYTES_MAX];
    size_t mark_len;
    uint64_t cut; /* The last entry that goes with that mark. */
    struct disk_write write;
    bool busy;         /* The disk has `write`. */
    uint64_t finished; /* Writes of any kind. */
    struct driver_unsent unsent[DRIVER_UNSENT_MAX];
    uint32_t unsent_count;
};

/* driver_busy.c */
struct driver_work {
    bool is_begun; /* There was work since the last tick. */
    bool is_sending;
    int64_t begun_ms;
    int64_t signalled_ms;    /* When the work began, or the last signs of life were sent. */
    int64_t discounted_ms;   /* The core's clock is behind by this much. */
    struct rpc confirmation; /* The last APPEND_RESULT with which this node accepted entries. */
};

struct driver {
    struct driver_config config;
    char address[DRIVER_ADDRESS_BYTES];
    struct core *core;
    struct journal journal;
    struct driver_writer writer;
    struct driver_work work;
    struct pending pending;
    struct followers followers;

    int64_t opened_ms;
    uint64_t applied;
    uint64_t
        quiet_until; /* the log is behind the state: no elections before it gets here */
    bool abstains;   /* the owner says so: no elections either */
    uint64_t hold;
    bool stands_last;    /* See driver_set_pace. */
    int64_t sync_ms;
    int64_t campaign_ms; /* When it first wanted votes after the last leader. */
    int64_t voting_ms; /* The last tick at which its term or vote was not yet durable. */
    int64_t led_ms;      /* The last tick as leader. */
    bool apply_reading;
    bool behind; /* the owner had enough of applying */
    bool answers_first; /* the leader waits for a write: entries are applied after it */

    uint64_t barrier_index; /* the first entry of barrier_term, when this node led it */
    uint64_t barrier_term;

    uint64_t promotee; /* 0 = no promotion */
    int64_t promotion_ms;
    uint64_t transferee; /* 0 = no transfer */
    int64_t transfer_ms;
    bool transfer_begun;
    uint64_t handed_term; /* the last term of which this node gave the lead away */

    /* Of the leader this node follows. */
    uint64_t leader_id;
    uint64_t leader_term;
    uint64_t leader_clock;
    uint64_t leader_commit;
    int64_t answered_ms;
    int64_t leader_ms; /* when a leader was last known to be alive; -1 = never */

    /* The leader is said to be dead; 0 = it is not. Void once the term is another one, or
     * it was heard again. */
    uint64_t dead_id;
    uint64_t dead_term;
    int64_t dead_heard_ms;

    /* What the owner was told last. */
    enum driver_role told_role;
    uint64_t told_term;
    uint64_t told_leader;
    bool told_serving;
    bool told_any;
    uint64_t told_membership[2];
    struct membership membership;

    bool membership_changed;
    bool busy;
    bool failed;
};

int64_t driver_now_ms(const struct driver *d);
/* The time to give to the core. It omits the time of long work (driver_busy.c). */
int64_t driver_core_ms(const struct driver *d);
bool driver_control(const struct driver *d, unsigned bit);

/* Stop. */
void driver_fail(struct driver *d, const char *what, const char *why,
                 const char *remedy);
void driver_fail_write(struct driver *d, const char *what, int rc);
/* After a step of the core: false when the driver has stopped. */
bool driver_stepped(struct driver *d, int rc);

/* Around every call that feeds the core. */
void driver_enter(struct driver *d);
void driver_leave(struct driver *d);
/* Do whatever became possible (driver_settle.c). */
void driver_settle(struct driver *d);
/* On a leader. It feeds nothing to the core, so it may be called while an entry is applied. */
void driver_send_heartbeats(struct driver *d);
/* What the log says (struct wal_events; ctx is the driver). */
void driver_on_stored(void *ctx);
void driver_on_overlap_due(void *ctx);
void driver_on_fatal(void *ctx, const char *what, const char *why, const char *remedy);

/* driver_write.c */
bool driver_vote_pending(const struct driver *d);
/* Any message but an APPEND: now, or when term and vote are durable. */
void driver_send(struct driver *d, uint64_t to, const struct rpc *m);
/* Begin the next write, if the disk is free. */
void driver_flush(struct driver *d);
/* driver_snapshot.c: the writer's mark is durable. */
void driver_cut(struct driver *d);

/* Whoever heard a leader votes for nobody else for so long, unless the leader wants it. */
int64_t driver_lease_ms(const struct driver *d);
/* driver_succeed.c: in each tick, of a node that takes part in elections. */
void driver_succeed(struct driver *d);
/* The core asks for pre-votes. True: leave this election to a healthier node for now. */
bool driver_yields(struct driver *d);

/* driver_member.c: what settling does for promotions and transfers. True: something
 * happened. */
bool driver_settle_promotion(struct driver *d);
bool driver_settle_transfer(struct driver *d);

#endif
