/* machine.h: the state machine: apply(entry, store) -> outcomes; and the reads of the
 * leader.
 *
 * One machine is one state directory with one LMDB environment. Everything under
 * machine_apply sees only the entry and the store: no clock, no random number, no
 * address, no setting that may differ between nodes. Every node that has applied the
 * same entries holds the same records, byte for byte.
 *
 * apply never fails: an outcome is data. When the store fails (map full, I/O, damage),
 * or a command is of a version this program does not know, machine_apply returns
 * HF_E_IO, HF_E_NO_SPACE, HF_E_CORRUPT, HF_E_MEMORY_LOW or HF_E_VERSION_UNSUPPORTED
 * and the caller must end the process: skipping an entry would fork the replicas.
 * Nothing of that entry is committed.
 *
 * Any function that looks at the state may meet such a failure, also one that only
 * reads. What it returns then is worth nothing, so it does not get that far: `failed`
 * of the configuration is called first.
 *
 * Entries at or below machine_applied are skipped. The store keeps changes in bounded
 * memory; machine_commit makes the state in LMDB whole, for a view or a checkpoint. The
 * raft log is the write-ahead log, so answers leave after apply, not after commit.
 *
 * Not thread-safe, except where a function says "any thread". */
#ifndef HF_RAFTLOG_MACHINE_H
#define HF_RAFTLOG_MACHINE_H

#include "proto/op.h"
#include "raftlog/command.h"
#include "raftlog/machine/date_offset.h"
#include "raftlog/machine/seen_time.h"
#include "raftlog/failure.h"
#include "raftlog/rules/bucket.h"
#include "raftlog/rules/zone.h" /* a RECUR_SET is proposed with its zone compiled */

#include <stdatomic.h>

struct machine;
struct quarantine;

/* Why the response to a receive has left out a message that it leased (damage.h). */
enum withheld_reason {
    WITHHELD_DAMAGED,  /* Another node may have a sound copy. */
    WITHHELD_LOST,     /* None has. */
    WITHHELD_FOLLOWER /* It is sound, but might overtake such a message of its group. */
};

/* The slices are borrowed. */
struct withheld_lease {
    struct slice queue;
    struct slice receipt;
    uint64_t id;
    enum withheld_reason reason;
    bool is_repeated; /* An earlier response may have had this receipt. */
};

struct machine_config {
    const char *dir;      /* the state directory; created when missing */
    uint64_t map_bytes;   /* LMDB map; 0 = 1 TiB. Never resized */
    uint64_t quota_bytes; /* used pages above it: machine_store_full; 0 = no quota */
    uint32_t run_records; /* for store_set_runs; 0 = STORE_RUN_RECORDS */
    uint32_t step_size;   /* the cost_size at which a step ends; 0 = COST_STEP_SIZE */
    uint16_t shard;       /* goes into message ids; 0 today */
    const struct quarantine *quarantine; /* Borrowed until machine_close. May be NULL. */
    /* The store has failed: called once, from within the function that met it, between
     * machine_open and machine_close. The owner ends the process; if it returns, no
     * answer of this machine may be used any more. May be NULL. */
    void (*failed)(void *ctx, int status);
    /* Called before `failed`, and from a signal handler after a crash (machine_crashed). It may be
     * called several times for one failure, and may be NULL. */
    void (*record_failure)(void *ctx, const struct failure *failure);
    /* A command has cost more than its worst case (cost.h), which is a bug. Its result is right,
     * and the machine goes on. `text` is borrowed. May be NULL. */
    void (*cost_exceeded)(void *ctx, const char *text);
    /* This record has failed its checksum. Returns whether no node has a sound copy. If it is NULL,
     * such damage fails the store. */
    bool (*message_damaged)(void *ctx, uint64_t id);
    /* No consumer gets this receipt, so the owner must end the lease. It is needed if
     * `message_damaged` is given. */
    void (*lease_withheld)(void *ctx, const struct withheld_lease *lease);
    void *ctx;
};

/* Open or create. Writes the saved meta pages of the last checkpoint back first (see
 * store.h). HF_E_CORRUPT, HF_E_IO, HF_E_NO_SPACE, HF_E_MEMORY_LOW; `why` (size bytes)
 * then says what and what to do. */
