/* error_search.c: see error_search.h. */
#include "proto/error_search.h"

#include "proto/error_text.h"
#include "proto/slice_ops.h"

#include <string.h>

/* The kind of trace that the previous line belongs to. */
enum trace { TRACE_NONE, TRACE_FRAME, TRACE_PYTHON, TRACE_GO, TRACE_CUT };

/* Python draws a frame around the exceptions of a group. */
static struct slice without_frame(struct slice line)
{
    uint32_t at = 0;

    while (at < line.len && line.data[at] == ' ') {
        at++;
    }
    const struct slice rest = slice_of(line.data + at, line.len - at);

    return at > 0 && slice_starts_with(rest, slice_text("| "))
               ? slice_of(rest.data + 2, rest.len - 2)
               : line;
}

static enum trace trace_of(struct slice line, enum trace before, bool has_python_frames)
{
    line = without_frame(line);
    if (before == TRACE_GO || slice_starts_with(line, slice_text("goroutine "))) {
        return TRACE_GO;
    }
    /* The rest of the line in which a traceback was cut is probably a frame too. */
    if (has_python_frames && error_text_is_mark(line)) {
        return TRACE_CUT;
    }
    if (before == TRACE_CUT || slice_starts_with(line, slice_text("  File \"")) ||
        (before == TRACE_PYTHON && slice_starts_with(line, slice_text("  ")))) {
        return TRACE_PYTHON;
    }
    return error_text_begins_trace(line) ? TRACE_FRAME : TRACE_NONE;
}

static bool occurs_between(const uint8_t *start, const uint8_t *end, struct slice part)
{
    return memmem(start, (size_t)(end - start), part.data, part.len) != NULL;
}

bool error_search_finds(struct slice text, struct slice part)
{
    const uint8_t *start = text.data; /* Of the lines since the last trace. */
    enum trace trace = TRACE_NONE;
    bool has_python_frames = false;

    if (part.len == 0 || text.len < part.len) {
        return false;
    }
    while (text.len > 0) {
        const struct slice line = error_text_next_line(&text);

        trace = trace_of(line, trace, has_python_frames);
        has_python_frames |= trace == TRACE_PYTHON;
        if (trace != TRACE_NONE) {
            if (occurs_between(start, line.data, part)) {
                return true;
            }
            start = text.data;
        }
    }
    return occurs_between(start, text.data, part);
}
