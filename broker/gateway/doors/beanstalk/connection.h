/* connection.h: what the commands know of a connection of beanstalkd's protocol, and how they
 * answer. */
#ifndef HF_BROKER_GATEWAY_DOORS_BEANSTALK_CONNECTION_H
#define HF_BROKER_GATEWAY_DOORS_BEANSTALK_CONNECTION_H

#include "broker/gateway/doors/beanstalk/beanstalk.h"
#include "broker/gateway/doors/beanstalk/statistics.h"
#include "broker/gateway/doors/beanstalk/wanted.h"
#include "broker/gateway/call/call.h"
#include "broker/gateway/net/visitors.h"
#include "proto/limits.h"

#define TUBE_MAX    200u
#define WATCHED_MAX 64u
#define NUMBERS_MAX 4u

/* A job that this connection has reserved. */
struct held {
    uint64_t id;
    char queue[LIMIT_QUEUE_NAME + 1];
    uint8_t receipt[LIMIT_RECEIPT];
    uint32_t receipt_len;
    int64_t ttr_ms;
    int64_t until_ms; /* of this machine's clock */
};

/* The command that runs: its words, and the body of a put. */
struct words {
    uint64_t numbers[NUMBERS_MAX];
    char tube[TUBE_MAX + 1];
    struct slice body;
};

struct connection {
    struct call call; /* of the command that runs */
    struct beanstalk *port;
    struct connection *prev, *next;
    struct visitor visitor;
    struct arena arena; /* of the command that runs */
    struct words words;
    char used[TUBE_MAX + 1];
    char (*watched)[TUBE_MAX + 1];
    unsigned watched_count;
    struct held *held;
    unsigned held_count, held_room;
    int64_t last_ttr_ms; /* of the last job that it reserved; 0: none yet */
    bool gone;
    struct gone_hook on_gone;
    bool busy;     /* a command runs */
    bool producer; /* it has put a job */
    bool worker;   /* it has asked for one */
    bool waiting;  /* it does */
    bool ended;    /* it will send no more, but may read the answers */
    bool waited;   /* so did this command */
    void *state;   /* of the command */
};

/* ---- answers: each ends the command ---- */

void beanstalk_answer(struct connection *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* A line, then the bytes that it tells the length of. */
void beanstalk_answer_data(struct connection *c, struct slice data, const char *format,
                           ...) __attribute__((format(printf, 3, 4)));
/* Respond with a cluster error for which the command has no response of its own. This is
 * the connection's callback for call/call.h. */
void beanstalk_answer_error(void *ctx, const struct op_error *error);

struct statistics *beanstalk_statistics_of(const struct connection *c);
struct wanted *beanstalk_wanted_of(const struct connection *c);
bool beanstalk_is_stopping(const struct connection *c);
/* No new jobs are accepted: after beanstalk_drain, and while the gateway stops. */
bool beanstalk_is_draining(const struct connection *c);
/* Visit the connections of the port; for what the statistics count. */
void beanstalk_each_connection(const struct connection *c,
                               void (*visit)(void *ctx, const struct connection *other),
                               void *ctx);

/* ---- reserved jobs ---- */

/* NULL: it has none of this id, or no longer. */
struct held *beanstalk_held_find(struct connection *c, uint64_t id);
/* When memory is short: gives the job back, ends the command and returns false. */
bool beanstalk_held_add(struct connection *c, const struct op_message *message,
                        int64_t ttr_ms);
/* Give back a leased job that the client will not get, and end the command with `error`. */
void beanstalk_held_refuse(struct connection *c, const struct op_message *message,
                           const struct op_error *error);
void beanstalk_held_drop(struct connection *c, struct held *held);
/* When the first of them ends; INT64_MAX: it has none. */
int64_t beanstalk_held_until(struct connection *c);

#endif