int machine_open(const struct machine_config *config, struct machine **out, char *why,
                 size_t size);
/* Commits what is applied and closes. Accepts NULL. */
void machine_close(struct machine *m);

/* Where the store has failed. Its kind is FAILURE_NONE until then. */
const struct failure *machine_failure(const struct machine *m);
/* For a signal handler, which has set the kind, the source and the cause. If a machine was running on
 * this thread, add what it was doing, let its owner record the failure, and return true. */
bool machine_crashed(struct failure *f);

/* The index and term of the last entry that is applied whole. */
uint64_t machine_applied(const struct machine *m);
uint64_t machine_applied_term(const struct machine *m);
/* The latest entry whose effects a read can see. The cluster time is left 0. */
struct op_stamp machine_stamp(const struct machine *m);
int64_t machine_cluster_ms(const struct machine *m); /* the largest stamp applied */
uint32_t machine_level(const struct machine *m);     /* of the cluster: level.h */
/* The hash over the outcomes of all commands so far. */
uint64_t machine_chain(const struct machine *m);
/* No queue was ever made. */
bool machine_is_new(const struct machine *m);

/* ---- apply ---- */

/* Called for each command of an entry, in order, with its outcome. The reply's slices
 * (bodies in the store included) are valid during the call only. reply->op is the op;
 * for FIRE, GRACE and LEVEL reply->op is 0. A merged command has one outcome for each of its
 * requests, and all but the last have `has_next` (merged.h). */
typedef void (*machine_outcome_fn)(void *ctx, uint32_t command,
                                   const struct op_reply *reply);

/* Apply the entry at `index` (must be machine_applied + 1; a lower one is skipped,
 * also its outcomes). `entry` empty = a barrier or configuration entry: only the index
 * moves. An entry whose checksum does not hold fails the store with HF_E_CORRUPT; a
 * command that cannot be decoded is of a later version, since the leader had checked it:
 * HF_E_VERSION_UNSUPPORTED. outcome may be NULL (followers). */
int machine_apply(struct machine *m, uint64_t index, uint64_t term, struct slice entry,
                  machine_outcome_fn outcome, void *ctx);
/* The same, but a costly entry stops between two of its commands (cost.h). Then
 * machine_is_in_entry is true, and the next call must pass the same entry again. */
int machine_apply_step(struct machine *m, uint64_t index, uint64_t term,
                       struct slice entry, machine_outcome_fn outcome, void *ctx);
/* Only a part of the entry after machine_applied is applied. Reads and checkpoints work as usual.
 * An export or a digest returns HF_E_CONFLICT, because no other node need ever have this state. */
bool machine_is_in_entry(const struct machine *m);
/* For a rescue whose log lacks that entry: keep what was applied of it, and give up the rest. */
void machine_abandon_entry(struct machine *m);

bool machine_dirty(
    const struct machine *m); /* something applied since the last commit */
int machine_commit(struct machine *m);
/* Do a short step of the next commit's work. False: little is left. */
bool machine_prepare_commit(struct machine *m);

/* ---- what changed, for the leader's duties ---- */

struct machine_queue {
    uint32_t number;
    int64_t wait_ms; /* of a receive that does not say */
    uint64_t ready; /* messages a receive could get now, if the rate allows */
    /* The rate limit. Its room grows with time, without the queue being touched. */
    struct bucket_rule rate;
    struct bucket bucket;
    bool has_rate; /* `rate` or `group_rate` is set */
    uint64_t leased;
    uint64_t received, acked; /* since the queue was created */
    /* A lower bound of the earliest deadline of any kind; INT64_MAX = none. */
    int64_t next_due_ms;
    int64_t next_ttl_ms; /* The same for the end of a ttl. */
    /* The work that commands have left for its later FIREs since the state was loaded, in the unit
     * of a FIRE's limit. Leases do not count, because nearly all of them end by an ack. */
    uint64_t deadlines;
    bool deleted; /* nothing to wait for; fire it while it has a deadline, then it is gone */
    bool frozen; /* nothing to wait for until it is thawed: see frozen.h */
    bool purged; /* it is empty, and the records of purged messages are still being removed */
    bool prompt; /* a plain message that is sent now can be received at once */
    /* Ready messages wait for the end of a lease, because of their group or `max_inflight`. */
    bool awaits_acks;
    bool routes; /* it holds a topic's timers, so firing it takes space */
    bool backfills; /* it is copying from a topic's history, which takes space too */
    bool ends_unused; /* it may be deleted when unused: see machine_queue_use */
    /* With single_active_consumer: who may receive while messages are leased (`held`), and
     * did so last. */
    bool single;
    bool held;
    /* A lease of the active consumer has expired or was reclaimed, and it has settled or
     * extended none since. A restart forgets this. */
    bool stalled;
    uint64_t active; /* machine_receiver; 0 = nobody who could come again */
};

