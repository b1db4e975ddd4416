/* tool_frozen.h: how the CLI shows that a queue or topic is frozen. */
#ifndef HF_BROKER_TOOL_FROZEN_H
#define HF_BROKER_TOOL_FROZEN_H

#include "broker/tool/tool_command.h"

/* Both do nothing if `since_ms` is 0. */
void tool_print_frozen(int64_t since_ms, struct hf_bytes reason);
void tool_add_frozen(json_t *json, int64_t since_ms, struct hf_bytes reason);

/* Print a line if anything is frozen. It prints nothing if the leader does not tell. */
void tool_mention_frozen(struct tool *t);

/* The members of an exported message that hold its attributes and keys as stored, in base64. */
#define EXPORT_ATTRIBUTES "stored_attributes"
#define EXPORT_KEYS       "stored_keys"

#endif
