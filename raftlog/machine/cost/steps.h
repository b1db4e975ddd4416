/* steps.h: the limits at which the state machine cuts its work short, in one table.
 *
 * Code behind a limit runs only when stored data is large, so ordinary tests never reach it. The
 * test build (STEPS_VARIABLE, tests/machine/test_steps.c) therefore lowers the limits by seed and
 * counts how often each one is reached. It fails if one never is. In the product, each limit is a
 * constant and nothing is counted.
 *
 * To add a limit, add a row and use it:
 *
 *     STEP(NAME)                  its value
 *     STEP_REACHED(NAME, used)    whether `used` has reached it; a test counts each time it has
 *     STEP_HIT(NAME, condition)   the condition; a test counts each time it is true
 *
 * The bare NAME is the product's value in every build. It sizes arrays, since no test raises a
 * limit. A value that decides the result of a command can change only with a new level. */
#ifndef HF_RAFTLOG_STEPS_H
#define HF_RAFTLOG_STEPS_H

#include "proto/limits.h"

#include <stdbool.h>
#include <stdint.h>

/* A test divides all limits of these two kinds, and its largest message, by the same number. */
#define STEP_SIZE (-1) /* Bytes that commands reach. */
#define STEP_ROOM                                                                      \
    (-2) /* Bytes of memory that no command may exhaust, so nothing counts them. */

