/* model.h: what the state machine should do, written down a second time in the
 * plainest way: arrays in memory, linear searches, no indexes, no log, no disk. It
 * shares no code with raftlog, and asks the machine only about choices that the contract
 * leaves open (model_history.h, model_bundle.h).
 *
 * Each call takes a request that was applied and the reply it got, does the same to
 * the model, and says whether the reply is what it should be. */
#ifndef HF_TESTS_MACHINE_MODEL_H
#define HF_TESTS_MACHINE_MODEL_H

#include "proto/arena.h"
#include "proto/limits.h"
#include "proto/op.h"
#include "tests/machine/model_reach.h"

#define MODEL_QUEUES    12 /* names q0, q1, ... */
#define MODEL_FIRST_READER 7 /* From here on, queues can be consumer groups: model_name_readers. */
#define MODEL_READERS   3
#define MODEL_KEPT      LIMIT_FIRE /* messages of one history */
#define MODEL_GAPS 64 /* With more, the machine would join some. */
#define MODEL_EXCUSES   64
#define MODEL_ACTOR     "tester" /* The rig gives every command this name. */
#define MODEL_SESSIONS  3
#define MODEL_RESULTS   64
#define MODEL_ATTEMPTS  64
#define MODEL_DEDUP_IDS 6 /* "d0" and so on */
#define MODEL_ONCE      512
#define MODEL_CONSUMERS 3
#define MODEL_LENT      4096
#define MODEL_TOPICS    3 /* t0, t1, ... */
#define MODEL_TAGS      5 /* [0]: none */
#define MODEL_FILTERS   11
#define MODEL_USERS     3 /* u0, u1, ... */
#define MODEL_TOKENS    3 /* of each: n0, n1, ... */
#define MODEL_HASHES    6
#define MODEL_SCOPES    5
#define MODEL_KEYS      6 /* k0, k1, ... */
#define MODEL_FEATURES  11 /* model_frozen.h */
#define MODEL_GROUPS    7 /* [0]: none */
#define MODEL_TENANT    5 /* This and the later groups are those of tenants. */

struct model_config {
    int64_t lease, delay, max_delay, overflow, max_message_bytes, max_messages,
        max_bytes, retention, max_failures, by_deliveries, max_lease_total,
        max_inflight, strict, priority, retry, retry_initial, retry_multiplier,
        retry_max, retry_jitter, dedup_window, dedup_scope, dedup_mode, max_push_back,
        retain_acked, retain_acked_bytes, on_expire, per_group, fair, on_group_dead,
        aging, wait, single, on_full, unused_after, unused_with_messages, temporary,
        lease_backoff, rate, rate_period, rate_burst, group_rate, acked_expendable,
        keep_finished, max_crashes, unordered;
    char dead_letter[16]; /* a name, zero-filled */
    int64_t retry_steps;  /* which of model_steps */
};

#define MODEL_STEPS 4
#define MODEL_POLICIES 3u
#define MODEL_OLD_MARK 2u /* of a QUEUE_DELETE: the queue was used since */

/* Lists of waits: as the wire has them, and what they come to. */
struct model_steps {
    const char *text;
    int count;
    int64_t ms[4];
};

extern const struct model_steps model_steps[MODEL_STEPS]; /* [0]: none */

/* What a message may say of its retries itself; -1: as the queue says. */
#define MODEL_RETRIES 6

struct model_retry {
    int64_t policy, initial, multiplier, max, jitter;
    int steps; /* in model_steps */
};

extern const struct model_retry model_retries[MODEL_RETRIES]; /* [0]: nothing */
void model_retry_pack(int i, struct op_buffer *out);

extern const char *const model_scopes[MODEL_SCOPES]; /* in order */

struct model_user {
    bool exists, disabled;
    uint32_t connections_max;
    int64_t created_ms;
    uint32_t iterations; /* of its password; 0: it has none */
    struct model_token {
        bool exists;
        int hash;
        int parent; /* its place among the user's tokens; -1: none */
        int64_t created_ms, expires_ms;
    } tokens[MODEL_TOKENS];
    int64_t sign_in_expires_ms; /* of its one sign-in; 0: it has none */
    uint32_t rights[MODEL_SCOPES];
};

extern const char *const model_groups[MODEL_GROUPS]; /* in the order of their names */

extern const char *const model_tags[MODEL_TAGS];
extern const char *const model_topic_names[MODEL_TOPICS];

