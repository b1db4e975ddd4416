/* door.h: all that the door remembers between calls. No file of this folder has static state.
 *
 * Each member belongs to the file that its comment names, and is valid when zeroed. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_DOOR_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_DOOR_H

#include "broker/gateway/doors/rocketmq/rocketmq.h"
#include "proto/limits.h"
#include "raftlog/rules/where_cache.h"

#define DOOR_SLOTS            1024u /* Size of each table that is indexed by the hash of a name. */
#define DOOR_WARNINGS         256u
#define DOOR_SESSION_SETS     4096u
#define DOOR_SESSIONS_PER_SET 16u

struct known_group {
    char queue[LIMIT_QUEUE_NAME + 1];
    uint32_t
        group; /* Its hash: the name of a dead-letter queue does not say who reads. */
    bool fifo, held, keeps, single, lacks_earlier;
    int64_t created_ms;
    int64_t until_ms;
};

struct known_topic {
    uint8_t topic[LIMIT_QUEUE_NAME];
    uint32_t len;
    bool ordered; /* it has TOPIC_LABEL_ORDERED */
    int64_t seen_ms;
};

struct producers {
    struct producer *lists[DOOR_SLOTS]; /* by id, the newest first */
    struct team *teams;
    uint32_t members;
    int64_t wake_ms; /* Monotonic time of the next poll; INT64_MAX: none. */
};

struct consumers {
    struct consumer *lists[DOOR_SLOTS];
    uint32_t count;
    uint32_t swept; /* the list that was last cleared of silent consumers */
    int64_t incomplete_until_ms; /* a consumer found no room */
    int64_t started_wall_ms;
    int64_t awaited_until_ms;
};

struct known_session {
    uint64_t client; /* The hash of its id and its group. */
    uint64_t salt;   /* 0: it has no session. */
};

struct gathered_sends {
    struct rocketmq_call *calls[LIMIT_BATCH];
    uint32_t count;
    size_t bytes;
};

struct logged_warning {
    uint32_t hash;
    int64_t until_ms;
};

struct rocketmq {
    struct rocketmq_config config;
    struct grpc *grpc;
    struct known_group groups[DOOR_SLOTS]; /* group.c */
    struct known_topic topics[DOOR_SLOTS]; /* topic.c */
    struct producers producers;            /* producers.c */
    struct consumers consumers;            /* consumers.c */
    struct where_cache filters;            /* filter.c */
    struct gathered_sends gathered;        /* send.c */
    struct known_session sessions[DOOR_SESSION_SETS]
                                 [DOOR_SESSIONS_PER_SET]; /* session.c */
    struct logged_warning warnings[DOOR_WARNINGS];        /* warning.c */
};

#endif