/* Queues whose readiness or next deadline may have changed since they were last taken;
 * each once. Returns how many were written (at most `capacity`); call again while it
 * returns `capacity`. */
size_t machine_take_touched(struct machine *m, struct machine_queue *out,
                            size_t capacity);

/* Every queue with its next deadline: what a new leader arms its wheel from. Reads
 * memory only. */
void machine_each_queue(struct machine *m,
                        void (*each)(void *ctx, const struct machine_queue *q),
                        void *ctx);

/* The lease of this message, or with message 0 every lease of the queue, ends or is extended.
 * Called in the middle of a command: it must not call the machine. */
typedef void (*machine_lease_fn)(void *ctx, uint32_t queue, uint64_t message);
/* Replaces the previous observer. */
void machine_observe_leases(struct machine *m, machine_lease_fn on_lease, void *ctx);

/* This message leaves its queue or is parked, or with the id 0 the whole queue is purged. If it was
 * cancelled during a lease, `interrupted` is the name of its consumer. Otherwise that is absent, and
 * the id lacks its high half. Called in the middle of a command, which may still be taken back: it
 * must not call the machine. */
typedef void (*machine_ending_fn)(void *ctx, uint32_t queue, struct message_id id,
                                  struct slice interrupted);
/* Replaces the previous observer. */
void machine_observe_endings(struct machine *m, machine_ending_fn on_ending, void *ctx);

/* ---- reads of the applied state (leader) ---- */

/* Whether this message was cancelled in the last minutes. */
bool machine_was_cancelled(struct machine *m, uint64_t id);

/* The message of this queue that is leased under `receipt`; 0: there is none. */
uint64_t machine_leased_message(struct machine *m, uint32_t queue, struct slice receipt);

/* HF_E_QUEUE_NOT_FOUND. */
int machine_find_queue(struct machine *m, struct slice name, struct machine_queue *out);
/* The queue that a TOPIC_CHECK waits on. False: the topic has none; a logged check creates it. */
bool machine_find_checks(struct machine *m, struct slice topic, struct machine_queue *out);
/* Whether the topic has `access = publisher`. In the next two, `user` is then the caller whose
 * messages count, or absent for all: see routing/publisher.h. */
bool machine_topic_is_restricted(struct machine *m, struct slice topic);
/* False if none of the due checks in this queue is for this request. */
bool machine_may_check(struct machine *m, uint32_t queue, const struct op_topic_check *check);
/* Does the topic hold a timer with this key? */
bool machine_holds_timer(struct machine *m, struct slice topic, struct slice key, struct slice user);
/* Timers and committed messages that matched no queue since the last call. */
uint64_t machine_take_unrouted(struct machine *m);
/* Copies that topics have skipped (routing/skipping.h) since the last call. */
uint64_t machine_take_skipped(struct machine *m);
/* Whether a consumer session with this id exists. */
bool machine_knows_consumer(struct machine *m, struct slice session);
/* Each topic that has ever held a message, with its name and what it holds. Reads memory only. */
void machine_each_holding(struct machine *m,
                          void (*each)(void *ctx, const struct op_topic_info *topic),
                          void *ctx);
/* Was a receive with this attempt id applied lately? Then a repeat has to go through
 * the log even when nothing is ready: it is given the same messages again. */
