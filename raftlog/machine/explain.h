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
    X(SINGLE_ACTIVE_CONSUMER, single_active_consumer)                                  \
    X(NO_CONSUMER, no_consumer)                                                        \
    X(FILTER_MISMATCH, filter_mismatch)                                                \
    X(PUSH_HELD, push_held)                                                            \
    X(PUSH_STOPPED, push_stopped)                                                      \
    X(PUSH_NO_GATEWAY, push_no_gateway)                                                \
    X(DEAD_LETTERED, dead_lettered)                                                    \
    X(MOVED, moved)                                                                    \
    X(ACKED, acked)                                                                    \
    X(CANCELLED, cancelled)                                                            \
    X(EXPIRED, expired)                                                                \
    X(PURGED, purged)

enum explain_reason {
#define X(name, word) EXPLAIN_##name,
    EXPLAIN_REASON_MAP(X)
#undef X
};

struct explain_message {
    struct message_id id; /* 0: there is none, or the search did not reach it */
    enum message_state state;
    bool retry;
    uint32_t failures;
    int64_t due_ms;   /* leased, scheduled; 0 = unknown */
    int64_t since_ms; /* leased */
    struct slice consumer;
    struct slice error;
    struct slice tag;
};

struct explanation {
    enum explain_reason reason;
    uint32_t queue; /* its number */
    /* Without id and key: the one that stands for the queue. */
    struct explain_message message;
    uint64_t peers; /* messages in the same state, or with the same key */
    /* The message of its group that it waits for, or one that the active consumer holds. */
    struct explain_message other;
    struct slice group;
    uint64_t leased; /* of the queue; of the group at its limit */
    uint64_t dead;   /* dead letters of the queue */
    int64_t limit;
    int64_t period_ms; /* of a rate limit */
    uint64_t ahead;
    bool ahead_is_capped; /* counting has stopped there */
    bool ahead_is_rough;  /* the queue does not deliver strictly in order */
    int64_t until_ms;     /* of a pause or a rate limit */
    struct slice pause_reason;
    /* When it left the queue; 0 = unknown. Tombstones know only the minute. */
    int64_t gone_ms;
    bool gone_is_exact;
    struct slice moved_to;
    bool is_retriable;       /* that is the dead-letter queue of this queue */
    const char *dead_reason; /* as in a message's `dead_letters` */
};

/* Slices of `out` live in the arena. HF_E_QUEUE_NOT_FOUND, HF_E_MEMORY_LOW: `error` is set. */
int machine_explain(struct machine *m, const struct op_explain *op, int64_t now_ms,
                    struct arena *arena, struct explanation *out,
                    struct op_error *error);

#endif
