/* tool_level.h: the level of the cluster, for commands that adapt to it. */
#ifndef HF_BROKER_TOOL_LEVEL_H
#define HF_BROKER_TOOL_LEVEL_H

#include "proto/holdfast.h"

#include <stdbool.h>

/* Blocks for one request. False also if there is no response. */
bool tool_level_is_below(struct hf_client *client, unsigned level);

#endif
