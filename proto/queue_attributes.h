/* queue_attributes.h: what can be set on a queue: one table of names, types, defaults and
 * bounds, for the nodes, which check them, and the tool, which knows their units.
 * docs/attributes.md describes each; a test compares the two. */
#ifndef HF_PROTO_QUEUE_ATTRIBUTES_H
#define HF_PROTO_QUEUE_ATTRIBUTES_H

#include "proto/limits.h"

#define QUEUE_COUNT_MAX 1000000000000ll
#define QUEUE_RATE_MAX  1000000000ll

#define QUEUE_MESSAGE_BYTES_DEFAULT 262144

/* X(name, number, type, default, low, high, choices, level, help). Numbers are stored:
 * never reused. From this level of the cluster on (raftlog/level.h) it can be set. A
 * queue of before has the default, so the default of an attribute never changes; that of
 * `retention` did, and attribute.c knows both. */
#define QUEUE_ATTRIBUTE_MAP(X)                                                         \
    X(lease, 1, MS, 30000, LIMIT_LEASE_MIN_MS, LIMIT_LEASE_MAX_MS, "", 1,              \
      "lease duration for a receive that does not specify one")                        \
    X(delay, 2, MS, 0, 0, LIMIT_DELAY_HARD_MS, "", 1,                                  \
      "delay for a message that is sent without one")                                  \
    X(max_delay, 3, MS, 31536000000ll, 0, LIMIT_DELAY_HARD_MS, "", 1,                  \
      "the longest delay that a message can have")                                     \
    X(on_delay_overflow, 4, ENUM, 0, 0, 2, "refuse|clamp|deliver_now", 1,              \
      "what happens to a message whose delay exceeds max_delay")                       \
    X(max_message_bytes, 5, BYTES, QUEUE_MESSAGE_BYTES_DEFAULT, 1,                     \
      LIMIT_MESSAGE_BYTES, "", 1, "maximum size of a message's body and attributes")   \
    X(max_messages, 6, COUNT, 0, 0, QUEUE_COUNT_MAX, "", 1,                            \
      "the queue is full when it holds this many messages; 0 = no limit")              \
    X(max_bytes, 7, BYTES, 0, 0, INT64_MAX, "", 1,                                     \
      "the queue is full at this many bytes of bodies and attributes; 0 = no limit")   \
    X(retention, 8, MS, 0, 0, LIMIT_RETENTION_MAX_MS, "", 1,                           \
      "messages older than this, counted from when they first became ready, are "      \
      "removed; at least 1m, or 0 = no limit")                                         \
    X(max_failures, 9, COUNT, 0, 0, 1000000, "", 1,                                    \
      "dead-letter or park a message after this many failures; 0 = never")             \
    X(max_failures_by, 10, ENUM, 0, 0, 1, "failures|deliveries", 1,                    \
      "what max_failures counts")                                                      \
    X(max_lease_total, 11, MS, LIMIT_LEASE_MAX_MS, LIMIT_LEASE_MIN_MS,                 \
      LIMIT_LEASE_MAX_MS, "", 1,                                                       \
      "the longest a message can be held by extending its lease")                      \
    X(max_inflight, 12, COUNT, 0, 0, QUEUE_COUNT_MAX, "", 1,                           \
      "maximum number of messages leased at once; 0 = no limit")                       \
    X(strict_receipts, 13, BOOL, 0, 0, 1, "", 1,                                       \
      "reject a receipt once its lease has expired")                                   \
    X(priority_default, 14, COUNT, 8, 1, LIMIT_PRIORITY, "", 1,                        \
      "priority of a message that is sent without one; 1 goes first")                  \
    X(retry, 15, ENUM, 0, 0, 3, "exponential|fixed|linear|steps", 1,                   \
      "how the wait before a retry grows with the failures")                           \
    X(retry_initial, 16, MS, 1000, 0, LIMIT_DELAY_HARD_MS, "", 1,                      \
      "wait after the first failure")                                                  \
    X(retry_multiplier, 17, COUNT, 2, 1, 100, "", 1,                                   \
      "factor applied after each further failure (retry = exponential)")               \
    X(retry_max, 18, MS, 3600000, 0, LIMIT_DELAY_HARD_MS, "", 1,                       \
      "the longest wait before a retry; retry_initial, if that is longer")              \
    X(retry_jitter, 19, PERCENT, 20, 0, 100, "", 1,                                    \
      "random variation of each wait, in either direction")                            \
    X(dead_letter, 20, TEXT, 0, 0, LIMIT_QUEUE_NAME, "", 1,                            \
      "the dead-letter queue; if empty, failed messages are parked instead")           \
    X(retry_steps, 60, TEXT, 0, 0, LIMIT_RETRY_STEPS_TEXT, "", 1,                      \
      "the waits after the first failure, the second, ... (retry = steps), as in 1s "  \
      "10s 5m; the last one repeats")                                                  \
    X(max_inflight_per_group, 30, COUNT, 1, 1, LIMIT_BATCH, "", 1,                     \
      "how many messages of a group are leased at once; 1: one receiver at a time, "   \
      "which may take several in one receive")                                         \
    X(fair, 31, ENUM, 0, 0, 1, "none|group", 1,                                        \
      "order among groups: by priority and age, or round-robin")                       \
    X(on_group_dead, 32, ENUM, 0, 0, 1, "continue|block", 1,                           \
      "whether a group continues after a message finally fails; block parks the "      \
      "message and stops the group")                                                   \
    X(group_order, 47, ENUM, 0, 0, 1, "fifo|none", 10,                                 \
      "whether a group keeps its order; with none, a message that has failed holds "   \
      "back no other, and the limits of each group still apply")                       \
    X(priority_aging, 33, MS, 0, 0, LIMIT_DELAY_HARD_MS, "", 1,                        \
      "a waiting message gains one priority level per interval; 0 = never")            \
    X(retain_acked, 40, MS, 0, 0, LIMIT_RETENTION_MAX_MS, "", 1,                       \
      "how long acked messages are kept for replay; 0 = not at all")                   \
    X(retain_acked_bytes, 41, BYTES, 0, 0, INT64_MAX, "", 1,                           \
      "remove the oldest acked messages above this size; 0 = no limit")                \
    X(retain_acked_low_disk, 46, ENUM, 0, 0, 1, "keep|delete", 4,                      \
      "whether the oldest acked messages are removed early when disk space is low")    \
    X(on_expire, 42, ENUM, 0, 0, 1, "delete|dead_letter", 1,                           \
      "what happens to a message whose ttl or retention has expired")                  \
    X(dedup_window, 50, MS, LIMIT_DEDUP_WINDOW_DEFAULT_MS, 0, LIMIT_DEDUP_WINDOW_MS,   \
      "", 1,                                                                           \
      "how long a dedup id is remembered (dedup_mode = window); 0 = not at all. "      \
      "A change also applies to stored ids")                                           \
    X(dedup_scope, 51, ENUM, 0, 0, 1, "queue|group", 1,                                \
      "whether a dedup id is unique in the whole queue or in its group")               \
    X(dedup_mode, 52, ENUM, 0, 0, 2, "window|until_done|replace", 1,                   \
      "drop duplicates for dedup_window, drop them until the first message is done, "  \
      "or let them replace it")                                                        \
    X(max_push_back, 53, MS, 0, 0, LIMIT_DELAY_HARD_MS, "", 1,                         \
      "replacing delays a message until at most this long after its first send; 0 = "  \
      "no limit")                                                                      \
    X(wait, 21, MS, 0, 0, LIMIT_QUEUE_WAIT_MS, "", 2,                                  \
      "how long a receive waits for a message unless it specifies a wait")             \
    X(single_active_consumer, 22, BOOL, 0, 0, 1, "", 2,                                \
      "one consumer at a time gets messages; the next one takes over when it is gone") \
    X(on_full, 23, ENUM, 0, 0, 2, "refuse|dead_letter_oldest|delete_oldest", 2,        \
      "what a send does at max_messages or max_bytes; delete_oldest loses messages")   \
    X(delete_unused_after, 24, MS, 0, 0, LIMIT_RETENTION_MAX_MS, "", 2,                \
      "delete the queue when it has had no receive for this long; at least 1s, or 0 "  \
      "= never")                                                                       \
    X(delete_unused, 25, ENUM, 0, 0, 1, "if_empty|with_messages", 2,                   \
      "whether delete_unused_after also deletes a queue that holds messages")          \
    X(lease_backoff, 26, BOOL, 0, 0, 1, "", 4,                                         \
      "after an expired lease, wait as the retry policy says")                         \
    X(rate, 27, COUNT, 0, 0, QUEUE_RATE_MAX, "", 4,                                    \
      "maximum deliveries per rate_period, to all consumers together; 0 = no limit")   \
    X(rate_period, 28, MS, 1000, 1, 86400000, "", 4,                                   \
      "the period of rate and group_rate")                                             \
    X(rate_burst, 29, COUNT, 1, 1, QUEUE_RATE_MAX, "", 4,                              \
      "deliveries that rate and group_rate allow at once after an idle time")          \
    X(group_rate, 34, COUNT, 0, 0, QUEUE_RATE_MAX, "", 4,                              \
      "maximum deliveries per rate_period of each group; 0 = no limit")                \
    X(temporary, 38, BOOL, 0, 0, 1, "", 4,                                             \
      "delete the queue when it is empty and unused; any other change turns this off") \
    X(keep_finished, 35, MS, 0, 0, LIMIT_RETENTION_MAX_MS, "", 7,                      \
      "how long the status and result of a job are kept after it has ended; 0 = only " \
      "as long as retain_acked says")                                                  \
    X(max_crashes, 43, COUNT, 0, 0, 100, "", 10,                                       \
      "dead-letter or park a job that has crashed its worker this many times in a "    \
      "row while it ran alone; 0 = never")

