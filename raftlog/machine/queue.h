/* queue.h: queues: names, counters, and the table of all of them in memory.
 *
 * A queue is stored in three trees: `qname` (name -> number), `qconf` (number -> name
 * and attributes, written when they change) and `queue` (number -> the hot record
 * below). The table mirrors all of it in memory; a hot record that changed is written
 * once per commit.
 *
 * Hot record, 256 bytes, or 312 once the queue has used a rate limit (level 4), or 320 while
 * messages wait for a retry (level 5), or 392 (level 7), 440 or 536 (level 8) or 552 (level 11) while a
 * later member is not 0:
 *     0  u64 ready   8 leased   16 scheduled   24 parked   32 acked   40 bytes
 *    48  u64 sent   56 received   64 acked_total   72 failed   80 dead_lettered
 *    88  u64 expired   96 purged
 *   104  u64 floor id: messages below it are purged and only wait to be swept; they are
 *        in no counter
 *   112  i64 earliest deadline of leases   120 of schedules   128 of ttl   136 of
 *        retention and sweeping; each a lower bound
 *   144  u64 salt of receipts
 *   152  u32 flags    156  u32 config version    160  u64 READY messages that have a
 *        group   168  u64 heads of open groups   176  u64 last turn   184  u64 groups
 *   192  u64 bytes of acked messages   200  u64 turn of the messages without a group
 *   208  u64 active consumer   216  i64 since (active.h)   224  u64 displaced
 *   232  i64 until when messages may wait under a `delay` that was shortened (level 4)
 *   240  i64 position   248  u64 id: the cursor of lease/stranded.h (level 4; else 0)
 *   256  i64 last delivery   264  i64 credit   272  i64 at the limit since   280  u64 ms at it
 *   288  i64 first timer of a group   296  u64 waiting groups   304  u32 generation   308  zero
 *   312  u64 scheduled messages that wait for a retry (lease/retrying.h)
 *   320  u64 first and 328 next number of its history   336  u64 notes   344  u64 bytes of both
 *   352  u64 side bytes   360  u64 record bytes   368  u64 unswept bytes (charge.h)
 *   376  u64 bundles that have not ended   384  u64 the charge of all its bundles
 *   392  u64 the charge of finished jobs   400  u64 of ended bundles (expendable.h)
 *   408  i64 how long it has been unused   416  u64 its mark in that time (unused.h)
 *   424  i64 deadline   432  u64 id: the cursor of place_index_leases
 *   440  the members of struct queue_backfill, in their order
 *   536  u64 parked messages that only await their deletion   544  u64 their bytes (message.h)
 *   552  u64 scheduled messages that are postponed (standing.h)
 *
 * qconf record: u16 version 1, then {u16 attribute number, u16 length, value}; number 0 is
 * the name, 1000 the labels (labels.h), 1001 and 1002 i64 times of creation and of the
 * last change (level 2); the others are i64 or text. All attributes are
 * stored that the cluster's level had when they were set (level.h), so that neither a
 * later program nor a new default changes a queue that exists.
 *
 * I1: counters are exact: each live message is counted in exactly one state, and
 *     `bytes` holds its body and attributes. All are 0 exactly when the queue is
 *     empty.
 * I2: an earliest deadline is never later than the earliest record of its lane. */
#ifndef HF_RAFTLOG_QUEUE_H
#define HF_RAFTLOG_QUEUE_H

#include "proto/run_buckets.h"
#include "raftlog/rules/attribute.h"
#include "raftlog/rules/bucket.h"
#include "raftlog/store/store.h"

/* 1..LIMIT_QUEUE_NAME bytes of letters, digits and . _ - : / beginning with a letter,
 * a digit or _. */
bool queue_name_valid(struct slice name);

enum lane {
    LANE_LEASE = 1,
    LANE_SCHEDULED = 2,
    LANE_EXPIRE = 3,
    LANE_CHORE = 4,
    LANES = 5
};