bool machine_knows_attempt(struct machine *m, const struct op_receive *op);
/* Which consumer this receive is of; 0: none but itself. */
uint64_t machine_receiver(const struct op_receive *op);
/* False: a receive with `partitioned` and `receipt` would get nothing. */
bool machine_may_continue(struct machine *m, const struct op_receive *op);
/* Does anything that is ready pass the filter (checked before)? `whole`: as in op_receive. */
bool machine_may_receive(struct machine *m, uint32_t queue, struct slice filter,
                         bool whole);

/* What the log knows of the use of a queue that may be deleted when unused. */
struct machine_use {
    struct slice name; /* borrowed until the next apply */
    int64_t after_ms;
    uint64_t mark; /* changes with each use; 0 while something keeps the queue */
    bool is_recorded;  /* Leaders log how long it has been unused. */
    int64_t unused_ms; /* What they have logged, unless it was used since. */
    /* From this time on, a use must be logged, or the queue rests (routing/backfill.h); 0 = never. */
    int64_t renew_from_ms;
};
/* False: the queue is gone, or neither rests nor is deleted when unused. */
bool machine_queue_use(struct machine *m, uint32_t queue, struct machine_use *out);
/* Count a receive that found nothing. Memory only: such receives are not logged. */
void machine_note_empty_receive(struct machine *m, uint32_t queue);
/* Bytes that the table of queues takes, without labels. */
uint64_t machine_queue_memory(const struct machine *m);

/* Queues that were ever made, and those of them that are deleted and swept. */
void machine_queue_churn(const struct machine *m, uint64_t *made, uint64_t *deleted);

/* A read that repeats a costly lookup takes a mark first. Once it has looked at MACHINE_READ_RECORDS
 * since then, it ends its page early or makes do with less exact figures. */
#define MACHINE_READ_RECORDS 200000u
uint64_t machine_read_mark(const struct machine *m);
bool machine_read_is_spent(const struct machine *m, uint64_t mark);
/* A page of queues also ends when its arena holds this much, so that it fits into a frame. */
#define MACHINE_PAGE_BYTES (4u << 20)

/* Answer a read: fill a reply (its arrays and copies live in `arena`). The status is
 * reply->error.status. */
void machine_read(struct machine *m, const struct op_request *request, int64_t now_ms,
                  struct arena *arena, struct op_reply *reply);

/* Answer a step of a selection or of a dry run without the log, if it would change nothing. False:
 * the request must be proposed. That includes one that its check rejects. The step sees the time
 * `now_ms`, as its command would. */
bool machine_answer_step(struct machine *m, const struct op_request *request, int64_t now_ms,
                         struct arena *arena, struct op_reply *reply);

/* The part of a step's cursor that tells when its selection began, and so is the same in all its
 * steps. It is absent unless `op` is a purge or can delete failed messages, and the cursor is long enough. */
struct slice machine_cursor_origin(enum op_code op, struct slice cursor);

/* One function for each of them. */
void machine_queue_show(struct machine *m, const struct op_queue_show *op,
                        int64_t now_ms, struct arena *arena, struct op_reply *reply);
void machine_queue_list(struct machine *m, const struct op_queue_list *op,
                        int64_t now_ms, struct arena *arena, struct op_reply *reply);
void machine_queue_contents(struct machine *m, const struct op_queue_contents *op,
                            struct arena *arena, struct op_reply *reply);
void machine_policy_list(struct machine *m, const struct op_policy_list *op,
                         struct arena *arena, struct op_reply *reply);
void machine_stats(struct machine *m, const struct op_stats *op, int64_t now_ms,
                   struct arena *arena, struct op_reply *reply);
/* The queues that get metrics, without attributes and labels. Names are borrowed. */
struct machine_monitored {
    struct op_queue_list_reply list;
    uint32_t omitted;
    uint32_t omitted_waiting; /* of these, the ones with ready messages or dead letters */
};
/* False: the arena is full. */
bool machine_monitored(struct machine *m, int64_t now_ms, struct arena *arena,
                       struct machine_monitored *out);
/* The age of a queue's oldest lease, among those that end first; 0 = none. */
int64_t machine_oldest_lease_ms(struct machine *m, struct slice queue, int64_t now_ms);
void machine_queue_groups(struct machine *m, const struct op_queue_groups *op, int64_t now_ms,
                          struct arena *arena, struct op_reply *reply);
