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

/* The line that names the error, as a part of `text`. Dead letters are grouped by it, because
 * the rest has addresses, times and log lines. It is the last line that is not indented, as in
 * a Python traceback or a command's stderr, or the last before a trace of Java, JavaScript or Go. */
struct slice error_text_line(struct slice text);
/* At most ERROR_TEXT_SUMMARY bytes of that line. */
struct slice error_text_summary(struct slice text);

/* A line with `*` in place of its numbers, ids and addresses, so that similar errors are equal.
 * The name of an exception and a status or error code are kept, because they tell errors apart.
 * The result is written to `room`, which needs as many bytes as the line has. */
struct slice error_text_mask(struct slice line, uint8_t *room);

uint64_t error_text_hash(struct slice text);

#endif
