/* json_read.h: parse JSON that a client sent, with a limit on the size of the tree.
 *
 * A request is parsed before its login is checked, so the values are counted first. */
#ifndef HF_BROKER_GATEWAY_CODEC_JSON_READ_H
#define HF_BROKER_GATEWAY_CODEC_JSON_READ_H

#include "broker/message/json_count.h"
#include "broker/message/json_memory.h"
#include "proto/slice.h"

#include <jansson.h>

/* About twice the largest request: a transaction of 256 sends, each with all attributes,
 * keys and retry settings. A test derives that size from the protocol's tables. */
#define JSON_VALUES_MAX 65536u

/* Like json_memory_load, but skips a UTF-8 byte order mark. Gives the value, or returns NULL
 * and fills *error, which may be NULL. For a text with more than JSON_VALUES_MAX values,
 * error->line is -1. */
json_t *json_read(struct slice text, size_t flags, json_error_t *error);

/* Decode the escape at the start of the text, and return its length, or 0 if there is none. A
 * surrogate pair counts as one escape. Half of a pair is decoded as it stands. */
size_t json_read_escape(struct slice text, uint32_t *code);

static inline bool json_is_surrogate(uint32_t code)
{
    return code >= 0xd800 && code <= 0xdfff;
}

#endif
