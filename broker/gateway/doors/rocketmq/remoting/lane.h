/* lane.h: the offsets of a consumer, as numbers for leases.
 *
 * A client pulls each queue of a route by offset, and commits its lowest unfinished offset. A
 * lane is one client, group, topic and queue id. It numbers the messages that it delivers,
 * and keeps their receipts until a commit passes them.
 *
 * A commit may ack only what the client has got. Three rules ensure that:
 *  - A pull below `next` shows that a response was lost. Its messages are released.
 *  - A lane starts above every offset that the client has named. A commit that stems from another
 *    lane or gateway is then outside its range, and is ignored.
 *  - No number is used twice.
 *
 * Lanes start at random offsets. So an offset identifies its client on a new connection, long
 * before the next heartbeat (resume.h). Its range tells any gateway the kind of the consumer. */
#ifndef HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_LANE_H
#define HF_BROKER_GATEWAY_DOORS_ROCKETMQ_REMOTING_LANE_H

#include "broker/gateway/doors/rocketmq/consumers.h"
#include "broker/gateway/doors/rocketmq/remoting/port.h"

#define LANES_MAX 4096u /* of one connection */
/* Larger offsets of a client are rejected, so that a lane's own never overflow. */
#define LANE_OFFSET_MAX (INT64_MAX - (INT64_C(1) << 48))

/* Where the ranges begin. Release 0.4.0 used the first for every kind. */
#define LANE_RANGE_ORDERLY   (INT64_C(1) << 60)
#define LANE_RANGE_SHARED    (INT64_C(4) << 60)
#define LANE_RANGE_BROADCAST (INT64_C(6) << 60)

/* All but the first receive by partition, one message group at a time. */
enum lane_kind {
    LANE_CONCURRENT,
    LANE_ORDERLY, /* the client has locked it, and gives it one thread */
    LANE_PULL,
    LANE_BROADCAST
};

struct lane_entry {
    int64_t offset;
    /* The number of the publish, which its producer got too. Request 36 names it, with the group. */
    uint64_t physical_offset;
    int64_t added_ms, renewed_ms;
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
    char token[ACCESS_KEY_SECRET_BYTES]; /* of the latest request */
    enum lane_kind kind;
    bool unlocked;              /* the client has stopped working on it */
    struct net_address address; /* at which the client reaches this gateway */
    int64_t heard_ms;
    int64_t pause_ms; /* how long the next pull waits while there are entries */
    uint32_t acked,
        acked_before; /* in the period of `acked_ms`, and in the one before */
    int64_t acked_ms;

    int64_t committed_ms,
        commit_gap_ms; /* its last ack, and the time since the one before */

    /* pull.c */
    bool has_pulled; /* so `consumer` is set */
    struct consumer_key consumer;
    bool
        may_choose; /* Until its first commit, a pull from 0 asks for the topic's history. */
    int64_t turn_ms;     /* since when it has its message group */
    bool has_partition;  /* that group is a partition, not a key of the sender */
    bool run_ended;      /* that group is unlikely to get more messages */
    bool standby;        /* another pull consumer serves this queue id */
    int64_t ranked_ms;   /* when that was decided */
    int32_t pull_opaque; /* of its latest pull */
    bool reconnected;    /* since that pull */

    /* progress.c */
    uint32_t finished; /* entries that are done, but not committed */
    uint32_t appetite; /* messages that keep the client's threads busy; 0: unknown */
    int64_t question_ms, question_gap_ms;
    int64_t question_offset; /* pulled_offset at that time */

    int64_t start_offset, committed_offset, pulled_offset, next_offset;
    struct op_buffer entries; /* struct lane_entry, by offset */
    struct remoting_request *pull;
};

/* NULL: there is none. */
struct lane *lane_find(const struct remoting_connection *connection, const char *group,
                       const char *topic, int64_t queue_id);
/* Find it or add one of this kind, and note that the client uses it. NULL: the request was rejected. */
struct lane *lane_open(struct remoting_request *r, const char *group, const char *topic,
                       int64_t queue_id, enum lane_kind kind);
/* Free it. Without `release`, its leases expire. */
void lane_close(struct lane *lane, bool release);

uint32_t lane_count(const struct lane *lane);
uint32_t lane_count_below(const struct lane *lane, int64_t offset);
/* Is it one of this lane's numbers? Accepts NULL. */
bool lane_owns(const struct lane *lane, int64_t offset);
bool lane_has_login(const struct lane *lane, const struct remoting_request *r);
/* Whether other consumers may count on it: it pulls, and the cluster does not deny it. Accepts NULL. */
bool lane_may_receive(const struct lane *lane);
/* The receipt of the last entry, which must exist. Borrowed until the lane next changes. */
struct slice lane_last_receipt(const struct lane *lane);
void lane_release(struct lane *lane);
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
/* The latest entry with this physical offset, or NULL. It is borrowed until the lane next changes. */
const struct lane_entry *lane_find_entry(const struct lane *lane,
                                         uint64_t physical_offset);
/* Remove one of its entries, so that no commit acks it. */
struct lane_entry lane_take(struct lane *lane, const struct lane_entry *entry);
struct slice lane_queue_of(const struct lane *lane, const struct lane_entry *entry);

/* Renew leases, and close the lanes that the client has dropped. */
void lanes_tick(struct remoting_connection *connection, int64_t now_ms);
bool lanes_have_messages(const struct remoting_connection *connection);

#endif