/* In the words of the wire, and which of model_tags pass, one bit each. */
struct model_filter {
    const char *text;
    uint32_t tags;
    bool refused;
};

extern const struct model_filter model_filters[MODEL_FILTERS]; /* [0]: all pass */

/* The copies of a subscription with these labels have a notice. */
#define MODEL_NOTICE_LABELS "\x81\xaamns.format\xa4JSON"
/* These changes of its labels make a queue a beanstalkd tube, and an ordinary queue again. */
#define MODEL_TUBE_LABELS    "\x81\xb3holdfast.created_by\xa9" "beanstalk"
#define MODEL_NO_TUBE_LABELS "\x81\xb3holdfast.created_by\xc0"

#define MODEL_WHERES       9
#define MODEL_WHERES_VALID 7
extern const char *const model_wheres[MODEL_WHERES]; /* [0]: none */

enum model_last_attempt { ATTEMPT_UNRECORDED, ATTEMPT_FAILED, ATTEMPT_NOT_FAILED };

struct model_message {
    uint64_t id;
    const struct op_send_entry *sent; /* in the model's arena */
    uint64_t publish_id;              /* 0 = it is no copy */
    struct slice notice;
    bool was_held;   /* by a consumer, in any queue */
    bool is_changed; /* since compare_changed has read it */
    uint32_t misses; /* requests that have aimed at it since its last change */
    int64_t sent_ms;
    int64_t first_due_ms;
    int queue;
    int group; /* in model_groups */
    int own_group; /* as it was sent */
    int named_tenant; /* the group of the tenant that its attributes name, or 0 */
    bool has_tenant;  /* it is in that group while it is READY */
    uint32_t partition;
    enum message_state state;
    int64_t due_ms; /* deadline or due time */
    int64_t first_deadline_ms;
    int64_t position_ms, first_received_ms, since_ms, expires_ms;
    uint32_t priority, deliveries, failures, epoch, version;
    uint32_t keys; /* one bit each: k0, k1, ... */
    bool retry;         /* it was scheduled at the end of a delivery */
    bool is_old_retry;  /* it was last scheduled below level 11 */
    bool lapsed, repeated;
    bool is_set_aside;
    bool ttl_has_ended; /* through a gap; it counts only while it has an expiry */
    enum model_last_attempt last_attempt;
    int64_t failed_ms; /* its last failure from level 11 on; see model_failed_ms */
    int64_t first_position_ms; /* 0 = no retry has changed its position */
    int expiries;       /* of its leases in a row, from level 5 on */
    bool listed;        /* it became scheduled at level 5 or later */
    bool excused;       /* the next one counts no failure */
    bool alone;         /* its worker has begun to run it alone, from level 10 on */
    uint32_t crashes;   /* in a row */
    bool independent;   /* its last receive was */
    bool ended;         /* its last receipt has given it back, and acks no more */
    bool moved;         /* to a dead-letter queue, or by a redrive */
    uint64_t arrival;   /* drawn from the ids when it moved; 0 = it did not */
    bool stranded;      /* parked because its dead-letter queue was missing */
    int64_t redriven_ms;
    /* Its moves to dead-letter queues, the last one first. */
    struct model_letter {
        uint32_t queue; /* number of the queue that gave it up; 0 = no such move */
        uint32_t deliveries, failures;
        int64_t at_ms;
        int64_t failed_ms; /* 0 = unknown */
        bool used_up; /* it had reached max_failures */
        char error[40]; /* by which it is selected */
        uint32_t crashes;
        const char *queue_name, *reason;
        char last_error[40];
        int64_t first_received_ms;
        bool was_held;
    } letters[LIMIT_DEAD_LETTERS];
    int tag;            /* in model_tags */
    int retry_policy;   /* in model_retries */
    uint32_t body_bytes, bytes;
    char dedup_id[8]; /* empty = it has none */
    char error[40];
    uint64_t bundle; /* the number of the bundle that it is a part of; 0 = none */
    uint32_t cancelled_in; /* the number of the queue that has its late cancel; 0 = none */
    bool is_dead_letter;
    uint32_t progress_epoch, progress_len; /* of the last progress that it reported */
    struct slice checkpoint; /* It is a constant of model_job.c, or absent. */
};

struct model_gone {
    uint64_t id;
    enum gone_reason reason;
    uint32_t epoch; /* of an ack; the number of the queue it was dead-lettered to */
    int64_t at_ms;
    uint32_t level;
};

#define MODEL_JOBS 64