/* X(name, value, the lowest value that a test may set or one of the kinds above, what it limits) */
#define STEP_MAP(X)                                                                    \
    /* The work of one command. */                                                     \
    X(FIRE_RECORDS, LIMIT_FIRE, 1,                                                     \
      "records that a FIRE moves; the command carries this budget")                    \
    X(PURGE_RECORDS, LIMIT_FIRE, 1, "records that a partial purge visits")             \
    X(KICK_RECORDS, LIMIT_FIRE, 1, "parked messages that a kick visits")               \
    X(REPLAY_RECORDS, LIMIT_FIRE, 1, "acked messages that a replay visits")            \
    X(RECLAIM_LEASES, LIMIT_FIRE, 1, "leases that a reclaim visits or takes back")     \
    X(FAILED_CHANGES, LIMIT_FIRE, 1,                                                   \
      "messages that FAILED_RETRY, FAILED_DELETE or RETRYING_CHANGE visits")           \
    X(RECEIVE_REMOVED, LIMIT_FIRE, 1,                                                  \
      "expired or purged entries that a receive removes")                              \
    X(REVIEW_GROUPS, LIMIT_FIRE, 1,                                                    \
      "groups that a change of attributes reviews itself")                             \
    X(CANDIDATES_WOKEN, 4, 0, "resting candidates that a group wakes when it opens")   \
    X(TIMERS_AT_ONCE, LIMIT_FIRE, 1,                                                   \
      "the budget of a TOPIC_MODIFY for timers that are due")                          \
    X(MODIFY_KEYED, LIMIT_BATCH, 1, "messages with one key that a MODIFY visits")      \
    X(PARTITION_STEP, 256, 1, "messages that a receive moves into partitions")         \
    X(LOSS_COUNTED, 4096, 1, "records that are visited to see what a change deletes")  \
    X(POLICY_QUEUES, 256, 1, "queues that a POLICY_SET visits")                        \
    X(DISPLACED_MESSAGES, LIMIT_DISPLACED, 1, "messages that make room for one send")  \
    X(SHORT_QUEUE, 16384, 1,                                                           \
      "up to this `max_messages`, a send may delete all messages")                     \
    X(RANKS_SEARCHED, LIMIT_RANKS_SEARCHED, LIMIT_PRIORITY + 1,                        \
      "ranks searched without the index by age")                                       \
    X(ORDER_SEARCHED, LIMIT_ORDER_SEARCHED, 1,                                         \
      "messages that a send with `in_order` visits")                                   \
    X(LOOKUP_LEASES, 16384, 1, "leases that are searched for a message's id")          \
    X(RUN_SEARCHED, 4096, 1, "leases of a run that are searched for the first expiry") \
    X(HEARTBEAT_LEASES, LIMIT_HEARTBEAT, 1, "leases that a heartbeat visits")          \
    X(CHECKS_SKIPPED, LIMIT_CONTENTS, 1, "prepared messages that a TOPIC_CHECK skips") \
    X(PROBE_SCAN, 1024, 1, "candidates for the probe of a push target")                \
    X(BACKLOG_MESSAGES, LIMIT_COPIES, 1,                                               \
      "messages that a subscription with `copy_from` visits")                          \
    X(MATCH_INLINE, 256, 1, "the weight of filters that a publish evaluates itself")   \
    X(MATCH_STEP, 262144, 1, "work on filters in one step before a publish")           \
    X(CLOSE_RESULTS, 32, 1,                                                            \
      "results that closing a session deletes; a chore deletes the rest")              \
    X(SESSION_WINDOW, LIMIT_SESSION_WINDOW, 1,                                         \
      "results that a producer session keeps")                                         \
    X(ACKED_DROPS, 4, 1,                                                               \
      "kept messages that an ack drops for space; a chore drops the rest")             \
    X(BUNDLES_NOTED, 256, 0,                                                           \
      "bundles that a command finishes itself; a chore finishes the rest")             \
    X(RECUR_MAKE_UP_MAX, 1000, 1, "missed firings that a rule makes up for in a row")  \
    X(RECUR_COUNTED, 1000, 1,                                                          \
      "missed firings of a calendar that are counted one by one")                      \
    /* The work of one entry. */                                                       \
    X(ALLOWANCE_UNITS, 2048, 1, "work that an entry does on behalf of stored data")    \
    /* The work of one read. */                                                        \
    X(PEEK_SKIPPED, LIMIT_FIRE, 1, "entries that a peek skips")                        \
    X(GET_KEYED, LIMIT_FIRE, 1, "messages with one key that a get visits")             \
    X(STATUS_KEYED, LIMIT_CONTENTS, 1, "messages with one key that JOB_STATUS visits") \
    X(HISTORY_LISTED, LIMIT_CONTENTS, 1, "jobs that JOB_LIST visits")                  \
    X(CONTENTS_RECORDS, LIMIT_CONTENTS, 1, "entries that QUEUE_CONTENTS visits")       \
    X(GROUPS_LISTED, LIMIT_CONTENTS, 1, "groups that QUEUE_GROUPS visits")             \
    X(EXPORT_VISITED, LIMIT_CONTENTS, 1, "messages that FROZEN_EXPORT visits")         \
    X(FAILED_LISTED, LIMIT_CONTENTS, 1, "messages that FAILED_LIST visits")            \
    X(DEAD_KEYED, LIMIT_CONTENTS, 1, "dead letters that are searched for a key")       \
    X(DEAD_COUNTED, LIMIT_FIRE, 1, "dead letters that a read counts after a start")    \
    X(EXPLAIN_SEARCHED, 100000, 1, "entries that one search of EXPLAIN visits")        \
    X(EXPLAIN_READ, LIMIT_CONTENTS, 1, "messages that one search of EXPLAIN reads")    \
    X(EXPLAIN_PEERS, LIMIT_FIRE, 1, "messages with one key that EXPLAIN counts")       \
    X(EXPENDABLE_RECORDS, LIMIT_FIRE, 1, "acked messages chosen when space is short")  \
    X(ORIGINS_SEARCHED, 8192, 1,                                                       \
      "dead letters that are read for a redrive's permissions")                        \
    X(SCHEDULE_RECORDS, 262144, 1,                                                     \
      "records that SCHEDULE_COUNT visits for its first bucket")                       \
    X(SCHEDULE_PAGE, 65536, 1, "records that it visits for all buckets of a response") \
    X(OVERDUE_GLANCE, 128, 1, "overdue messages that are counted at first")            \
    X(OVERDUE_COUNTED, 16384, 1, "overdue messages that are counted at most")          \
    X(OLDEST_PURGED, 1024, 1,                                                          \
      "purged entries that the search for the oldest message skips")                   \
    X(OLDEST_QUEUES, 4096, 1, "queues that one search for retention warnings visits")  \
    /* Caches and buffers in memory. */                                                \
    X(DIRTY_QUEUES, 32768, 1, "queues whose records may wait for the next commit")     \
    X(FLUSH_QUEUES, 2048, 1, "queues whose records one turn of the loop writes back")  \
    X(GONE_CACHE_ROWS, 512, 1, "cached rows of tombstones")                            \
    X(PLAN_CACHE_ROWS, 1024, 1, "cached counts of scheduled messages")                 \
    /* How many there can be. */                                                       \
    X(MOST_QUEUES, LIMIT_QUEUES, 6, "queues")                                          \
    X(REUSED_NUMBERS, INT32_MAX, 8, "numbers among which a queue gets a free one")     \
    X(MOST_TOPICS, LIMIT_TOPICS, 1, "topics")                                          \
    X(MOST_SUBSCRIPTIONS, LIMIT_SUBSCRIPTIONS, 1,                                      \
      "subscriptions of a topic, and of a queue")                                      \
    X(MOST_POLICIES, LIMIT_POLICIES, 1, "policies")                                    \
    X(MOST_SESSIONS, LIMIT_SESSIONS, 1, "producer sessions")                           \
    X(MOST_CONSUMERS, LIMIT_CONSUMERS, 1, "consumer sessions")                         \
    X(MOST_REDRIVES, LIMIT_REDRIVES, 1, "redrives, the ended ones included")           \
    X(MOST_RECURRING, LIMIT_RECURRING, 1, "recurring rules")                           \
    X(MOST_PUSH_TARGETS, LIMIT_PUSH_TARGETS, 1, "push targets")                        \
    X(MOST_USERS, LIMIT_USERS, 1, "users")                                             \
    X(MOST_TOKENS, LIMIT_TOKENS_PER_USER, 1, "tokens of a user")                       \
    X(MOST_GRANTS, LIMIT_GRANTS_PER_USER, 1, "grants of a user")                       \
    X(MOST_SIGN_INS, LIMIT_SIGN_INS_PER_USER, 1, "sign-ins of a user")                 \
    X(RECOVERIES_MAX, 4096, 1, "records of the progress of undos")                     \
    /* Bytes. */                                                                       \
    X(SEND_BYTES, LIMIT_BATCH_BYTES, STEP_SIZE,                                        \
      "bodies of a send of several messages")                                          \
    X(RECEIVE_BYTES, LIMIT_BATCH_BYTES, STEP_SIZE,                                     \
      "messages of a receive, unless it is one")                                       \
    X(RESPONSE_BYTES, LIMIT_BATCH_BYTES, STEP_SIZE,                                    \
      "messages, errors or rules in one response")                                     \
    X(TX_BYTES, LIMIT_TX_BYTES, STEP_SIZE,                                             \
      "what a transaction overwrites and removes")                                     \
    X(BACKLOG_BYTES, 16 << 20, STEP_SIZE,                                              \
      "what a subscription with `copy_from` copies")                                   \
    X(ATTEMPT_BUCKET_BYTES, LIMIT_ATTEMPT_BYTES, 256,                                  \
      "one bucket of remembered receives")                                             \
    X(COMMAND_ARENA_BYTES, 64 << 20, STEP_ROOM, "the arena of a command or check")     \
    X(MESSAGE_ARENA_BYTES, 2 * LIMIT_FRAME_BYTES, STEP_ROOM, "an arena for one message")

