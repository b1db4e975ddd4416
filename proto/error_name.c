/* error_name.c: see error_name.h. <ctype.h> is not used, because it depends on the locale. */
#include "proto/error_name.h"

#include "proto/error_text.h"

#include <string.h>

/* A client may have shortened a cause, at a place that depends on the ids in it. */
#define DETAIL_BYTES 120U

static bool is_capital(uint8_t byte)
{
    return byte >= 'A' && byte <= 'Z';
}

static bool is_small(uint8_t byte)
{
    return byte >= 'a' && byte <= 'z';
}

static struct slice rest_from(struct slice text, uint32_t at)
{
    return slice_of(text.data + at, text.len - at);
}

/* Remove `start` from the line. False: it does not begin with that. */
static bool take(struct slice *line, const char *start)
{
    const uint32_t len = (uint32_t)strlen(start);

    if (line->len < len || memcmp(line->data, start, len) != 0) {
        return false;
    }
    *line = rest_from(*line, len);
    return true;
}

static bool begins_with(struct slice line, const char *start)
{
    return take(&line, start);
}

static bool ends_with(struct slice text, const char *end)
{
    return text.len >= strlen(end) &&
           begins_with(rest_from(text, text.len - (uint32_t)strlen(end)), end);
}

static struct slice unindented(struct slice line)
{
    while (line.len > 0 && line.data[0] <= ' ') {
        line = rest_from(line, 1);
    }
    return line;
}

/* The class of "shop.Declined: no funds" or "Error [ERR_X]: text". Empty for any other form. */
static struct slice class_of(struct slice line)
{
    uint32_t len = 0;

    while (len < line.len && (is_capital(line.data[len]) || is_small(line.data[len]) ||
                              (len > 0 && line.data[len] != 0 &&
                               strchr("0123456789._$<>", line.data[len]) != NULL))) {
        len++;
    }
    if (len < line.len && !begins_with(rest_from(line, len), " [") &&
        !begins_with(rest_from(line, len), ": ") &&
        !slice_equal(rest_from(line, len), slice_text(":"))) {
        len = 0;
    }
    return slice_of(line.data, len);
}

/* Whether the line is an exception, even among the lines of a log or of another exception. */
static bool is_exception(struct slice line)
{
    const struct slice name = class_of(line);
    uint32_t last = name.len;

    while (last > 0 && name.data[last - 1] != '.') {
        last--;
    }
    return begins_with(line, "Exception in thread ") || begins_with(line, "panic: ") ||
           ends_with(name, "Error") || ends_with(name, "Exception") ||
           (last > 0 && last < name.len && is_capital(name.data[last]) &&
            name.len + 1 < line.len);
}

/* What is known of a text after some of its lines. */
struct reading {
    struct slice first;
    struct slice exception;
    struct slice
        last; /* The last unindented line of that exception, or before the trace. */
    struct slice cause;
    struct error_lines further;
    bool is_python;
    bool after_frame; /* A Python exception follows its frames. */
    bool after_cut;   /* The frames before a Python exception may be missing. */
    bool
        in_trace; /* The exception is known, because it precedes the causes and frames. */
    bool knows_cause; /* The list of causes before the trace has ended. */
    bool has_frames;
};

static void set_exception(struct reading *r, struct slice line)
{
    r->exception = line;
    r->further.count = 0;
}

/* The clients repeat the first line before the trace, and SQLAlchemy lists the values of its job. */
static void add_further(struct reading *r, struct slice line)
{
    if (!slice_equal(line, r->exception) && !begins_with(line, "[parameters: ")) {
        r->further.count += r->further.count < ERROR_NAME_LINES;
        r->further.line[r->further.count - 1] = line;
    }
}

static bool take_cause(struct slice *line)
{
    return take(line, "caused by: ") || take(line, "Caused by: ") ||
           take(line, "caused by ");
}

static void read_python_line(struct reading *r, struct slice line)
{
    struct slice inside = unindented(line);

    /* The exceptions of a group are drawn in a frame. */
    if (r->is_python && take(&inside, "| ")) {
        line = inside;
    }
    if (begins_with(line, "  File \"")) {
        r->after_frame = true;
    } else if (line.len > 0 && line.data[0] > ' ') {
        if (r->after_frame ||
            (r->after_cut && r->exception.len == 0 && is_exception(line))) {
            set_exception(r, line);
        }
        add_further(r, line);
        r->last = line;
        r->after_frame = false;
    }
}

static void read_other_line(struct reading *r, struct slice line)
{
    if (error_text_begins_trace(line)) {
        r->in_trace = r->has_frames = r->last.len > 0;
        return;
    }
    if (!r->in_trace && line.len > 0 && line.data[0] > ' ') {
        if (is_exception(line)) {
            set_exception(r, line);
        }
        r->last = line;
    }
    /* Everything before the frames is a part of the message, also if it is indented. */
    if (!r->has_frames && line.len > 0) {
        add_further(r, line);
    }
}

static bool begins_python(struct slice line)
{
    return ends_with(line, "Traceback (most recent call last):");
}

static void read_line(struct reading *r, struct slice line)
{
    struct slice cause = line;

    if (r->last.len > 0 && take_cause(&cause)) {
        r->cause = r->knows_cause || r->is_python ? r->cause : cause;
        r->in_trace = true;
        return;
    }
    r->knows_cause |= r->cause.len > 0 && !r->has_frames;
    if (!r->is_python && !r->has_frames && begins_python(line)) {
        r->is_python = true;
        set_exception(r, (struct slice){0});
    } else if (r->is_python) {
        read_python_line(r, line);
    } else {
        read_other_line(r, line);
    }
}