#define QUEUE_DELETED  1u /* the name is free; messages are being swept */
#define QUEUE_SWEEPING 2u /* records below the floor id may be left */
#define QUEUE_OF_POLICY 4u /* it was made under a policy (policy.h) */
#define QUEUE_UNPARKING 0x100u /* lease/stranded.h */
#define QUEUE_OVERFULL  0x400u /* displace.h, from level 7 on */
#define QUEUE_FROZEN    0x800u /* frozen.h, from level 7 on */
#define QUEUE_HAD_TENANTS 0x1000u /* lease/tenant.h, from level 7 on */
#define QUEUE_RECOUNTING 0x2000u /* bundle/part.h, from level 8 on */
#define QUEUE_CANCELLING 0x4000u /* bundle/cancel.h, from level 8 on */
#define QUEUE_AGE_INDEXED 8u /* its index by age is complete, or a sweep completes it (age.h) */
#define QUEUE_TIMERS   0x10000u /* it holds the timers of a topic (routing/holding.h) */
#define QUEUE_PREPARED 0x20000u /* it holds the prepared messages of a topic */
#define QUEUE_PUBLISHER_ONLY 0x40000u /* of the latter: routing/publisher.h */
#define QUEUE_ROUTED  0x80000u /* it holds the history of a topic (routing/topic_history.h) */
#define QUEUE_CANDIDATES         0x1000000u /* lease/candidate.h, from level 11 on */
#define QUEUE_CANDIDATES_PARTIAL 0x2000000u
#define QUEUE_RETURNED_INDEXED  0x4000000u /* lease/returned.h, from level 11 on */
#define QUEUE_RETURNED_INDEXING 0x8000000u /* The running sweep completes that index. */
#define QUEUE_HOLDING  (QUEUE_TIMERS | QUEUE_PREPARED | QUEUE_ROUTED)

#define QUEUE_HOT_BYTES      256u
#define QUEUE_HOT_RATE_BYTES 312u
#define QUEUE_HOT_RETRY_BYTES 320u
#define QUEUE_HOT_CHARGE_BYTES 392u
#define QUEUE_HOT_USE_BYTES  440u
#define QUEUE_HOT_BACKFILL_BYTES 536U
#define QUEUE_HOT_BYTES_MAX  560u

static inline bool queue_is_hot_length(size_t len)
{
    return len == QUEUE_HOT_BYTES || len == QUEUE_HOT_RATE_BYTES ||
           len == QUEUE_HOT_RETRY_BYTES || len == QUEUE_HOT_CHARGE_BYTES ||
           len == QUEUE_HOT_USE_BYTES || len == QUEUE_HOT_BACKFILL_BYTES ||
           len == QUEUE_HOT_BYTES_MAX;
}

/* lease/rate.h and lease/group_rate.h */
struct queue_rate {
    struct bucket bucket;
    int64_t limited_since_ms; /* 0 = the last delivery left room for another */
    uint64_t limited_ms;      /* the total before that */
    int64_t group_due_ms;     /* 0 = no group has a bucket */
    uint64_t groups_waiting;
    uint32_t group_generation;
};

/* Which records the history of a queue has, and their size: history/history.h. */
struct queue_history_counts {
    uint64_t first; /* The number of its oldest job. */
    uint64_t next;  /* The number that the next job gets. */
    uint64_t notes; /* How many live jobs have notes. */
    uint64_t bytes; /* The bytes of the jobs, their indexes and the notes. */
};

/* Where a consumer group stands in the history of its topic: routing/backfill.h. */
struct queue_backfill {
    uint32_t history; /* The number of that queue. If it is 0, so are all other members. */
    uint32_t flags;
    int64_t next_ms; /* The cursor: the key of the next message to copy, and its number. */
    uint64_t next_id;
    uint64_t number;
    int64_t until_ms; /* Where the gap of a queue ends that is not detached. */
    uint64_t until_number; /* The same. If it is detached, its claim begins here. */
    int64_t seen_ms; /* Its last sign of life. */
    int64_t due_ms;  /* Its next step is not before this time. */
    union {
        uint64_t copied;   /* The copies that no REPLAY has reported yet. */
        uint64_t claimant; /* In a history: the queue with the first claim, from level 9 on. */
    };
    /* Before this id, the gap has only the messages that are due from this time on. */
    uint64_t whole_from_id;
    int64_t due_from_ms;
    int64_t longest_delay_ms; /* Only in a history: the longest that any of its messages has had. */
};