void machine_queue_kinds(struct machine *m, const struct op_queue_kinds *op, struct arena *arena,
                         struct op_reply *reply);
/* The attempts that QUEUE_KINDS lacks, because there were too many kinds. */
uint64_t machine_kinds_uncounted(const struct machine *m);
void machine_peek(struct machine *m, const struct op_peek *op, int64_t now_ms,
                  struct arena *arena, struct op_reply *reply);
void machine_get(struct machine *m, const struct op_get *op, struct arena *arena,
                 struct op_reply *reply);
void machine_schedule_count(struct machine *m, const struct op_schedule_count *op,
                            struct arena *arena, struct op_reply *reply);
void machine_recur_list(struct machine *m, const struct op_recur_list *op,
                        struct arena *arena, struct op_reply *reply);

void machine_retrying_list(struct machine *m, const struct op_retrying_list *op,
                           struct arena *arena, struct op_reply *reply);
void machine_failed_list(struct machine *m, const struct op_failed_list *op,
                         struct arena *arena, struct op_reply *reply);
/* FAILED_RETRY, FAILED_DELETE or RETRYING_CHANGE. Outside the log, it must be a dry run. */
void machine_change_failed(struct machine *m, const struct op_request *request,
                           struct arena *arena, struct op_reply *reply);
/* The value of a queue's label, borrowed; absent unless both exist. */
struct slice machine_queue_label(struct machine *m, struct slice queue, struct slice label);
/* Counts the queues whose names continue this prefix, up to `most`. */
uint32_t machine_count_queues(struct machine *m, struct slice prefix, uint32_t most);
/* The first attribute of an existing queue that this request would change, or NULL. See ensure.h. */
const char *machine_ensure_changes(struct machine *m, const struct op_queue_create *op);
/* The name of a queue's dead-letter queue, borrowed; absent unless both exist. */
struct slice machine_dead_letter_queue(struct machine *m, struct slice name);
/* Take a step of counting the dead letters of all queues, as is needed after a start. True:
 * further steps are needed. */
bool machine_count_dead_letters(struct machine *m, uint32_t budget);

void machine_redrive_list(struct machine *m, const struct op_redrive_list *op,
                          struct arena *arena, struct op_reply *reply);

/* Ask `allows` about the queues to which a redrive without a target would return messages.
 * False as soon as it returns false. machine_count_dead_letters must have ended. */
bool machine_redrive_origins(struct machine *m, struct slice source, struct slice filter,
                             bool (*allows)(const void *ctx, struct slice queue),
                             const void *ctx);

void machine_topic_show(struct machine *m, const struct op_topic_show *op,
                        struct arena *arena, struct op_reply *reply);
/* The cancels that carry out a TOPIC_RECALL, in `arena`: none, or up to LIMIT_BATCH. On error,
 * returns the status and fills `error`. */
int machine_recall_cancels(struct machine *m, const struct op_topic_recall *op, struct slice user,
                           struct arena *arena, struct op_tx *tx, struct op_error *error);
/* The same for the topic's history: the `recalled` of a TOPIC_HISTORY, which may be empty. Call it
 * only after machine_recall_cancels has succeeded. */
int machine_recall_kept(struct machine *m, const struct op_topic_recall *op, struct slice user,
                        struct arena *arena, struct slice *ids, struct op_error *error);
void machine_topic_peek(struct machine *m, const struct op_topic_peek *op,
                        struct arena *arena, struct op_reply *reply);
void machine_topic_list(struct machine *m, const struct op_topic_list *op,
                        struct arena *arena, struct op_reply *reply);

/* Would this request be refused for its content alone (bounds, attribute names, sizes,
 * full queue)? The leader asks before proposing; apply asks again. HF_OK or the
 * status, with `error` filled; its texts are borrowed until the next machine_check.
 * May be called from an outcome. Entries of a batch are not looked at one by one: each
 * has its own result. */
int machine_check(struct machine *m, const struct op_request *request,
                  struct op_error *error);

/* The weight of a request for `records` of struct command (weight.c). */
uint32_t machine_records(struct machine *m, const struct op_request *request);
/* What a receive, or `check` if it is not NULL, weighs for one queue beyond its `max`. */
uint32_t machine_search_records(struct machine *m, uint32_t queue, uint32_t max,
                                struct slice filter, const struct op_topic_check *check);