/* A line of a log, such as "INFO: start", has the form of an exception too. */
static bool may_be_exception(struct slice line)
{
    static const char *const levels[] = {"DEBUG", "INFO",    "WARN",  "WARNING",
                                         "ERROR", "Warning", "debug", "info",
                                         "warn",  "warning", "error"};
    const struct slice name = class_of(line);

    for (size_t i = 0; i < sizeof levels / sizeof levels[0]; i++) {
        if (slice_equal(name, slice_text(levels[i]))) {
            return false;
        }
    }
    return name.len > 0;
}

/* Whatever the lines before the cut have named in a Python traceback is only a cause. */
static void read_cut(struct reading *r)
{
    if (r->is_python) {
        set_exception(r, may_be_exception(r->first) ? r->first : (struct slice){0});
        r->after_frame = false;
        r->after_cut = true;
    }
}

static bool repeats(struct slice exception, struct slice cause)
{
    struct slice message = rest_from(cause, class_of(cause).len);

    if (!take(&message, ": ")) {
        message = cause;
    }
    message = error_text_head(message, DETAIL_BYTES);
    return memmem(exception.data, exception.len, message.data, message.len) != NULL;
}

/* Whether the lines after the exception may be a command's output. That is so if other output
 * precedes it, and in the error with which Node.js reports the stderr of a child process. */
static bool ends_with_output(const struct reading *r)
{
    const struct slice message = rest_from(r->exception, class_of(r->exception).len);

    return begins_with(message, ": Command failed") ||
           (r->cause.len == 0 && !slice_equal(r->first, r->exception) &&
            !begins_python(r->first));
}

struct error_name error_name_of(struct slice text)
{
    struct slice rest = text;
    struct reading r = {0};
    struct error_name name = {0};

    while (rest.len > 0) {
        const struct slice line = error_text_next_line(&rest);

        r.first = r.first.data == NULL ? line : r.first;
        if (!error_text_is_mark(line)) {
            read_line(&r, line);
        } else if (rest.len > 0) {
            read_cut(&r);
            (void)error_text_next_line(&rest); /* Its start is missing. */
        }
    }
    if (r.in_trace && !r.is_python && r.exception.len == 0) {
        set_exception(&r, r.last);
    }
    if (r.exception.len == 0 || (!r.is_python && !r.in_trace)) {
        return (struct error_name){.exception = error_text_line(text)};
    }
    name.exception = r.exception;
    name.further = r.further;
    if (r.cause.len > 0 && !repeats(r.exception, r.cause)) {
        name.detail = r.cause;
        name.kind = DETAIL_CAUSE;
    } else if (!slice_equal(r.last, r.exception) &&
               (ends_with(r.exception, ":") || ends_with_output(&r))) {
        name.detail = r.last;
        name.kind = ends_with(r.exception, ":") ? DETAIL_REST : DETAIL_OUTPUT;
    }
    return name;
}

/* Returns the number of bytes that were written. */
static uint32_t write_part(struct slice part, bool masked, uint8_t *at)
{
    part = error_text_head(part, LIMIT_ERROR);
    if (masked) {
        return error_text_mask_name(part, at).len;
    }
    if (part.len > 0) {
        memcpy(at, part.data, part.len);
    }
    return part.len;
}

/* Add a line to the `len` bytes of a name, unless its room is used up. Returns the new length. */
static uint32_t append(uint8_t room[ERROR_NAME_BYTES], uint32_t len,
                       enum error_detail kind, struct slice line, bool masked)
{
    static const char *const joints[] = {[DETAIL_CAUSE] = "; caused by ",
                                         [DETAIL_OUTPUT] = " ... ",
                                         [DETAIL_REST] = " "};
    const struct slice joint = slice_text(joints[kind]);

    line = error_text_head(line, LIMIT_ERROR);
    if (line.len == 0 || len + joint.len + line.len > ERROR_NAME_BYTES) {
        return len;
    }
    len += write_part(joint, false, room + len);
    line = slice_of(room + len, write_part(line, masked, room + len));
    return len + error_text_head(line, DETAIL_BYTES).len;
}

struct slice error_name_write(const struct error_name *name, bool masked,
                              uint8_t room[ERROR_NAME_BYTES])
{
    const uint32_t len = write_part(name->exception, masked, room);

    return slice_of(room, append(room, len, name->kind, name->detail, masked));
}

struct slice error_name_write_full(const struct error_name *name, bool masked,
                                   uint8_t room[ERROR_NAME_BYTES])
{
    struct slice before = name->exception;
    uint32_t len = write_part(before, masked, room);

    /* Any other detail is the last of the further lines. */
    if (name->kind == DETAIL_CAUSE) {
        len = append(room, len, DETAIL_CAUSE, name->detail, masked);
    }
    for (uint32_t i = 0; i < name->further.count; i++) {
        const struct slice line = name->further.line[i];
        const bool continues =
            ends_with(before, ":") || line.data[0] <= ' ' || before.data[0] <= ' ';

        len = append(room, len, continues ? DETAIL_REST : DETAIL_OUTPUT,
                     unindented(line), masked);
        before = line;
    }
    return slice_of(room, len);
}