/* A message that has left a queue: model_job.h. */
struct model_job {
    uint64_t id; /* 0 = unused */
    uint32_t queue; /* number */
    enum gone_reason reason;
    enum { MODEL_JOB_NOT_KEPT, MODEL_JOB_KEPT, MODEL_JOB_FORGOTTEN, MODEL_JOB_UNCERTAIN } memory;
    int64_t ended_ms;
    uint32_t deliveries, failures, keys;
    int64_t result_len; /* -1 = it has none */
    uint8_t result_fill;
    enum ack_meaning means;
    uint32_t level;
};

#define MODEL_BUNDLES 64
#define MODEL_BUNDLE_IDS 128

struct model_bundle {
    uint64_t number; /* 0 = unused */
    uint32_t queue;  /* number */
    enum bundle_state state;
    const struct op_send_entry *final_job; /* NULL = it has none */
    bool waits_for_dead, is_cancelling, requires_success, remembers_parts;
    bool may_wait; /* Its queue has been frozen since the last FIRE. */
    int64_t deadline_ms; /* without the gaps */
    int64_t ended_ms;
    uint64_t total, succeeded, removed, final_id;
    uint64_t unswept; /* At most this many of `removed` are not swept yet. */
    uint64_t duplicates;
    uint32_t id_count;
    struct model_part_id {
        uint64_t hash; /* of its queue, scope and dedup id */
        uint64_t message;
    } ids[MODEL_BUNDLE_IDS];
};

/* A place in the line of a queue. */
struct model_spot {
    uint32_t priority;
    int64_t at;
    uint64_t id;
};

struct model_push {
    uint64_t version; /* 0 = the queue has no target */
    int url;
    bool breaker, stopped;
    uint32_t holds, gone;
    int64_t until_ms;
    uint64_t window, settled;
    struct model_spot probe;
    uint32_t probe_epoch; /* 0 = no probe waits for its result */
    uint32_t probes;
    int64_t review_ms;
};

enum backfill_state {
    BACKFILL_OUTSIDE, /* It has no place in a history. */
    BACKFILL_SUBSCRIBED,
    BACKFILL_DETACHED, /* It gets new messages only from the history. */
    BACKFILL_LEAVING   /* It was unsubscribed, and still gets what was routed until then. */
};

/* A consumer group's place in its topic's history: model_history.h. */
struct model_backfill {
    enum backfill_state state;
    bool has_gap, may_rest, was_reset, is_replaying;
    bool is_rough;       /* Its counts of this gap are estimates. */
    bool may_lack_claim; /* It has had `on_full=delete_oldest`, or was absent too long. */
    int64_t until_ms;    /* The end of the gap, unless it is detached. */
    int64_t seen_ms;
    int64_t roomy_since_ms; /* Since then, nothing has kept it from copying. */
    uint64_t left_at_id;
    uint64_t copied; /* since the last response to a reset */
    uint64_t missed; /* and not yet counted as expired */
    /* These are as the machine says. */
    uint64_t lag, ready, cursor_id;
    int64_t cursor_ms, barrier_ms;
    bool is_filling;
};

struct model_queue {
    struct model_backfill backfill;
    struct model_push push;
    bool frozen;
    bool has_late_cancels; /* as the machine says, because purged parts can have them too */
    bool of_policy;
    bool unparking; /* the next FIRE moves its stranded dead letters on */
    bool exists;
    char name[16];
    uint32_t number;
    struct model_config config;
    uint64_t floor_id;
    uint64_t sent, received, acked_total, failed, dead_lettered, expired, purged, displaced;
    int active; /* with config.single: the consumer that was let in last; 0 = it cannot
                   come again */
    int64_t active_since_ms;
    enum pause_mode paused;
    int64_t paused_until_ms;
    char pause_reason[16];
    bool had_tenants;
    bool has_tube_label;
    struct {
        bool open;
        uint64_t turn; /* where it stands among those that are open, with fair */
        bool independent;
        bool has_run; /* Its leases were handed out as a run. */
        int64_t at_ms; /* the same without fair; 0 with it */
    } groups[MODEL_GROUPS];
    struct model_rate {
        int64_t last_ms; /* of a delivery; 0 = the bucket is full */
        int64_t next_ns;
        bool waits; /* this and the rest: of a group only */
        int64_t due_ms;
        int64_t paused_until_ms;
        int changes;       /* of the limit, since due_ms was computed */
    } rates[MODEL_GROUPS]; /* [0]: of the queue */
    uint64_t turn; /* the last one */
    int64_t old_delay_until_ms;
};