/* X(word, attribute): what other brokers call them: SQS, beanstalkd, RabbitMQ, NATS,
 * Pub/Sub. Case, '-', '_' and '.' do not count. */
#define QUEUE_ATTRIBUTE_WORDS(X)                                                       \
    X("VisibilityTimeout", lease)                                                      \
    X("ttr", lease)                                                                    \
    X("ack_wait", lease)                                                               \
    X("ack_deadline", lease)                                                           \
    X("ReceiveMessageWaitTimeSeconds", wait)                                           \
    X("x-single-active-consumer", single_active_consumer)                              \
    X("exclusive_consumer", single_active_consumer)                                    \
    X("DelaySeconds", delay)                                                           \
    X("MessageRetentionPeriod", retention)                                             \
    X("x-message-ttl", retention)                                                      \
    X("ttl", retention)                                                                \
    X("maxReceiveCount", max_failures)                                                 \
    X("max_deliver", max_failures)                                                     \
    X("x-delivery-limit", max_failures)                                                \
    X("MaximumMessageSize", max_message_bytes)                                         \
    X("x-max-length", max_messages)                                                    \
    X("x-max-length-bytes", max_bytes)                                                 \
    X("x-overflow", on_full)                                                           \
    X("x-expires", delete_unused_after)                                                \
    X("auto_delete", delete_unused_after)                                              \
    X("maxDispatchesPerSecond", rate)                                                  \
    X("rate_limit", rate)                                                              \
    X("maxBurstSize", rate_burst)                                                      \
    X("RedrivePolicy", dead_letter)                                                    \
    X("deadLetterTargetArn", dead_letter)                                              \
    X("x-dead-letter-exchange", dead_letter)

#endif
