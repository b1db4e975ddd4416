/* redrive.h: RedrivePolicy, where a queue sends its dead letters, and RedriveAllowPolicy,
 * whose dead letters a queue takes. Both are JSON in a text. */
#ifndef HF_BROKER_GATEWAY_DOORS_SQS_REDRIVE_H
#define HF_BROKER_GATEWAY_DOORS_SQS_REDRIVE_H

#include "broker/gateway/doors/sqs/call.h"
#include "proto/limits.h"

struct redrive {
    char queue[LIMIT_QUEUE_NAME + 1]; /* for the dead letters */
    char
        arn[ARN_PREFIX_MAX + LIMIT_QUEUE_NAME + 1]; /* of that queue, as it was given */
    int64_t count;                                  /* of deliveries before */
};

/* Read a RedrivePolicy. */
bool sqs_redrive_read(const json_t *value, struct redrive *out,
                      struct sqs_refusal *refusal);

/* Is it a RedriveAllowPolicy? */
bool sqs_redrive_check_allow(const json_t *value, struct sqs_refusal *refusal);
/* May `source` send its dead letters to the queue that has this RedriveAllowPolicy? */
bool sqs_redrive_allows(struct slice policy, struct slice source);

#endif