/* Kept after its ack. */
struct model_acked {
    struct model_message message;
    int64_t acked_ms;
    bool skipped; /* by the replay that is being modelled */
};

struct model_result {
    uint64_t sequence;
    uint32_t count;
    int kind;                     /* MODEL_SEND, ... */
    struct op_tx_result items[8]; /* of a transaction */
    struct {
        int status;
        uint64_t id;
        enum message_state state;
        int64_t due_ms;
        int64_t sent_ms;
        bool replaced;
    } entries[8];
};

enum { MODEL_SEND = 0, MODEL_TX = 1, MODEL_PUBLISH = 2, MODEL_PREPARE = 3 };

struct model_session {
    bool exists;
    uint32_t epoch;
    int64_t used_ms;
    uint64_t highest;
    struct model_result results[MODEL_RESULTS];
    uint32_t result_count;
};

struct model_consumer {
    bool exists;
    uint8_t attempt; /* first byte of that of the last heartbeat */
    int64_t used_ms, look_ms;
};

/* A lease of a consumer session. */
struct model_lent {
    int session;
    uint64_t id;
    uint32_t epoch;
    uint32_t queue; /* number */
    bool told;      /* that it is lost */
};

/* What was sent under a dedup id. */
struct model_once {
    uint32_t queue; /* number */
    char scope[8], id[8];
    uint64_t message;
    int64_t sent_ms, due_ms, look_ms;
    enum message_state state;
};

struct model_recur {
    int queue;
    uint8_t key;
    int64_t every_ms;
    int second_step, minute_step; /* a calendar: every so many */
    int64_t zone_ms;              /* ahead of UTC */
    bool zoned;                   /* it names a zone */
    struct slice zone, zone_data; /* These are constants of draw_task.c. */
    struct optional_ms first;
    enum recur_catch_up catch_up;
    enum recur_overlap overlap;
    int64_t until_ms;
    uint64_t count, number, fired, skipped, last_id;
    uint32_t made_up;
    const struct op_send_entry *template; /* with the rule's key among its keys */
    uint8_t request[512]; /* that set it: the same again changes nothing */
    size_t request_len;
    int64_t due_ms, last_ms;
    int64_t postponed_ms; /* until when it waits for its queue; 0 = it does not */
};

enum debt {
    DEBT_NONE,
    DEBT_OWED,
    DEBT_UNDECIDED, /* The contract lets the machine choose. */
    DEBT_EXTRA      /* It has chosen to copy the message. */
};

/* A message of a history. */
struct model_kept {
    uint64_t id;
    struct message_id publish;
    const struct op_send_entry *sent;
    int64_t routed_ms, due_ms;
    bool has_rank; /* The sender gave a rank or a priority. */
    uint32_t rank;
    bool is_recalled;
    uint8_t debts[MODEL_QUEUES];   /* enum debt */
    bool is_claimed[MODEL_QUEUES]; /* It was routed while that group was detached. */
};

struct model_topic {
    bool exists;
    int64_t created_ms;
    bool has_notice[MODEL_QUEUES];
    bool frozen;
    int filter[MODEL_QUEUES]; /* 0 = it does not subscribe; else 1 + model_filters */
    bool fallback[MODEL_QUEUES];
    bool skippable[MODEL_QUEUES];
    uint64_t skipped[MODEL_QUEUES];
    int where[MODEL_QUEUES]; /* in model_wheres */
    uint8_t name[MODEL_QUEUES]; /* its unique label, which is one letter; 0 = none */
    uint64_t published, unrouted;
    uint32_t holder[2]; /* queue numbers: of its timers, of its prepared messages; 0 = none yet */
    uint32_t history; /* its queue number; 0 = none */
    bool is_protected, had_groups;
    int64_t keep_ms; /* 0 = never set */
    int64_t absent_after_ms;
    struct model_kept *kept; /* the oldest first */
    uint32_t kept_count;
    struct optional_ms check_after;
    int64_t check_interval_ms; /* 0 = never set */
    uint32_t check_max;        /* the same */
    uint64_t max_held;
    int64_t dedup_window_ms; /* 0 = never set. It is never lengthened once there are ids. */
    struct op_publish_result first[MODEL_DEDUP_IDS]; /* the publish that has each dedup id */
    bool restricted; /* access = publisher */
};

