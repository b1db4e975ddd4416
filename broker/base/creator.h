/* creator.h: which queues a protocol of the gateway created for its own use.
 *
 * Such a queue gets the label CREATOR_LABEL when it is created. Queues that SQS and MNS clients
 * create by name are ordinary queues. */
#ifndef HF_BROKER_BASE_CREATOR_H
#define HF_BROKER_BASE_CREATOR_H

#include "raftlog/rules/attribute.h"
#include "raftlog/rules/labels.h"

/* The values of the label beside CREATOR_BEANSTALK. */
#define CREATOR_MNS      "mns"
#define CREATOR_ROCKETMQ "rocketmq"

/* Does the queue hold a topic's messages for the first RocketMQ group? */
bool creator_is_held_queue(const char *name);

/* The value that the label would have on a queue that lacks it, or NULL for an ordinary queue.
 * Releases before 0.4.0 set no label. `exists` is asked about other queues. */
const char *creator_guess(const char *name, const struct queue_config *config,
                          bool (*exists)(void *ctx, const char *name), void *ctx);

#endif
