/* charge.h: how many bytes a queue or topic counts towards a budget (budget.h).
 *
 * A charge must be the same on every node and cheap to know, so it is computed from counters and
 * not from pages on disk. The prices below are about the size of the records, with their keys.
 * docs/operations/teams.md lists them, and they decide results, so a change needs a new level.
 *
 * To charge a new kind of data, keep a counter for it in the queue, call queue_changed when that
 * changes, and add one term to queue_charged_bytes. If a purge removes the data, the term belongs
 * in queue_purgeable_bytes instead.
 *
 * Records from before level 7 were never counted, so whatever is counted one by one has a mark: a
 * slot's `side_bytes`, the version of a dedup id, and a bit in a group's rate bucket. Rules and
 * subscriptions are few, and are counted when the state is opened.
 *
 * A copy of a published message is charged in full, although several copies share one body. So
 * originals need no charge of their own. */
#ifndef HF_RAFTLOG_CHARGE_H
#define HF_RAFTLOG_CHARGE_H

#include "raftlog/machine/state.h"

/* Each of these is charged in addition to the texts that a user gives it. */
#define CHARGE_MESSAGE_BYTES 256U
#define CHARGE_FIELD_BYTES   64U /* A tag, key, group, ttl or other field of a message. */
#define CHARGE_RECORD_BYTES                                                            \
    128U /* A dedup id, a group's bucket, or a dead-letter move. */
#define CHARGE_RULE_BYTES         512U
#define CHARGE_SUBSCRIPTION_BYTES 512U
#define CHARGE_TOPIC_BYTES        512U
#define CHARGE_BUNDLE_BYTES       512U
#define CHARGE_QUEUE_BYTES        2048U
#define CHARGE_PUSH_TARGET_BYTES  4096U

/* The part of queue_charged_bytes that a purge of the whole queue removes. */
uint64_t queue_purgeable_bytes(const struct queue *q);
/* Its parts for acked messages and for the others. They share `side_bytes` by their number. */
uint64_t queue_retained_bytes(const struct queue *q);
uint64_t queue_backlog_bytes(const struct queue *q);
/* Everything that is stored for a queue, or for a topic's timers or prepared messages. */
uint64_t queue_charged_bytes(const struct queue *q);

struct charge charge_of_queue(const struct queue *q);
struct charge charge_of_topic(uint32_t labels_bytes);
/* What a definition adds when it grows from `before` to `after` bytes; nothing if it shrinks. */
struct charge charge_of_growth(uint64_t before, uint64_t after);

/* What the fields of this message add to its slot's `side_bytes`. */
uint32_t charge_of_fields(const struct op_send_entry *e);
/* The same for one field, which may be absent. */
uint32_t charge_of_field(struct slice field);
/* What a queue's charge grows by when it stores this message, without a record of its dedup id. */
uint64_t charge_of_entry(const struct op_send_entry *e);
/* The same for a stored message. */
uint64_t charge_of_message(const struct slot *slot);

/* What a slot adds to its queue's `side_bytes` while it is stored. */
static inline uint32_t charge_of_slot(const struct slot *slot)
{
    return slot->side_bytes != 0 ? (uint32_t)slot->side_bytes + slot->error_len : 0;
}

/* Change the `side_bytes` of a slot that is not stored now. This does nothing below level 7. */
void charge_change_slot(const struct machine *m, struct slot *slot, int64_t bytes);
/* Call this just before a slot is encoded and stored. It may shorten the slot's error. */
void charge_slot_stored(struct machine *m, struct queue *q, struct slot *slot);

/* Count the rules and subscriptions of all queues, after these are loaded. */
void charge_load(struct machine *m);
/* Check the counters of dedup ids, buckets, rules and subscriptions, and I33. Returns HF_E_CORRUPT
 * with the reason in `why`. */
int charge_verify(struct machine *m, struct store_view *view, char *why, size_t size);

#endif
