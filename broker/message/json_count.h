/* json_count.h: count the values of a JSON text before it is parsed.
 *
 * jansson needs up to 230 bytes for a value that takes 3 bytes of text, so a limit on the bytes of a
 * request does not bound its memory. */
#ifndef HF_BROKER_MESSAGE_JSON_COUNT_H
#define HF_BROKER_MESSAGE_JSON_COUNT_H

#include "proto/slice.h"

/* Does the text have more than `most` values? */
bool json_count_exceeds(struct slice text, size_t most);

/* The index of the quote that closes the string opened at `at`, or text.len. */
size_t json_string_end(struct slice text, size_t at);

#endif
