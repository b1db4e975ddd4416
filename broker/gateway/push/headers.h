/* headers.h: the headers of a push request. A list is a buffer of "Name: value" strings, each
 * followed by a zero. No value can end its line, whatever bytes a sender put into it. */
#ifndef HF_BROKER_GATEWAY_PUSH_HEADERS_H
#define HF_BROKER_GATEWAY_PUSH_HEADERS_H

#include "proto/buffer.h"
#include "proto/slice.h"

/* Percent-encodes spaces, quotes, % and every byte that is not printable ASCII. */
void push_header_add(struct op_buffer *list, const char *name, struct slice value);
void push_header_add_number(struct op_buffer *list, const char *name, int64_t value);
/* Does not encode. The value must be printable. */
void push_header_add_plain(struct op_buffer *list, const char *name,
                           struct slice value);

/* Does a line of the list begin with this text, in any case? */
bool push_headers_have(struct slice list, const char *start);
/* Only printable ASCII, spaces and tabs? */
bool push_header_is_printable(struct slice value);
/* The length of the HTTP token, such as a header's name, with which the text begins. */
size_t push_header_token_len(const char *text);
/* Does the gateway or libcurl set this header? */
bool push_header_is_reserved(struct slice name);

#endif
