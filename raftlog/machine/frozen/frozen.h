/* frozen.h: frozen queues, topics and features (level 7).
 *
 * A bug in the state machine stops every node at the same command. The way back is to apply a
 * FREEZE in its place, so that the cluster goes on without the queue that the command was for. The
 * records of a frozen queue may therefore be inconsistent, and reading them may fail again.
 *
 * frozen_check rejects each request that names a frozen queue or topic, before it is logged and
 * again before it is applied. FIRE skips the queue. Code that reaches a queue by another way, such
 * as a receipt or a `dead_letter`, uses queue_reach, which hides it. Only code that must tell a
 * frozen queue from a missing one asks queue_is_frozen. FREEZE itself reads none of
 * the queue's messages or indexes. A frozen topic freezes the queues in which it holds messages.
 *
 * Only three things touch those records: a backup, a digest or a transfer copies them as they are,
 * FROZEN_EXPORT and frozen_oldest_ready read them without trusting them, and a deletion
 * discards them (discard.h). machine_verify skips them
 * (owner.h). The tests of the model fail at any other access (tests/machine/frozen_guard.c).
 *
 * If no single queue is to blame, a feature is frozen instead. A feature is a logged operation,
 * which is then rejected, or one of the timers below, which then does not fire.
 *
 * `meta`, key 'F', u8 enum frozen_kind, name. Value:
 *     0  u8 version = 1    1  i64 since when    9  the reason
 *
 * I31: a queue that has a name carries QUEUE_FROZEN exactly when it, or its topic, has a record. */
#ifndef HF_RAFTLOG_FROZEN_H
#define HF_RAFTLOG_FROZEN_H

#include "proto/op.h"

struct machine;
struct queue;

#define FROZEN_TAG          'F'
#define FROZEN_REASON_BYTES 400U
#define FROZEN_EFFECT_BYTES 160U
/* Only an administrator can change the answer, so callers need not ask often. */
#define FROZEN_RETRY_AFTER_MS 5000

/* These numbers are stored. */
enum frozen_kind { FROZEN_QUEUE = 1, FROZEN_TOPIC = 2, FROZEN_FEATURE = 3 };

/* X(NAME, the name of the feature, what does not happen while it is frozen) */
#define FROZEN_TIMER_MAP(X)                                                            \
    X(DEFERRED, "deferred-work",                                                       \
      "Large deleted messages do not free their space, and groups whose messages "     \
      "return in bulk stay blocked.")                                                  \
    X(TOMBSTONES, "tombstones",                                                        \
      "The records of why messages are gone are not removed, so the state grows.")     \
    X(ATTEMPTS, "attempts",                                                            \
      "The remembered results of receives are not removed, so the state grows.")       \
    X(PRODUCER_SESSIONS, "producer-sessions",                                          \
      "Idle producer sessions do not expire, so their limit can be reached.")          \
    X(CONSUMER_SESSIONS, "consumer-sessions",                                          \
      "Idle consumer sessions do not expire, so their limit can be reached.")          \
    X(RECURRING, "recurring", "Recurring rules send no messages.")                     \
    X(REDRIVE, "redrive", "Redrives move no messages.")                                \
    X(SWEEP, "sweep", "Deleted queues do not free their space.")                       \
    X(ALL, "timers",                                                                   \
      "No timer fires: leases and messages do not expire, delayed messages do not "    \
      "become ready, and nothing is cleaned up.")

enum frozen_timer {
#define X(upper, name, effect) FROZEN_TIMER_##upper,
    FROZEN_TIMER_MAP(X)
#undef X
        FROZEN_TIMERS
};

/* What the machine keeps in memory about the records, so that commands need not read them. */
struct frozen_summary {
    uint32_t count[FROZEN_FEATURE + 1]; /* By enum frozen_kind; [0] is the sum. */
    uint32_t timers;                    /* A bit for each enum frozen_timer. */
    bool operations[OP_NUMBERS];
};

/* ---- features ---- */

const char *frozen_timer_name(enum frozen_timer timer);
/* Write the sentence that says what does not happen while a feature is frozen. Returns false, with
 * an empty text, if there is no feature of this name. */
bool frozen_feature_effect(struct slice feature, char effect[FROZEN_EFFECT_BYTES]);
/* Whether this timer is frozen, by itself or with all others. */
bool frozen_stops_timer(const struct machine *m, enum frozen_timer timer);
/* Whether a FIRE must leave this queue alone. */
bool frozen_stops_queue(const struct machine *m, const struct queue *q);

/* ---- what is frozen ---- */

struct frozen_record {
    int64_t since_ms;
    struct slice reason; /* Borrowed until the next write to the store. */
};

/* Returns false if it is not frozen. */
bool frozen_find(struct machine *m, enum frozen_kind kind, struct slice name,
                 struct frozen_record *out);
/* How many of this kind are frozen. */
uint32_t frozen_count(const struct machine *m, enum frozen_kind kind);
/* Answer FROZEN_LIST. */
void frozen_list(struct machine *m, const struct op_frozen_list *op,
                 struct arena *arena, struct op_reply *reply);
/* Answer FROZEN_EXPORT. */
void frozen_export(struct machine *m, const struct op_frozen_export *op,
                   struct arena *arena, struct op_reply *reply);
/* As oldest_ready, for a frozen queue. Index entries that are damaged are passed over. */
bool frozen_oldest_ready(struct machine *m, const struct queue *q,
                         int64_t *position_ms);
/* Fill in `frozen_at` and `frozen_reason` of a response. Returns false if the arena is full. */
bool frozen_describe(struct machine *m, enum frozen_kind kind, struct slice name,
                     struct arena *arena, int64_t *since_ms, struct slice *reason);

/* ---- rejecting requests ---- */

/* Returns HF_E_FROZEN, with `error` filled, if the request needs something that is frozen. */
int frozen_check(struct machine *m, const struct op_request *request,
                 struct arena *arena, struct op_error *error);
/* Whether it repeats a numbered request, whose first result its producer session remembers. */
bool frozen_is_remembered(struct machine *m, const struct op_request *r);
/* Fill `error` for a queue that is frozen, and return HF_E_FROZEN. */
int frozen_refuse_queue(struct machine *m, const struct queue *q, struct arena *arena,
                        struct op_error *error);
/* The same for the queue of this number. Returns HF_OK if it is gone or not frozen. */
int frozen_check_number(struct machine *m, uint32_t queue, struct arena *arena,
                        struct op_error *error);

/* ---- the records ---- */

/* Build the summary after a start. Returns the status of the store. */
int frozen_load(struct machine *m);
/* Remove the record of a queue or topic that is being deleted, if it has one. */
void frozen_forget(struct machine *m, enum frozen_kind kind, struct slice name);
/* Whether a record that came from outside has the right form (image/shape.c). */
bool frozen_is_sound(struct slice key, struct slice value);

#endif
