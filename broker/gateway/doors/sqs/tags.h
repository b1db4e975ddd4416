/* tags.h: the tags of a queue, which are its labels but for those of settings.h. */
#ifndef HF_BROKER_GATEWAY_DOORS_SQS_TAGS_H
#define HF_BROKER_GATEWAY_DOORS_SQS_TAGS_H

#include "broker/gateway/doors/sqs/settings.h"

/* Check the members of `tags`, which may be NULL, and add them. */
bool sqs_tags_write(const json_t *tags, struct pairs *labels,
                    struct sqs_refusal *refusal);
/* Gives an object of texts, or NULL. */
json_t *sqs_tags_show(const struct op_queue_info *queue);

#endif