/* A number of messages, and the bytes of their bodies and attributes. */
struct queue_amount {
    uint64_t messages;
    uint64_t bytes;
};

/* The first of the READY messages without a group, while they all have one priority: oldest.h. */
struct queue_front {
    int64_t position_ms;
    uint32_t priority; /* 0 = not known */
};

/* What a queue or topic takes of a budget and of the cluster's tables: see charge.h. */
struct charge {
    uint64_t bytes;
    uint64_t expendable_bytes; /* The part of `bytes` that gives way: expendable.h. */
    uint64_t backlog_bytes;    /* The part for messages that are not acked. */
    uint64_t unswept_bytes; /* Purged or deleted, but still stored. */
    uint32_t queues;
    uint32_t topics;
    uint32_t rules;
    uint32_t push_targets;
};

#define QUEUE_BUDGET_WORDS (LIMIT_POLICIES / 64)

/* Members that every command uses come first, up to the values of `config`: with many queues in
 * use, each cache line is a miss, and queue_find fetches these lines together. */
struct queue {
    uint32_t number;
    uint32_t flags;
    uint32_t config_version;
    uint8_t paused; /* enum pause_mode; pause.h */
    int64_t paused_until;
    uint64_t push_version;      /* push/target.h; 0 = it has no target */
    int64_t push_due_ms; /* when the target's breaker needs a FIRE; 0 = never */

    /* Memory only. */
    bool dirty;
    bool touched;
    bool has_budget;  /* A bit of `budgets` is set. */
    bool is_unbooked; /* It is on the table's list `unbooked`. */
    bool stalled; /* see machine_queue; no command may decide by it */
    bool waits_for_audience; /* routing/timers.h; it only tells the leader not to fire */
    bool is_awaited; /* routing/backfill.h; no command may decide by it */
    struct queue_front front; /* nor by this */
    uint64_t redelivered; /* of `received`, since the state was loaded */
    uint64_t deadlines; /* see machine_queue; no command may decide by it */
    uint64_t dead_away; /* its messages in its dead-letter queue: lease/dead_count.h */
    uint64_t dead_held; /* such messages of other queues in this one */
    uint64_t strays_held;  /* Messages from queues whose dead-letter queue this is not. */
    uint32_t stray_holder; /* The queue that has got such messages from this one; 0 = none. */
    uint32_t former_holders[3]; /* The first three of those queues, to show them. */
    struct queue *next_by_number;
    struct queue *next_by_name;

    uint8_t name_len;
    uint8_t name[LIMIT_QUEUE_NAME];
    uint64_t ready, leased, scheduled, parked, acked, bytes;
    uint64_t sent, received, acked_total, failed, dead_lettered, expired, purged;
    uint64_t floor_id;
    uint64_t grouped, heads, turn, plain_turn, groups; /* group.h */
    uint64_t acked_bytes;
    uint64_t side_bytes; /* The sum of charge_of_slot over its live and acked messages. */
    uint64_t retrying; /* lease/retrying.h */
    uint64_t postponed; /* See standing_counts_as_postponed. */
    uint64_t displaced; /* displace.h */
    int64_t old_delay_until_ms; /* lease/group_delay.h */
    uint64_t active; /* lease/active.h */
    int64_t active_since_ms;
    int64_t unpark_ms; /* lease/stranded.h */
    uint64_t unpark_id;
    struct queue_rate rate;
    struct queue_history_counts history;
    uint64_t bundles;      /* Those that have not ended: bundle/bundle.h. */
    uint64_t bundle_bytes; /* The charge of all; 0 exactly if it has no record of one. */
    int64_t indexed_lease_ms; /* place_index_leases goes on at this deadline and id. */
    uint64_t indexed_lease_id;
    struct queue_backfill backfill;
    int64_t earliest_ms[LANES]; /* by lane; INT64_MAX = none. LANE_CHORE: retention */
    uint64_t salt;
    struct queue_config config;