/* ---- push targets ---- */

struct machine_push_target {
    uint32_t queue;
    uint64_t version;
    enum push_state state;
};

void machine_push_list(struct machine *m, const struct op_push_list *op, int64_t now_ms,
                       struct arena *arena, struct op_reply *reply);
/* False: there is no such queue, or it has no target. */
bool machine_find_push_target(struct machine *m, struct slice queue,
                              struct machine_push_target *out);
void machine_each_push_target(struct machine *m,
                              void (*each)(void *ctx, struct slice queue,
                                           const struct machine_push_target *target),
                              void *ctx);
/* 0: the queue has no target. */
uint64_t machine_push_version(const struct machine *m, uint32_t queue);
/* False: the circuit breaker gives nothing to a receive with this `push_version` now, so it
 * need not be logged. The queue is touched when that changes. */
bool machine_may_push(struct machine *m, uint32_t queue, uint64_t version);

/* ---- users ---- */

struct machine_user {
    uint64_t number;   /* of this user: one of the same name later has another */
    uint64_t password; /* of this password; 0 = it has none */
    bool disabled;
    uint32_t iterations; /* SCRAM-SHA-256: RFC 5802 */
    uint8_t salt[LIMIT_SALT];
    uint32_t salt_len;
    uint8_t stored_key[32];
    uint8_t server_key[32];
    uint32_t connections_max; /* 0 = no limit of its own */
};

struct machine_token {
    uint64_t number;
    int64_t expires_ms; /* 0 = never */
    uint8_t user[LIMIT_USER];
    uint32_t user_len;
    uint8_t name[LIMIT_USER];
    uint32_t name_len;
    uint64_t user_number;
    bool disabled; /* the user is */
};

/* A number that changes with each change of users, tokens or grants: what was read of them holds
 * until then. */
uint64_t machine_users_changed(const struct machine *m);
bool machine_find_user(struct machine *m, struct slice name, struct machine_user *out);
struct machine_sign_in {
    int64_t expires_ms;
    uint8_t credential[32]; /* SHA-256 of a token, or StoredKey of a password */
};
/* By the SHA-256 of its secret. Also finds one that has expired. */
bool machine_find_sign_in(struct machine *m, struct slice user, const uint8_t hash[32],
                          struct machine_sign_in *out);
/* By the SHA-256 of the token. */
bool machine_find_token(struct machine *m, const uint8_t hash[32],
                        struct machine_token *out);
/* Sum of enum right that the user has for a queue or topic. `beginning`: for all names that
 * begin so. */
uint32_t machine_rights(struct machine *m, struct slice user, struct slice name,
                        bool beginning);

/* Which names a user has any permission on. Set `user`, and zero the rest. */
struct machine_view {
    struct slice user;
    bool sees; /* The last answer, which holds for all names before `until`. */
    uint32_t until_len;
    uint8_t until[LIMIT_SCOPE + 1];
};

/* Ask for names in ascending order. Most answers then need no lookup. */
bool machine_view_sees(struct machine *m, struct machine_view *view, struct slice name);

/* Sum of enum right in the user's grant on exactly this scope; 0 if there is none. */
uint32_t machine_grant(struct machine *m, struct slice user, struct slice scope);
/* `manage` includes `send`, `receive` and `schedule`, and `receive` includes `view`. */
static inline uint32_t machine_rights_implied(uint32_t rights)
{
    if ((rights & RIGHT_MANAGE) != 0) {
        rights |= RIGHT_SEND | RIGHT_RECEIVE | RIGHT_SCHEDULE;
    }
    return (rights & RIGHT_RECEIVE) != 0 ? rights | RIGHT_VIEW : rights;
}
/* Does the user have grants, all of which give only `view`? */
bool machine_only_views(struct machine *m, struct slice user);
/* Does the user have a permission on any name that begins with `prefix`? */
bool machine_grants_reach(struct machine *m, struct slice user, struct slice prefix);
/* Does the user have a token of this name that is neither the token numbered `own`, nor was
 * created with that one, directly or through others? */
bool machine_token_is_foreign(struct machine *m, struct slice user, struct slice name,
                              uint64_t own);
