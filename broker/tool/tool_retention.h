/* tool_retention.h: say what a new retention does to the messages that a queue has. */
#ifndef HF_BROKER_TOOL_RETENTION_H
#define HF_BROKER_TOOL_RETENTION_H

#include "proto/holdfast.h"

#include <stdio.h>

/* The retention among these attributes; 0: there is none, or it is no limit. */
int64_t retention_ms_of(const struct hf_attribute *attributes, size_t count);

/* `queue` is the queue before `changes`. Prints nothing unless they shorten the retention
 * of a queue that has ready or parked messages. */
void retention_warn(FILE *out, const struct hf_queue *queue,
                    const struct hf_attribute *changes, size_t count);

#endif
