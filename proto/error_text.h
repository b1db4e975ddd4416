/* error_text.h: the error of a failed delivery, which is often a stack trace.
 *
 * Languages put the exception at either end of a trace, so a long text loses its middle.
 * Nodes store what error_text_shorten returns, and select by the hashes of error_text_line and
 * error_text_mask: a change to these needs a cluster level. */
#ifndef HF_PROTO_ERROR_TEXT_H
#define HF_PROTO_ERROR_TEXT_H

#include "proto/slice.h"

#define ERROR_TEXT_MARK     "\n[... truncated ...]\n"
#define ERROR_TEXT_ID_BYTES 8u
#define ERROR_TEXT_SUMMARY  200u

/* The start of `text`: at most `max` bytes, and no half of a UTF-8 character. */
struct slice error_text_head(struct slice text, uint32_t max);

/* `text` if it has at most `max` bytes. Otherwise both its ends around ERROR_TEXT_MARK,
 * written to the `max` bytes of `room`. */
struct slice error_text_shorten(struct slice text, uint32_t max, uint8_t *room);

/* Take the next line from *rest, without trailing white space. */
struct slice error_text_next_line(struct slice *rest);
/* Whether the line is that of ERROR_TEXT_MARK. */
bool error_text_is_mark(struct slice line);
/* Whether the line belongs to a stack trace of Java, JavaScript or Go. */
bool error_text_begins_trace(struct slice line);

/* The last line of `text` that is not indented, or the last before such a trace. It names an error
 * that has no exception (error_name.h). */
struct slice error_text_line(struct slice text);
/* At most ERROR_TEXT_SUMMARY bytes of the line that names the error. Of a command's output, that is
 * the last line. */
struct slice error_text_summary(struct slice text);

/* A line with `*` in place of its numbers, ids and addresses, so that similar errors are equal.
 * The name of an exception and a status or error code are kept, because they tell errors apart.
 * The result is written to `room`, which needs as many bytes as the line has. */
struct slice error_text_mask(struct slice line, uint8_t *room);
/* The same, but it also keeps a status code in quotes or before a comma. */
struct slice error_text_mask_name(struct slice line, uint8_t *room);

uint64_t error_text_hash(struct slice text);

#endif
