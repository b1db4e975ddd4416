/* tool_ineffective.h: warn of queue attributes that have no effect without another one. */
#ifndef HF_BROKER_TOOL_INEFFECTIVE_H
#define HF_BROKER_TOOL_INEFFECTIVE_H

#include "broker/tool/tool_format.h"

/* Call it after `given` was stored. It reads the queue, because the other attribute may come
 * from a policy or an earlier command. It prints nothing if the queue cannot be read.
 * `queue` is NULL for the attributes of a policy. */
void ineffective_warn(FILE *out, struct hf_client *client, const char *queue,
                      const struct hf_attribute *given, size_t count);

#endif