/* A message that a topic holds, or held. */
struct model_held {
    uint64_t id;
    uint32_t queue;           /* one of the topic's `holder` */
    enum message_state state; /* DELETED: it has left */
    int64_t sent_ms, first_due_ms, position_ms, due_ms;
    int64_t first_checked_ms, checked_ms;
    uint32_t checks, failures, version;
    bool has_lapsed;
    struct op_send_entry entry; /* its slices are in the model's arena */
};

enum model_stage { MODEL_RULES, MODEL_SCHEDULED, MODEL_READY };

struct model_redrive {
    bool whole;
    bool waits, is_short; /* for the lag of a consumer group; it has not got all of it */
    enum model_stage stage;
    int key; /* of the rule that is next */
    uint64_t number;
    enum redrive_state state;
    uint32_t source, target; /* numbers of queues; target 0 = where each came from */
    uint32_t tags;           /* only what has one of these */
    bool dry_run;
    uint32_t rate;
    uint64_t limit, before, matched, moved, failed;
    int64_t ended_ms, due_ms, paced_ms, credit;
    struct model_message at; /* where it goes on */
};

#define MODEL_CANCELS 256

/* A cancel with an attempt that has succeeded. */
struct model_cancel {
    char request[160];
    int64_t forgotten_ms;
    struct op_modify_reply reply;
};

struct model_attempt {
    uint8_t id;
    uint32_t queue; /* number */
    int64_t at_ms;
    uint32_t count;
    struct {
        uint64_t id;
        uint32_t epoch;
        uint32_t queue; /* number */
    } entries[LIMIT_BATCH];
};

struct model {
    uint32_t level;
    struct arena arena; /* for what messages were sent with */
    /* Only model_follow.c reads it, for what the contract leaves to the machine. */
    struct machine *const *machine;
    unsigned command; /* the running one */
    bool may_change_messages, has_met_impossible;
    bool has_met_new; /* a combination, since the state was last verified */
    struct reach_counts reach;
    uint64_t met_fields[REACH_ROWS][REACH_STATES]; /* the same, one bit for each field */
    bool saves_space; /* The running FIRE has FIRE_SAVES_SPACE. */
    int64_t date_offset_ms;
    int64_t excuses_ms[MODEL_EXCUSES];
    uint32_t excuse_count;
    /* The running request has `overfill`. Its bound is never reached: test_budget has that. */
    bool overfills;
    struct model_recovery {
        char name[LIMIT_QUEUE_NAME + 1]; /* "" = unused */
        struct op_recover_reply progress;
    } recoveries[32];
    struct model_queue queues[MODEL_QUEUES];
    /* For all queues, for q..., for q1...: the index is the length of the prefix. Then the
     * same again for those that override. */
    struct model_policy {
        int64_t lease; /* 0 = it says none */
        uint32_t queues_max, priority;
        bool has_budget; /* It is never reached: test_budget has the rejections. */
    } policies[2 * MODEL_POLICIES];
    struct model_message *messages;
    uint32_t count, capacity;
    struct model_acked *acked;
    uint32_t acked_count, acked_capacity;
    struct model_gone *gone;
    uint32_t gone_count, gone_capacity;
    struct model_job jobs[MODEL_JOBS];
    uint64_t job_count;
    struct model_bundle bundles[MODEL_BUNDLES];
    struct model_session sessions[MODEL_SESSIONS];
    uint32_t highest_epoch; /* of all producer sessions, also of those that are gone */
    struct model_attempt attempts[MODEL_ATTEMPTS];
    uint32_t attempt_count;
    struct model_cancel cancels[MODEL_CANCELS];
    uint32_t cancel_count;
    struct model_once once[MODEL_ONCE];
    uint32_t once_count;
    struct model_consumer consumers[MODEL_CONSUMERS];
    struct model_lent lent[MODEL_LENT];
    uint32_t lent_count;
    struct {
        int status;
        enum message_state state;
        int64_t visible_ms;
    } settled; /* what the last settling came to */
    struct model_recur *recurs;
    uint32_t recur_count;
    uint64_t next_recur;
    struct model_topic topics[MODEL_TOPICS];
    struct model_held *held;
    uint32_t held_count;
    struct model_redrive *redrives;
    uint32_t redrive_count;
    struct model_user users[MODEL_USERS];
    bool frozen_features[MODEL_FEATURES];
    uint64_t push_version; /* of the set of all targets */
    uint64_t next_id;
    uint32_t next_queue;
    int64_t now_ms;
    int64_t grace_ms;
    struct {
        int64_t from_ms, to_ms;
    } gaps[MODEL_GAPS];
    uint32_t gap_count;
    char why[400];
};

