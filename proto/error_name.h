/* error_name.h: the name of an error, by which failed jobs are grouped.
 *
 * An error is named after its exception. Programs often wrap different errors in one exception with
 * a fixed text, so the name also has the root cause. A text without a stack trace, such as a
 * command's stderr, is named after its last line.
 *
 * The full name also has the further lines of the exception, because libraries such as pydantic and
 * zod name the faulty field there. A command may log an exception, go on, and fail for another reason.
 * Its later lines cannot be told from those of the exception, so they count too. That may split a
 * group, which costs the operator a second command. Merging two would let one command delete both.
 *
 * The clients put the exception first, and then a line "caused by ..." for each cause, because a
 * long text loses its middle. Commands select by these names, so a change needs a cluster level.
 * The console's errorLine in page/format.js follows the same rules for the exception. */
#ifndef HF_PROTO_ERROR_NAME_H
#define HF_PROTO_ERROR_NAME_H

#include "proto/limits.h"
#include "proto/slice.h"

#define ERROR_NAME_BYTES (2U * LIMIT_ERROR + 16U)
#define ERROR_NAME_LINES 64U

enum error_detail {
    DETAIL_CAUSE,  /* The root cause. */
    DETAIL_OUTPUT, /* The last line of a command's output. */
    DETAIL_REST /* The last line of an exception whose first only introduces the others. */
};

/* The lines of an exception after its first. Of more than ERROR_NAME_LINES, those before the last
 * are left out. */
struct error_lines {
    struct slice line[ERROR_NAME_LINES];
    uint32_t count;
};

/* All texts are parts of the error's text. */
struct error_name {
    struct slice exception; /* Its first line. */
    struct slice detail;    /* It is empty if it would add nothing. */
    enum error_detail kind;
    struct error_lines further;
};

struct error_name error_name_of(struct slice text);

/* The exception and its detail as one line, written to `room`. With `masked`, similar errors get the
 * same line. */
struct slice error_name_write(const struct error_name *name, bool masked,
                              uint8_t room[ERROR_NAME_BYTES]);
/* The same for the full name. */
struct slice error_name_write_full(const struct error_name *name, bool masked,
                                   uint8_t room[ERROR_NAME_BYTES]);

#endif
