/* skipping.h: subscriptions that a topic skips when their queue rejects a message (level 7).
 *
 * A publish reaches all its queues or none, so one subscriber that is full, paused, frozen or over
 * its budget stops the publisher and all other subscribers. That is wrong if the queue belongs to
 * another team. With TOPIC_SKIP, a manager of the topic marks such a subscription. Its queue
 * then misses the messages that it rejects, and the topic counts them.
 *
 * The mark has a record of its own, so that it survives a repeated TOPIC_SUBSCRIBE, and so that
 * counting does not rewrite filters or labels.
 *
 * `skipping`, key as in `topicsub` (topic.h): u64 the messages that were skipped.
 *
 * I35: each record of `skipping` belongs to a subscription. */
#ifndef HF_RAFTLOG_SKIPPING_H
#define HF_RAFTLOG_SKIPPING_H

#include "raftlog/machine/routing/topic.h"

/* Fill in `skippable` and `skipped` of the result of topic_subscriptions. */
void skipping_load(struct machine *m, struct slice topic,
                   struct topic_subscription *subs, uint32_t count);
/* Count a message that a marked subscription has missed. */
void skipping_count(struct machine *m, struct slice topic, uint32_t queue);
/* The subscription ends. */
void skipping_forget(struct machine *m, struct slice topic, uint32_t queue);

#endif