void model_init(struct model *m);
/* Name some queues as consumer groups of the topics. Call this before the first command. */
void model_name_readers(struct model *m);
/* Whether the log can hold a command of this type. */
bool model_is_command(unsigned type);
/* Whether a message of the request has a field that this operation does not allow. */
bool model_is_malformed(const struct op_request *request);
void model_done(struct model *m);
/* Of a queue that is made at this level of the cluster. */
void model_config_defaults(struct model_config *c, uint32_t level);

/* The stamp of the next command. */
void model_time(struct model *m, int64_t now_ms);

/* `config` is what a create or set asked for, in the model's words. False, and `why`,
 * when the reply is not what it should be. */
bool model_apply(struct model *m, const struct op_request *request,
                 const struct model_config *config, const struct op_reply *reply);

/* HF_OK, or why a transaction is refused for what stands in it, and for which item. */
int model_tx_content(const struct model *m, const struct op_tx *op, uint32_t *item);

void model_fire(struct model *m, uint32_t queue_number); /* 0: chores */
void model_grace(struct model *m, int64_t until_ms);
/* The time that has just passed was a gap. */
void model_gap(struct model *m, int64_t length_ms);

bool model_check_stats(struct model *m, int queue, const struct op_queue_info *info);
bool model_check_acked(struct model *m, int queue, const struct op_receive_reply *page);
/* A peek of everything in one state. */
bool model_check_peek(struct model *m, int queue, enum message_state state,
                      const struct op_receive_reply *page);

bool model_check_schedule(struct model *m, int queue,
                          const struct op_schedule_count *op,
                          const struct op_schedule_count_reply *got);

/* Recurring messages that are due: FIRE of queue 0 does this first. */
void model_recur_fire(struct model *m);
/* Forget consumer sessions that are idle and have no lease. */
void model_consumer_fire(struct model *m);
/* All rules of a queue, in one page. */
bool model_check_recurs(struct model *m, int queue,
                        const struct op_recur_list_reply *page);

/* Redrives that are due: FIRE of queue 0 does this after the recurring messages. */
void model_redrive_fire(struct model *m);
bool model_check_redrives(struct model *m, const struct op_redrive_list_reply *page);
bool model_check_push(struct model *m, const struct op_push_list_reply *page);
/* The list must be that of all policies. */
bool model_check_budgets(struct model *m, const struct op_policy_list_reply *list);
bool model_check_topics(struct model *m, const struct op_topic_list_reply *page);
bool model_check_topic(struct model *m, int topic, const struct op_reply *reply);
/* FIRE of both holding queues of a topic. */
void model_held_fire(struct model *m, int topic);
/* Whether the topic keeps the timers that are due. */
bool model_timers_wait(const struct model *m, const struct model_topic *t);
/* All that a TOPIC_PEEK lists. */
/* Whether a dedup id was stored under a longer window than its queue has now. */
bool model_once_any_outdated(const struct model *m);
bool model_check_held(struct model *m, int topic, bool prepared,
                      const struct op_receive_reply *all);
bool model_check_names(struct model *m, const struct op_queue_list *op,
                       const struct op_queue_list_reply *page);
uint64_t model_count_key(const struct model *m, int queue, int key);

bool model_check_users(struct model *m, const struct op_user_list_reply *got);
bool model_check_tokens(struct model *m, int user, const struct op_reply *reply);
bool model_check_grants(struct model *m, int user, const struct op_reply *reply);
/* What a user may do with a name, or with all that begin so. */
uint32_t model_rights(const struct model *m, int user, const char *name,
                      bool beginning);
/* The user whose token has this hash; -1: none. */
int model_token_owner(const struct model *m, int hash);
void model_hash(int i, uint8_t hash[32]);

/* What a GET by key k<n> shows, all of it in one page. */
bool model_check_get(struct model *m, int queue, int key, const struct op_reply *reply);

uint64_t model_receipt_id(const uint8_t *receipt);
/* The message that a receipt is of; NULL: it is gone. */
struct model_message *model_find_receipt(struct model *m, const uint8_t *receipt);

/* Session i has this id. */
void model_session_id(int i, uint8_t id[16]);
/* Consumer session i. */
void model_consumer_id(int i, uint8_t id[16]);
void model_attempt_id(uint8_t n, uint8_t id[16]);

/* What a QUEUE_CREATE of this name asks for when it names no attribute. */
void model_policy_start(const struct model *m, struct slice name, struct model_config *config);

#endif