    uint16_t pause_reason_len;
    uint8_t pause_reason[LIMIT_REASON];
    uint64_t record_bytes;  /* The charge for its dedup ids and the buckets of its groups. */
    uint64_t unswept_bytes; /* The charge for what was purged since its last sweep ended. */
    uint64_t finished_job_bytes, ended_bundle_bytes; /* admission/expendable.h */
    int64_t unused_ms; /* It counts only while the queue has this mark: unused.h. */
    uint64_t unused_mark;
    struct queue_amount awaiting_deletion; /* See slot_awaits_deletion. */

    /* Memory only. */
    uint64_t definition_bytes; /* The charge for its rules and subscriptions. */
    uint32_t rules;
    uint8_t former_name_len;              /* Of a deleted queue; `name` keeps the bytes. */
    uint64_t budgets[QUEUE_BUDGET_WORDS]; /* One bit for each budget that covers it. */
    struct charge booked;                 /* What those budgets have counted for it. */
    int64_t timers_retry_ms; /* routing/timers.h; it only tells the leader when to fire */
    uint64_t empty_receives; /* answered by this node, since the state was loaded */
    uint64_t acks_done, acks_failed; /* by their meaning, since the state was loaded */
    uint64_t run_ms; /* The sum of its jobs' run times, since the state was loaded. */
    uint64_t run_buckets[RUN_BUCKETS];
    int64_t warned_ms; /* when oldest.c last told that messages go by their age; 0 = never */
    uint32_t position; /* in queue_table.all */
    struct queue *next_source; /* another one whose dead letters go to the same name */
    struct queue **source_link;
};

static inline bool queue_is_holding(const struct queue *q)
{
    return (q->flags & QUEUE_HOLDING) != 0;
}

/* No command or timer may read the messages and indexes of a frozen queue: see frozen.h. */
static inline bool queue_is_frozen(const struct queue *q)
{
    return (q->flags & QUEUE_FROZEN) != 0;
}

/* The same from a hot record. */
bool queue_record_is_frozen(struct slice hot);

/* It is neither frozen nor deleted. A walk over all queues reads messages only from these. */
static inline bool queue_is_in_service(const struct queue *q)
{
    return (q->flags & (QUEUE_DELETED | QUEUE_FROZEN)) == 0;
}

static inline bool queue_has_rate(const struct queue *q)
{
    return q->config.value[QUEUE_rate] != 0 || q->config.value[QUEUE_group_rate] != 0;
}

/* What an error calls it. */
static inline const char *queue_noun(const struct queue *q)
{
    return queue_is_holding(q) ? "topic" : "queue";
}

static inline uint64_t queue_messages(const struct queue *q)
{
    return q->ready + q->leased + q->scheduled + q->parked;
}

/* The scheduled messages that a consumer has had, and will get again. */
static inline uint64_t queue_between_attempts(const struct queue *q)
{
    return q->retrying + q->postponed;
}

/* What counts towards max_messages and max_bytes. */
static inline struct queue_amount queue_limit_use(const struct queue *q)
{
    return (struct queue_amount){queue_messages(q) - q->awaiting_deletion.messages,
                                 q->bytes - q->awaiting_deletion.bytes};
}

/* READY messages that a receive could get at least. */
static inline uint64_t queue_available(const struct queue *q)
{
    return q->ready - q->grouped + q->heads;
}

/* The largest message that it ever takes. */
int64_t queue_largest(const struct queue *q);
/* max_message_bytes. At its maximum, this includes what only a send with `counted_bytes`
 * can add, so no message is too large for such a queue. */
uint64_t queue_size_limit(const struct queue *q);

/* By how much a queue would be above max_messages and max_bytes with this many more of each. Whether
 * a message may enter is decided in admission/admit.h. */
struct queue_amount queue_excess(const struct queue *q, uint64_t messages, uint64_t bytes);
/* Whether both are 0. */
bool queue_has_room(const struct queue *q, uint64_t messages, uint64_t bytes);

