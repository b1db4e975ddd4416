/* explain.h: what the state says about why a message is not delivered.
 *
 * These are facts. The daemon adds what it knows of consumers, and puts them into words. */
#ifndef HF_RAFTLOG_EXPLAIN_H
#define HF_RAFTLOG_EXPLAIN_H

#include "raftlog/machine/machine.h"

/* The words are part of the API: docs/troubleshooting.md lists them. */
#define EXPLAIN_REASON_MAP(X)                                                          \
    X(UNKNOWN, unknown)                                                                \
    X(EMPTY, empty)                                                                    \
    X(READY, ready)                                                                    \
    X(SCHEDULED, scheduled)                                                            \
    X(RETRYING, retrying)                                                              \
    X(LEASED, leased)                                                                  \
    X(PARKED, parked)                                                                  \
    X(PAUSED, paused)                                                                  \
    X(BEHIND_GROUP, behind_group)                                                      \
    X(INFLIGHT_LIMIT, inflight_limit)                                                  \
    X(GROUP_INFLIGHT_LIMIT, group_inflight_limit)                                      \
    X(RATE_LIMIT, rate_limit)                                                          \
    X(GROUP_RATE_LIMIT, group_rate_limit)                                              \
    X(GROUP_PAUSED, group_paused)                                                      \
    X(SINGLE_ACTIVE_CONSUMER, single_active_consumer)                                  \
    X(NO_CONSUMER, no_consumer)                                                        \
    X(FILTER_MISMATCH, filter_mismatch)                                                \
    X(PUSH_HELD, push_held)                                                            \
    X(PUSH_STOPPED, push_stopped)                                                      \
    X(PUSH_NO_GATEWAY, push_no_gateway)                                                \
    X(BUNDLE, bundle)                                                                  \
    X(DEAD_LETTERED, dead_lettered)                                                    \
    X(MOVED, moved)                                                                    \
    X(ACKED, acked)                                                                    \
    X(CANCELLED, cancelled)                                                            \
    X(EXPIRED, expired)                                                                \
    X(PURGED, purged)                                                                  \
    X(FAILED, failed)                                                                  \
    X(CONTINUED, continued)                                                            \
    X(UNREPORTED, unreported)                                                          \
    X(TOPIC_TIMER, topic_timer)                                                        \
    X(UNDECIDED, undecided)                                                            \
    X(GROUP_BEHIND, group_behind)                                                      \
    X(IN_HISTORY, in_history)

enum explain_reason {
#define X(name, word) EXPLAIN_##name,
    EXPLAIN_REASON_MAP(X)
#undef X
};

struct explain_message {
    /* 0 if there is no such message, or if the search ended before it was found. */
    struct message_id id;
    enum message_state state;
    bool retry;
    bool
        is_postponed; /* The `failed` commands do not select it, although `retry` is set. */
    bool awaits_deletion; /* See slot_awaits_deletion. */
    uint32_t failures;
    /* The deadline of a leased message, or the due time of a scheduled one. 0 if unknown. */
    int64_t due_ms;
    int64_t since_ms; /* When the lease began. */
    struct slice consumer;
    struct slice error;
    struct slice tag;
};

/* The search for a message that the queue's indexes do not know by the given id or key. */
struct explain_search {
    uint64_t visited;
    struct slice cursor; /* It is absent unless the search must go on. */
    struct slice
        topic; /* It is absent unless the search includes the topic of a group. */
    bool has_history;
    int64_t
        history_since_ms; /* When its oldest message was routed; 0 if it is empty. */
    int64_t routed_ms;    /* When the message that was found there was routed. */
    /* Whether the history has an older message that matches too. */
    enum explain_older { OLDER_NONE, OLDER_POSSIBLE, OLDER_FOUND } older;
};

struct explanation {
    enum explain_reason reason;
    uint32_t queue; /* The number of the queue. */
    /* The message that was asked about. If the request names no id and no key, a message that
     * represents the queue. */
    struct explain_message message;
    /* How many messages are in the same state, or have the same key. */
    uint64_t peers;
    /* The message of its group that it waits for, or one that the active consumer holds. */
    struct explain_message other;
    struct slice group;
    /* The leases of the queue, or those of the group if the group's limit is the reason. */
    uint64_t leased;
    uint64_t dead; /* dead letters of the queue */
    int64_t limit;
    int64_t period_ms; /* The period of a rate limit. */
    uint64_t ahead;
    /* Counting stopped early, so more messages may be ahead. */
    bool ahead_is_capped;
    /* `ahead` is an estimate, because the queue does not deliver strictly in order. */
    bool ahead_is_rough;
    /* When the pause ends, or the rate limit allows the next delivery. */
    int64_t until_ms;
    struct slice pause_reason;
    /* A leased message of the queue that its worker runs alone, or 0. */
    struct message_id suspect;
    /* A job that has crashed its worker, and how often: the message itself, or else another that
     * may hold the queue up. Both are 0 if none was found. */
    struct message_id crasher;
    uint32_t crashes;
    /* The state of the job, as JOB_STATUS reports it. */
    enum job_state job_state;
    /* How the message has left the queue, in words that follow "The message". */
    const char *ending;
    /* The queue in which a ready message has died, if it is a dead letter here. */
    struct slice died_in;
    /* When the message left the queue, or 0 if unknown. A tombstone knows only the minute. */
    int64_t gone_ms;
    bool gone_is_exact;
    struct slice moved_to;
    /* `moved_to` is this queue's dead-letter queue, so `failed retry` can bring the
     * message back. */
    bool is_retriable;
    const char *dead_reason; /* as in a message's `dead_letters` */
    bool keeps_history;
    struct explain_search search;
    bool budget_is_nearly_used;
    /* With EXPLAIN_BUNDLE: the bundle whose final job was not sent, and its first part that has
     * not ended, if there is one. */
    struct op_bundle_info bundle;
    struct op_bundle_part part;
    uint64_t bundles; /* The bundles of the queue that have not ended. */
    /* For a whole queue: the distinct tags of the messages that a receive could take now. */
    struct slice ready_tags[LIMIT_QUEUE_KINDS];
    uint32_t ready_tag_count;
};

/* Slices of `out` live in the arena. HF_E_QUEUE_NOT_FOUND, HF_E_MEMORY_LOW: `error` is set. */
int machine_explain(struct machine *m, const struct op_explain *op, int64_t now_ms,
                    struct arena *arena, struct explanation *out,
                    struct op_error *error);

#endif
