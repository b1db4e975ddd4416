/* message.h: a message of RocketMQ as one of the cluster, and back.
 *
 * Its body, tag, keys and group are those of the message, its properties are attributes.
 * What has no place here (its id, who made it and when) is stored in a note: see
 * broker/message/notes.h. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_MESSAGE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_MESSAGE_H

#include "broker/gateway/doors/rocketmq/names.h"

#define MESSAGE_SHARDING_KEY                                                           \
    "__SHARDINGKEY" /* the property that repeats the message group */
/* Properties of a message in a check. */
#define MESSAGE_CHECK_TIMES    "TRANSACTION_CHECK_TIMES"
#define MESSAGE_TRANSACTION_ID "__transactionId__"

enum {
    MESSAGE_TYPE_NORMAL = 1,
    MESSAGE_TYPE_FIFO = 2,
    MESSAGE_TYPE_DELAY = 3,
    MESSAGE_TYPE_TRANSACTION = 4
};

enum { MESSAGE_IDENTITY = 1, MESSAGE_GZIP = 2 }; /* encodings of the body */

/* Is it the name of a property that RocketMQ sets itself? */
bool rocketmq_message_is_system_name(const char *name);

/* What of it cannot be, and why. */
struct message_refusal {
    enum code code;
    const char *why;
};

/* Slices of `out` point into the message and the arena. False: it is refused. */
bool rocketmq_message_read(struct rocketmq_call *c, const Rmq__Message *message,
                           struct op_send_entry *out, struct message_refusal *refusal);

/* With gRPC, the same for each attempt to send this message, which has properties. In the
 * arena. */
struct slice rocketmq_message_dedup_id(struct rocketmq_call *c, const Rmq__Message *m);

/* For a consumer that asked for `topic`. Gives NULL when there is no memory. The caller adds
 * the receipt. */
Rmq__Message *rocketmq_message_show(struct rocketmq_call *c, const struct op_message *m,
                                    Rmq__Resource *topic);

/* Add to a message from rocketmq_message_show. False: out of memory. */
bool rocketmq_message_add_property(struct rocketmq_call *c, Rmq__Message *out,
                                   const char *name, const char *value);
/* The rocketmq_producer_id of a transactional message's sender; 0: it is not known. */
uint32_t rocketmq_message_sender(struct rocketmq_call *c, const struct op_message *m);
/* The id of a prepared message, as the CLI writes it. */
char *rocketmq_transaction_id(struct rocketmq_call *c, struct message_id id);

/* The id that clients know a message by, if its producer gave it none. */
char *rocketmq_message_id_text(struct rocketmq_call *c, struct message_id id);

#endif
