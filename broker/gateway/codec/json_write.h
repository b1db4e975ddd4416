/* json_write.h: JSON values as compact text.
 *
 * The text is that of jansson's JSON_COMPACT, except that a real has its shortest form and
 * a byte that is not UTF-8 becomes U+FFFD. jansson's own writer decodes every character
 * and keeps a table of the containers that it is in, which was a quarter of the gateway's
 * instructions. */
#ifndef HF_BROKER_GATEWAY_CODEC_JSON_WRITE_H
#define HF_BROKER_GATEWAY_CODEC_JSON_WRITE_H

#include "proto/buffer.h"

#include <jansson.h>

/* Append a value that the gateway has made: a tree of a few levels.
 * NULL stands for a value that found no memory, and sets out->failed. */
void json_write(struct op_buffer *out, const json_t *value);

/* The number of bytes at the start that need no escape. Looks at eight in one step. */
size_t json_plain_bytes(const char *text, size_t len);

#endif
