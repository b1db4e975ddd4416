/* producers.h: the producers that this gateway can ask, by topic: those with a Telemetry stream,
 * and those of the remoting protocol whose heartbeat or transactional send names a group.
 *
 * A producer belongs to a topic if its settings name the topic or it has sent to it. A
 * heartbeat names no topic, so its producers join all topics that have undecided messages. The
 * producers of one topic, group and login are a team.
 * The gateway takes checks for a team
 * with that login (checks.h), so the cluster decides who may see an undecided message.
 *
 * None of this has to survive: clients open their stream again and repeat their settings. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_PRODUCERS_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_PRODUCERS_H

#include "broker/gateway/doors/rocketmq/call.h"
#include "proto/access_key.h"
#include "proto/limits.h"

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

struct producer;
struct team_member;

/* How to reach a producer. */
struct producer_link {
    size_t (*unsent_bytes)(const void *ctx);
    /* `c` only lends its arena. Without memory, the check is left out. */
    void (*ask)(void *ctx, struct rocketmq_call *c, Rmq__Check *check);
};

struct team {
    struct producers *all;
    struct team_key {
        uint64_t group; /* a hash of its name; 0: gRPC, which has no groups */
        char topic[LIMIT_QUEUE_NAME + 1];
        char token[ACCESS_KEY_SECRET_BYTES]; /* "": the gateway's own login */
    } key;
    struct team_member *members; /* the newest first */
    uint32_t senders;            /* members that have sent a transactional message */
    const bool *stopping;        /* the gateway is stopping */
    bool polling;                /* it is kept until rocketmq_team_rest */
    int64_t poll_at_ms;          /* monotonic; without meaning while it is polling */
    UT_hash_handle hh;
};

/* Identifies the client of this call in a stored message; 0: it has no id. */
uint32_t rocketmq_producer_id(const struct rocketmq_call *c);

/* The `checker` of a producer group's messages, or of a team's; in the arena. */
struct slice rocketmq_checker_of(struct rocketmq_call *c, const char *group);
struct slice rocketmq_team_checker(struct rocketmq_call *c, const struct team_key *key);

/* This Telemetry call has the settings of a producer. */
void rocketmq_producers_add(struct rocketmq_call *c, const Rmq__Publishing *publishing);
/* The client of this call has sent to the topic. */
void rocketmq_producers_sent(const struct rocketmq_call *c, struct slice topic,
                             bool transactional);
/* The client of this call terminates. */
void rocketmq_producers_forget(const struct rocketmq_call *c);
/* Add the client of this call as a producer of the remoting protocol. NULL: out of memory. */
struct producer *rocketmq_producers_open(const struct rocketmq_call *c,
                                         const struct producer_link *link, void *ctx,
                                         const char *token, const char *group);
/* Add it to the topic's team. `transactional`: it has sent such a message there. */
void rocketmq_producer_join(struct producer *p, struct slice topic, bool transactional);
/* Frees a producer; also for grpc_config.closed. */
void rocketmq_producers_closed(void *producer);

/* Is there a member that reads what it is sent? */
bool rocketmq_team_listens(const struct team *team);
/* Ask `sender` if it is such a member, else the one whose `turn` it is. Only members of the
 * message's producer group count; gRPC producers and their messages have none. */
void rocketmq_team_ask(const struct team *team, struct rocketmq_call *c,
                       Rmq__Check *check, uint32_t sender, uint64_t turn);
/* Call `start` for each team whose time has come, with `polling` set. */
void rocketmq_teams_poll(struct rocketmq *door,
                         void (*start)(struct rocketmq *door, struct team *team));
/* Its poll has ended. Frees the team if it has no members. */
void rocketmq_team_rest(struct team *team, int64_t pause_ms);

#endif
