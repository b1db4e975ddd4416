/* lane.h: the offsets of a push consumer, as numbers for leases.
 *
 * A client pulls each queue of a route by offset, and commits its lowest unfinished offset. A
 * lane is one connection, group, topic and queue id. It numbers the messages that it delivers,
 * and keeps their receipts until a commit passes them.
 *
 * A commit may ack only what the client has got. Three rules ensure that:
 *  - A pull below `next` shows that a response was lost. Its messages are released.
 *  - A lane starts above every offset that the client has named. A commit that stems from another
 *    connection or gateway is then outside its range, and is ignored.
 *  - No number is used twice. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_LANE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_LANE_H

#include "broker/gateway/doors/rocketmq/remoting/port.h"

/* Larger offsets of a client are rejected, so that a lane's own never overflow. */
#define LANE_OFFSET_MAX (INT64_MAX - (INT64_C(1) << 48))

struct lane_entry {
    int64_t offset;
    uint64_t physical_offset; /* unique in this gateway; request 36 names it */
    int64_t renewed_ms;
    uint32_t failures;
    bool
        from_held; /* it is leased in the queue that held messages for the first group */
    uint8_t receipt_len;
    uint8_t receipt[LIMIT_RECEIPT];
};

struct lane {
    struct remoting_connection *connection;
    struct lane *prev, *next;
    char group[REMOTING_NAME_BYTES],
        topic[REMOTING_NAME_BYTES]; /* as the client writes them */
    int64_t queue_id;
    char queue[LIMIT_QUEUE_NAME + 1], held_queue[LIMIT_QUEUE_NAME + 1];
    char token[ACCESS_KEY_SECRET_BYTES]; /* of the latest pull */
    bool in_order;                       /* the client has locked it */
    int64_t heard_ms;
    int64_t pause_ms; /* how long the next pull waits while there are entries */
    uint32_t acked,
        acked_before; /* in the period of `acked_ms`, and in the one before */
    int64_t acked_ms;

    int64_t start_offset, next_offset;
    struct op_buffer entries; /* struct lane_entry, by offset */
    struct remoting_request *pull;
};

/* NULL: there is none. */
struct lane *lane_find(const struct remoting_connection *connection, const char *group,
                       const char *topic, int64_t queue_id);
/* Find or add it, and note that the client uses it. NULL: the request was rejected. */
struct lane *lane_open(struct remoting_request *r, const char *group, const char *topic,
                       int64_t queue_id);
/* Free it. Without `release`, its leases expire. */
void lane_close(struct lane *lane, bool release);

uint32_t lane_count(const struct lane *lane);
/* How many messages the client has lately finished in a tenth of a second. */
uint32_t lane_pace(struct lane *lane, int64_t now_ms);
/* Abandon the pull that waits, if any. It then ends without messages. */
void lane_end_pull(struct lane *lane);
/* Release all messages, and go on above `offset` and every earlier number. */
void lane_restart(struct lane *lane, int64_t offset);
/* Ack the messages below `offset`. */
void lane_commit(struct lane *lane, int64_t offset);
/* Apply the offsets of a pull; `commit` is 0 if it has none. */
void lane_resume(struct lane *lane, int64_t offset, int64_t commit);
/* Make room for `count` calls of lane_add. False: out of memory. */
bool lane_reserve(struct lane *lane, uint32_t count);
/* The entry is borrowed until the lane next changes. */
const struct lane_entry *lane_add(struct lane *lane, const struct op_message *m);
/* Remove the entry with this physical offset, so that no commit acks it. False: there is none. */
bool lane_take(struct lane *lane, uint64_t physical_offset, struct lane_entry *out);
struct slice lane_queue_of(const struct lane *lane, const struct lane_entry *entry);

/* Renew leases, and close the lanes that the client has dropped. */
void lanes_tick(struct remoting_connection *connection, int64_t now_ms);
bool lanes_have_messages(const struct remoting_connection *connection);

#endif
