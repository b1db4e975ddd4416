/* tool_frozen.h: how the CLI shows that a queue or topic is frozen. Both functions do nothing if
 * `since_ms` is 0. */
#ifndef HF_BROKER_TOOL_FROZEN_H
#define HF_BROKER_TOOL_FROZEN_H

#include "broker/tool/tool_command.h"

void tool_print_frozen(int64_t since_ms, struct hf_bytes reason);
void tool_add_frozen(json_t *json, int64_t since_ms, struct hf_bytes reason);

#endif