enum {
#define X(name, value, lowest, text) name = (value),
    STEP_MAP(X)
#undef X
};

enum step_limit {
#define X(name, value, lowest, text) STEP_OF_##name,
    STEP_MAP(X)
#undef X
        STEP_COUNT
};

#ifdef STEPS_VARIABLE
/* The test defines both. */
extern uint32_t step_values[STEP_COUNT];
extern uint64_t step_hits[STEP_COUNT];

static inline bool step_hit(enum step_limit limit, bool condition)
{
    if (condition) {
        step_hits[limit]++;
    }
    return condition;
}

#define STEP(name)                (step_values[STEP_OF_##name])
#define STEP_HIT(name, condition) step_hit(STEP_OF_##name, condition)
#else
#define STEP(name)                ((uint32_t)(name))
#define STEP_HIT(name, condition) (condition)
#endif

#define STEP_REACHED(name, used) STEP_HIT(name, (used) >= STEP(name))

/* From level 7 on, a topic can have this many subscribers, of which MOST_SUBSCRIPTIONS have a filter. */
#define STEP_MOST_SUBSCRIBERS                                                          \
    (STEP(MOST_SUBSCRIPTIONS) * (LIMIT_SUBSCRIBERS / LIMIT_SUBSCRIPTIONS))

#endif
