/* topic.h: topics: who subscribes, and what a publish comes to.
 *
 * `topic`, key name: u8 version = 1, 3 bytes reserved (0), u32 subscriptions,
 *     i64 created, u64 messages published. From level 2 on, if it has labels: version = 2,
 *     and they follow. If it has unrouted messages: version = 3, then u64 unrouted and the labels
 * `topicsub`, key topic, 0, u32 number of the queue: its filter ("*" = every message). From
 *     level 2 on, that of a fallback stands behind "||", which begins no filter. From level 4
 *     on, with a filter expression: "||||", u8 fallback, u16 length of the filter, the filter,
 *     the expression
 * `queuesub`, key u32 number of the queue, topic: one zero byte. From level 2 on, if the
 *     subscription has labels: a byte of 1, and they follow
 * `meta`, key 'T': u32 how many topics there are.
 *
 * Names hold no zero byte, so that the subscriptions of a topic stand together. A topic
 * and a queue may have the same name.
 *
 * I15: topicsub and queuesub mirror each other; both name a topic and a queue that are
 *      there. */
#ifndef HF_RAFTLOG_TOPIC_H
#define HF_RAFTLOG_TOPIC_H

#include "raftlog/machine/apply.h"

#define TOPIC_RECORD_BYTES 24u
#define TOPIC_LABELS_AT    32u
#define TOPIC_SUB_KEY_MAX  (LIMIT_QUEUE_NAME + 5u)

struct topic {
    uint32_t subscriptions;
    int64_t created_ms;
    uint64_t published;
    uint64_t unrouted;
    uint32_t labels_len; /* 0 = it has none */
    uint8_t labels[LIMIT_TOPIC_LABELS_BYTES];
};

/* One subscription of a topic. */
struct topic_subscription {
    struct queue *queue;
    struct slice filter; /* in the arena */
    struct slice where;  /* in the arena; absent = none */
    const struct where *compiled; /* of `where` */
    bool fallback;
    bool skippable; /* This and `skipped` are filled in by skipping_load. */
    uint64_t skipped;
    struct slice notice; /* notice.h; filled in by a publish only */
};

/* The filters of a `topicsub` record, which they borrow from. HF_E_CORRUPT. */
int topic_subscription_decode(struct slice value, struct topic_subscription *out);

int topic_decode(struct slice value, struct topic *out);
/* The size of the labels in a record of `topic`, which may be damaged. */
uint32_t topic_labels_bytes(struct slice value);
uint32_t topic_count(struct machine *m);
/* The key of a subscription in `topicsub`. */
struct slice topic_sub_key(uint8_t key[TOPIC_SUB_KEY_MAX], struct slice topic, uint32_t queue);
/* What a subscription adds to its queue's charge (charge.h); 0 if it does not exist. */
uint32_t topic_subscription_charge(struct machine *m, uint32_t queue, struct slice topic);
bool topic_find(struct machine *m, struct slice name, struct topic *out);
void topic_store(struct machine *m, struct slice name, const struct topic *t);
int topic_refuse(struct machine *m, struct slice name, struct op_error *error);

/* All of them, in the order of the numbers of their queues; at most
 * LIMIT_SUBSCRIBERS. HF_E_MEMORY_LOW: the arena is full; the store has not failed for
 * that. `compiled` is borrowed until the next call. */
int topic_subscriptions(struct machine *m, struct slice name, struct arena *arena,
                        struct topic_subscription *out, uint32_t *count);

/* The subscriber after this one, or the first for NULL. Returns NULL at the end. */
const struct queue *topic_next_subscriber(struct machine *m, struct slice name,
                                          const struct queue *after);

/* The sum of `each` over them. It gets only their filters, which are not compiled. */
uint32_t topic_sum_subscriptions(struct machine *m, struct slice name,
                                 uint32_t (*each)(const struct topic_subscription *sub));

/* Absent if it has none; borrowed from the store. */
struct slice topic_subscription_labels(struct machine *m, uint32_t queue,
                                       struct slice topic);
/* How many topics the queue subscribes to. */
uint32_t topic_count_of_queue(struct machine *m, uint32_t queue);

/* One subscription that exists, with its notice, in the machine's arena. False: the store has failed. */
bool topic_load_subscription(struct machine *m, struct slice name, const struct queue *q,
                             struct topic_subscription *out);

/* For backfill.h: give a queue a subscription without filters and labels, and take that away. */
void topic_attach(struct machine *m, struct slice name, const struct queue *q);
void topic_detach(struct machine *m, struct slice name, const struct queue *q);
/* Returns HF_OK unless the queue is detached from the topic and could not subscribe now. */
int topic_check_place(struct machine *m, struct slice name, const struct queue *q,
                      struct op_error *error);

/* The queue is deleted: it subscribes to nothing any more. */
void topic_forget_queue(struct machine *m, uint32_t queue);

#endif
