/* error_text.c: see error_text.h. */
#include "proto/error_text.h"

#include "proto/check.h"

#include <string.h>

#define MARK_BYTES ((uint32_t)sizeof ERROR_TEXT_MARK - 1u)

static bool continues(uint8_t byte)
{
    return (byte & 0xc0) == 0x80;
}

struct slice error_text_head(struct slice text, uint32_t max)
{
    uint32_t len = max;

    if (text.len <= max) {
        return text;
    }
    for (unsigned back = 0; back < 3 && len > 0 && continues(text.data[len]); back++) {
        len--;
    }
    /* Four continuation bytes in a row are not UTF-8: cut anywhere. */
    return slice_of(text.data, continues(text.data[len]) ? max : len);
}

struct slice error_text_shorten(struct slice text, uint32_t max, uint8_t *room)
{
    uint32_t half = (max - MARK_BYTES) / 2;
    uint32_t tail = half;
    uint32_t head;

    CHECK(max > MARK_BYTES + 8);
    if (text.len <= max) {
        return text;
    }
    head = error_text_head(text, half).len;
    while (half - tail < 3 && continues(text.data[text.len - tail])) {
        tail--;
    }
    memcpy(room, text.data, head);
    memcpy(room + head, ERROR_TEXT_MARK, MARK_BYTES);
    memcpy(room + head + MARK_BYTES, text.data + text.len - tail, tail);
    return slice_of(room, head + MARK_BYTES + tail);
}

/* Take the next line from *rest, without trailing white space. */
static struct slice next_line(struct slice *rest)
{
    const uint8_t *end = memchr(rest->data, '\n', rest->len);
    struct slice line =
        slice_of(rest->data, end != NULL ? (size_t)(end - rest->data) : rest->len);
    uint32_t taken = line.len + (end != NULL);

    *rest = slice_of(rest->data + taken, rest->len - taken);
    while (line.len > 0 && line.data[line.len - 1] <= ' ') {
        line.len--;
    }
    return line;
}

static bool begins_with(struct slice line, const char *start)
{
    return line.len >= strlen(start) && memcmp(line.data, start, strlen(start)) == 0;
}

static bool begins_trace(struct slice line)
{
    return begins_with(line, "\tat ") || begins_with(line, "    at ") ||
           begins_with(line, "goroutine ");
}

struct slice error_text_line(struct slice text)
{
    const struct slice mark = slice_of(&ERROR_TEXT_MARK[1], MARK_BYTES - 2);
    struct slice found = slice_text("");

    while (text.len > 0) {
        struct slice line = next_line(&text);

        if (found.len > 0 && begins_trace(line)) {
            break;
        }
        if (!slice_equal(line, mark)) {
            found =
                line.len > 0 && (found.len == 0 || line.data[0] > ' ') ? line : found;
        } else if (text.len > 0 && !begins_with(found, "Traceback ")) {
            (void)next_line(&text); /* its start is missing */
        }
    }
    return found;
}

struct slice error_text_summary(struct slice text)
{
    return error_text_head(error_text_line(text), ERROR_TEXT_SUMMARY);
}

/* FNV-1a. */
uint64_t error_text_hash(struct slice text)
{
    uint64_t hash = 0xcbf29ce484222325ull;

    for (uint32_t i = 0; i < text.len; i++) {
        hash = (hash ^ text.data[i]) * 0x100000001b3ull;
    }
    return hash;
}