typedef void (*machine_expiry_fn)(void *ctx, const struct machine_token *token);
/* Report the token that expires next, for each enabled user that has one. */
void machine_each_expiring_token(struct machine *m, int64_t now_ms, machine_expiry_fn report,
                                 void *ctx);
void machine_user_list(struct machine *m, const struct op_user_list *op, int64_t now_ms,
                       struct arena *arena, struct op_reply *reply);
void machine_token_list(struct machine *m, const struct op_token_list *op,
                        struct arena *arena, struct op_reply *reply);
/* Where a search for dependents goes on. Zero-initialise. */
struct machine_dependents_search {
    uint8_t phase;
    uint32_t last_len;
    uint8_t last[4 + LIMIT_QUEUE_NAME];
};

/* GRANT_DEPENDENTS looks at every route and has no cursor, so a node takes it in steps. Pass the
 * same arena and reply until this returns true. Commands may be applied in between. */
bool machine_grant_dependents_step(struct machine *m, const struct op_grant_dependents *op,
                                   struct machine_dependents_search *search,
                                   struct arena *arena, struct op_reply *reply);
void machine_grant_dependents(struct machine *m, const struct op_grant_dependents *op,
                              struct arena *arena, struct op_reply *reply);
void machine_grant_list(struct machine *m, const struct op_grant_list *op,
                        struct arena *arena, struct op_reply *reply);

/* For the node, which measures and shrinks the file. */
struct store *machine_store(struct machine *m);
bool machine_store_full(const struct machine *m);
/* How far the live data is above three quarters of what machine_store_full allows. */
uint64_t machine_store_excess_bytes(const struct machine *m);
uint64_t machine_store_bytes(const struct machine *m); /* used pages x page size */

/* Messages that were given up since this process began and could not go to their
 * dead-letter queue (it is full, or deleted); `queue` (at most `size` bytes, may be empty)
 * is the last one whose messages are kept back so. */
uint64_t machine_letters_parked(const struct machine *m, char *queue, size_t size);
/* How many firings recurring rules have skipped since the state was loaded. */
uint64_t machine_firings_skipped(const struct machine *m);

/* A queue whose retention deletes its first message soon: within a quarter of the
 * retention, and within a day. */
struct machine_deletion {
    char queue[LIMIT_QUEUE_NAME + 1];
    int64_t deletes_ms; /* when; in the past: it is being done */
    int64_t retention_ms;
};
/* The next one that was not named within a day. False: none, among the queues that this call
 * has looked at; the next call goes on behind them. */
bool machine_deletes_soon(struct machine *m, int64_t now_ms,
                          struct machine_deletion *out);

/* ---- for a state that no node runs on: a restore, or the recovery of a queue ---- */

/* What would happen at once if a node started on the state at a given time. */
struct machine_outlook {
    uint64_t queues;
    uint64_t messages;
    uint64_t due;     /* Scheduled messages whose time has come. */
    uint64_t leased;  /* They are delivered again unless their holders settle them. */
    uint64_t expired; /* Past their ttl or retention; not counted in the two above. */
    uint64_t push_targets;
};

/* Reads every index entry, and no message. Returns the status of the store. */
int machine_outlook(struct machine *m, int64_t now_ms, struct machine_outlook *out);
/* Pause receives in every queue until it is resumed. */
void machine_pause_deliveries(struct machine *m, struct slice reason);

/* A live message that a purge or a delete of its queue is about to remove. */
struct machine_purged {
    uint64_t id;
    enum message_state state;
    bool retry;          /* It is scheduled because it waits for a retry. */
    int64_t position_ms; /* With the id, its place in the order of delivery. */
    int64_t due_ms;      /* Of a scheduled message. */
    struct op_send_entry content; /* Borrowed for the call; without a delay and a dedup id. */
};

/* Called in the middle of a command: it must not call the machine. */
typedef void (*machine_purged_fn)(void *ctx, const struct machine_purged *message);
/* NULL ends it. May be called from an outcome, for the commands that follow. */
void machine_observe_purges(struct machine *m, machine_purged_fn on_purged, void *ctx);

/* ---- checkpoint: make the applied state durable without stopping ---- */

struct checkpoint;
struct writeout_pace;

