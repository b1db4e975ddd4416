/* state.h: the machine as its own modules see it. Nobody outside raftlog's state
 * includes this.
 *
 * `meta`, key 'm' (version and level keep their places and are looked at first):
 *     0  u32 STATE_VERSION
 *     4  u16 the cluster's level (level.h), 0 = 1. Release 0.1.0 has the number of a shard
 *        here: it refuses another one than 0 with a sentence, and changes nothing
 *     6  u16 shard
 *     8  u64 applied index   16  u64 term   24  i64 cluster time
 *    32  u64 next message id    40  u32 queues created + 1   44  u32 producer sessions
 *    48  i64 grace: no lease ends by itself before it
 *    56  u64 chain: a hash over every outcome so far, so that a divergence shows in the
 *        next digest
 *    64  i64 earliest session deadline   72  i64 earliest attempt to forget
 *    80  i64 earliest tombstone to forget (lower bounds; INT64_MAX = none)
 *    88  u64 next session number
 *    96  i64 earliest firing of a recurring message (lower bound)
 *   104  u64 next number of a rule      112  u32 recurring messages
 *   116  u64 next number of a group
 *   124  u32 consumer sessions    128  i64 earliest chore of one (lower bound)
 *   136  u32 buckets of attempts begun early   140  u32 the present one   144  u64 its bytes
 *   152  i64 from level 6 on: since when the attempts of all cancels are recorded; 0 = always
 * A checkpoint between two steps of an entry (entry.c) has META_IN_ENTRY in its level, so that
 * releases before 0.6.0 refuse it. Its index and term are those of the entry before, and it adds:
 *   160  u64 term of the unfinished entry   168  u32 commands of it that are applied
 *   172  u32 units of its allowance that are used
 * `meta`, key 'T': topic.h; key 'R': redrive.h; key 'U': user.h; keys 'P...': policy.h
 * `meta`, keys 'X...': skip.h; key 'E': excuse.h; keys 'D' and 'O': date_offset.h
 * `meta`, key 'G': seen_time.h
 * `meta`, key 'H': push/target.h; keys 'F...': frozen.h
 * `meta`, key 'S', queue u32: where the sweep of that queue goes on (sweep.c, discard.h). */
#ifndef HF_RAFTLOG_STATE_H
#define HF_RAFTLOG_STATE_H

#include "proto/planted.h"
#include "raftlog/rules/where_cache.h"
#include "raftlog/machine/frozen/activity.h"
#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/admission/reserve.h"
#include "raftlog/machine/cost/cost.h"
#include "raftlog/machine/frozen/excuse.h"
#include "raftlog/machine/frozen/frozen.h"
#include "raftlog/machine/gone.h"
#include "raftlog/machine/lease/attempt_index.h"
#include "raftlog/machine/machine.h"
#include "raftlog/machine/message.h"
#include "raftlog/machine/schedule/plan.h"
#include "raftlog/machine/admission/policy_table.h"
#include "raftlog/machine/queue.h"
#include "raftlog/machine/routing/match_ahead.h"
#include "raftlog/store/store.h"

/* Of the records of all trees: in `meta`, and before a state that is sent or backed up.
 * All since the first release are read, a later one is refused. 2: heads of groups are
 * filed by their tag. */
#define STATE_VERSION       2u
#define STATE_VERSION_FIRST 2u /* of the first release */

/* A bundle whose last part has ended in the running command: bundle/final_job.h. */
struct complete_bundle {
    uint32_t queue;
    uint64_t number;
};

struct machine {
    struct store *store;
    struct queue_table queues;
    struct policy_table policies;
    struct budget_table budgets;
    struct frozen_summary frozen;
    struct gone_cache gone;
    struct plan_cache plan;
    struct where_cache wheres; /* of subscriptions */
    struct match_ahead match_ahead;
    struct kind_counts *kinds; /* memory only: lease/kind_counts.h */
    struct complete_bundle complete[BUNDLES_NOTED]; /* It is empty between commands. */
    uint32_t complete_count;
    struct reserve_tx reserve_tx;
    struct lookup_revokes *revokes; /* of the running transaction, or NULL */
    struct arena arena; /* of the command being applied, or the request being checked */
    struct arena
        check_arena; /* stands in while checking: an outcome may be in use meanwhile */
    struct arena merged_arena; /* holds a merged command while its requests are applied */
    /* Meanwhile, the record of its producer session is written here: see session_defer_writes. */
    struct deferred_session {
        bool is_active;
        uint32_t len; /* 0 = nothing was written */
        uint8_t id[16];
        uint8_t value[72];
    } deferred_session;