/* Numbers in a list that grows; a queue is on it at most once (its flag says so). */
struct number_list {
    uint32_t *numbers;
    size_t count;
    size_t capacity;
};

struct queue_table {
    struct queue **all;
    uint32_t count; /* deleted ones that are being swept included */
    uint32_t capacity;
    struct queue **by_number;
    struct queue **by_name;
    struct queue **by_dead_letter; /* named queues, by the name in dead_letter */
    uint32_t buckets;              /* a power of two */
    struct number_list dirty;
    struct number_list flushing; /* dirty too, and sorted: the lowest number is last */
    struct number_list touched;
    struct number_list unbooked; /* Their charge may have changed: see budget.h. */
    /* A command looks its queue up several times, and the next one often has the same. It may be
     * NULL, and even a lookup in a constant table sets it. */
    struct queue *found_last;
    bool out_of_memory;
};

/* Load every queue. HF_E_MEMORY_LOW, or the store's status, or HF_E_CORRUPT. */
int queue_table_load(struct queue_table *t, struct store *s);
void queue_table_done(struct queue_table *t);

struct queue *queue_find(const struct queue_table *t, struct slice name);
/* `kind` is one flag of QUEUE_HOLDING. queue_find never finds these. */
struct queue *queue_find_holding(const struct queue_table *t, struct slice topic,
                                 uint32_t kind);
struct queue *queue_find_number(const struct queue_table *t, uint32_t number);

/* The lookups above find frozen queues too, for their names, settings and counters. Code that goes
 * on to the messages of a queue that frozen_check has not seen uses these, which hide them. */
struct queue *queue_reach(const struct queue_table *t, struct slice name);
struct queue *queue_reach_number(const struct queue_table *t, uint32_t number);

/* For prefetch.h, on a table that has queues. The first returns the hash for the second. */
uint32_t queue_prefetch_bucket(const struct queue_table *t, struct slice name);
void queue_prefetch(const struct queue_table *t, uint32_t hash);

/* Make a queue, in memory and in the store. NULL: out of memory. */
struct queue *queue_add(struct queue_table *t, struct store *s, uint32_t number,
                        struct slice name, const struct queue_config *config,
                        uint64_t salt);
struct queue *queue_add_holding(struct queue_table *t, struct store *s, uint32_t number,
                                struct slice topic, uint32_t kind,
                                const struct queue_config *config, uint64_t salt);
/* Change the attributes. */
void queue_configure(struct queue_table *t, struct store *s, struct queue *q,
                     const struct queue_config *config);
/* A queue whose dead letters go to this name; NULL: there is none. */
struct queue *queue_find_source(const struct queue_table *t, struct slice name);
/* Free the name: the queue goes on without one until it is swept. */
void queue_unname(struct queue_table *t, struct store *s, struct queue *q);
/* Forget the queue. Frees q. */
void queue_remove(struct queue_table *t, struct store *s, struct queue *q);

void queue_changed(struct queue_table *t,
                   struct queue *q); /* the hot record is to be written */
/* Its charge may have changed. queue_changed implies this. */
void queue_charge_changed(struct queue_table *t, struct queue *q);
void queue_touch(struct queue_table *t,
                 struct queue *q); /* the leader should look at it */
void queue_touch_number(struct queue_table *t, uint32_t number);
/* Lower the bound of a lane; touches when it fell. */
void queue_expect(struct queue_table *t, struct queue *q, enum lane lane,
                  int64_t due_ms);

/* Names in order: the first name greater than `after` (absent: the first of all).
 * False at the end. */
bool queue_next_name(struct store *s, struct slice after,
                     uint8_t name[LIMIT_QUEUE_NAME], uint32_t *len, uint32_t *number);

/* How many hot records are to be written, at most. */
static inline size_t queue_table_dirty(const struct queue_table *t)
{
    return t->dirty.count + t->flushing.count;
}

/* Write up to `count` changed hot records. Calls go through the queues in the order of their
 * numbers, so that neighbours share a page. */
void queue_table_flush_some(struct queue_table *t, struct store *s, size_t count);
/* Write every changed hot record. */
void queue_table_flush(struct queue_table *t, struct store *s);

#endif