/* Loop: commit, pin the tree, copy the meta pages. The checkpoint covers
 * machine_applied(m) at this moment. */
int machine_checkpoint_begin(struct machine *m, struct checkpoint **out);
/* Any thread, before checkpoint_run, if it is not urgent: most of the work, in small
 * steps, so that the log's syncs need not wait for it (writeout.h). An error is as one
 * of checkpoint_run. */
int checkpoint_write_out(const struct checkpoint *c, const struct writeout_pace *pace);
/* Any thread: sync and write the record. An error must end the process; it is never
 * retried. */
int checkpoint_run(struct checkpoint *c);
uint64_t checkpoint_index(const struct checkpoint *c);
uint64_t checkpoint_term(const struct checkpoint *c);
/* Loop: the newest durable checkpoint is now this one (ok), the previous pin is
 * released. Frees c. */
void machine_checkpoint_end(struct machine *m, struct checkpoint *c, bool ok);
/* All three steps at once, for a machine that does not serve yet. */
int machine_checkpoint_now(struct machine *m);
/* For a restored or rescued state, before it gets a cluster: raise the counter of message ids above
 * every id that the lost cluster can have given out until `now_ms`. Also raise the level to at least
 * `level`. Durable on return. */
int machine_prepare_seed(struct machine *m, int64_t now_ms, uint32_t level);
/* The index that would survive a power loss now. */
uint64_t machine_durable(const struct machine *m);

/* ---- state transfer: the state as a stream of records ---- */

struct export;

/* Loop: commit and open a read transaction at machine_applied. */
int machine_export_begin(struct machine *m, struct export **out);
uint64_t export_index(const struct export *e);
uint64_t export_term(const struct export *e);
uint32_t export_level(const struct export *e); /* of the cluster: level.h */
/* So many trees are in the stream: an older release reads it when it knows them. */
uint32_t export_trees(const struct export *e);
/* Any thread: write the whole stream (header, records, checksums, trailer) to fd.
 * Bounded memory. Stops early with HF_E_CLOSED when *stop becomes true. */
int export_run(struct export *e, int fd, const atomic_bool *stop);
/* After a run: the digest of what was written, as digest_run would tell it. */
uint64_t export_digest(const struct export *e);
void machine_export_end(struct machine *m, struct export *e);

/* Any thread: build a fresh state directory from a stream; verify it; sync it; leave a
 * checkpoint record in it. It is built beside its name (`dir`.new) and renamed when it
 * is whole, so `dir`, which must not exist, is never half a state. The map is 1 TiB
 * until machine_open says otherwise. HF_E_CONFLICT: `dir` exists. HF_E_CORRUPT,
 * HF_E_VERSION_UNSUPPORTED, HF_E_UNSUPPORTED (too old), HF_E_IO, HF_E_NO_SPACE; `why`
 * says what and what to do. */
int machine_import(int fd, const char *dir, uint64_t *index, uint64_t *term, char *why,
                   size_t size);
/* The same, and reports its position in the file (raftlog.h). */
struct raftlog_progress;
int machine_import_reporting(int fd, const char *dir,
                             const struct raftlog_progress *progress, uint64_t *index,
                             uint64_t *term, char *why, size_t size);

/* ---- digest: proof that two nodes hold the same state ---- */

struct digest;

/* Loop: commit and open a read transaction at machine_applied. */
int machine_digest_begin(struct machine *m, struct digest **out);
/* Any thread: read every record (of logical content) and hash it. Stops early like
 * export_run. */
int digest_run(struct digest *d, uint64_t *index, uint64_t *value,
               const atomic_bool *stop);
void machine_digest_end(struct machine *m, struct digest *d);

/* ---- for tests and a running node's self-check ---- */

/* Tree records written or deleted since the machine was opened. */
uint64_t machine_store_writes(const struct machine *m);
/* The writes that LMDB had to do for them. */
uint64_t machine_filed_writes(const struct machine *m);

/* Commit, then read everything and compare: each live message in exactly one place,
 * counters and bounds against a scan, checksums, names, sessions. HF_E_CORRUPT with
 * what is wrong in `why`. */
int machine_verify(struct machine *m, char *why, size_t size);

#endif