    uint32_t level; /* of the cluster; decisions depend on it, never on the program */
    /* The index and term of the last entry that is applied, at least in part. */
    uint64_t applied;
    uint64_t term;
    uint64_t term_before;     /* The term of the entry before that one. */
    uint32_t commands_begun;  /* Of that entry. */
    bool between_steps;       /* That entry has further commands, and none is running. */
    uint32_t allowance_used;  /* By that entry: see allowance.h. */
    /* Cluster time: the largest stamp applied; the time of the present command. */
    int64_t now_ms;
    int64_t date_offset_ms; /* see date_offset.h */
    int64_t date_origin_ms; /* see date_offset.h */
    uint64_t next_id;
    uint32_t next_queue;
    uint32_t sessions;
    int64_t grace_ms;
    uint64_t chain;
    int64_t session_due_ms;
    int64_t attempt_due_ms;
    uint32_t attempt_turns; /* attempt.h */
    uint32_t attempt_bucket;
    uint64_t attempt_bytes;
    struct attempt_index attempts[2]; /* memory only: of the last even and odd bucket */
    int64_t gone_due_ms;
    int64_t cancel_attempts_since_ms;
    uint64_t next_session;
    uint64_t next_group;
    int64_t recur_due_ms;
    uint64_t next_recur;
    uint32_t recurs;
    bool has_deferred;      /* memory only: false if deferred.h has no work */
    bool timers_wait;       /* memory only: false if no queue has `waits_for_audience` */
    int64_t redrive_due_ms; /* memory only: reckoned anew at a start */
    /* Memory only, for the operator: messages that were parked since this process began
     * because their dead-letter queue did not take them, and the last such queue. */
    uint64_t letters_parked;
    uint32_t letters_parked_in;
    uint64_t firings_skipped;    /* memory only: see machine_firings_skipped */
    uint64_t held_unrouted;      /* memory only: see machine_take_unrouted */
    uint64_t copies_skipped;     /* memory only: see machine_take_skipped */
    uint64_t dead_counted_below; /* memory only: the walk of lease/dead_count.h */
    uint64_t dead_changes;       /* memory only: grows when one of its counts changes */
    uint32_t warned_queue; /* memory only: where oldest.c looks next */
    uint32_t consumers;
    int64_t consumer_due_ms;
    uint64_t users_changed; /* memory only: machine_position of the last change of users or rights */
    uint64_t skip_decision; /* see skip_last_decision */
    uint16_t shard;

    machine_lease_fn on_lease; /* memory only; may be NULL */
    void *on_lease_ctx;
    machine_ending_fn on_ending; /* memory only; may be NULL */
    void *on_ending_ctx;
    machine_purged_fn on_purged; /* memory only; may be NULL */
    void *on_purged_ctx;
    void (*cost_exceeded)(void *ctx, const char *text); /* memory only; may be NULL */
    void *cost_exceeded_ctx;
    /* Memory only: what is running, the first failure, and who is told of it (machine_config). */
    struct activity activity;
    const struct quarantine *quarantine;
    int64_t excuses_ms[EXCUSE_TIMES]; /* As in their record (excuse.h). */
    struct failure failure;
    void (*record_failure)(void *ctx, const struct failure *failure);
    void (*failed)(void *ctx, int status);
    bool (*message_damaged)(void *ctx, uint64_t id);
    void (*lease_withheld)(void *ctx, const struct withheld_lease *lease);
    void *owner;
    struct cost cost_total; /* memory only */
    uint64_t step_size;     /* memory only: see machine_config */
    uint64_t chore_deadlines; /* machine_queue.deadlines of queue 0 */
    bool chores_touched; /* the leader should look at queue 0 */
    size_t flush_pass; /* memory only: queues in the last pass of machine_prepare_commit */
    bool dirty;
    uint64_t durable;  /* index of the newest checkpoint */
    uint64_t quota_bytes;
    uint32_t run_records;
    bool checkpointing;
    struct op_buffer scratch; /* packed attributes of an answer */
    struct time_gaps gaps;
};

/* Tell the store whether the cluster's level allows sorted runs and fragments. */
void machine_choose_layout(struct machine *m);

/* From the next command on, the cluster is at least at this level. */
void machine_raise_level(struct machine *m, uint32_t level);

/* A number that grows with each command, also within an entry. */
static inline uint64_t machine_position(const struct machine *m)
{
    return m->applied * (LIMIT_ENTRY_COMMANDS + 1) + m->commands_begun;
}

/* The gaps for a rule that deletes for age. With its planted fault, the rule sees none. */
#define MACHINE_GAPS(m, fault) (PLANTED(fault) ? &(const struct time_gaps){0} : &(m)->gaps)

/* Queue 0 holds no messages: its deadlines are chores of the whole machine. */
static inline void machine_expect_chore(struct machine *m, int64_t *earliest_ms,
                                        int64_t due_ms)
{
    if (due_ms < *earliest_ms) {
        *earliest_ms = due_ms;
        m->chores_touched = true;
    }
}

/* Cheap mixing of outcomes into the chain. */
static inline uint64_t machine_mix(uint64_t chain, uint64_t value)
{
    chain ^= value;
    chain *= 0x9e3779b97f4a7c15ull;
    return chain ^ (chain >> 29);
}

static inline struct message_id machine_message_id(const struct machine *m,
                                                   int64_t sent_ms, uint64_t id)
{
    struct message_id full = {((uint64_t)sent_ms << 16) | m->shard, id};

    return full;
}

#endif
