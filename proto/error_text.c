/* error_text.c: see error_text.h. */
#include "proto/error_text.h"

#include "proto/check.h"
#include "proto/error_name.h"
#include "proto/fnv.h"

#include <string.h>

#define MARK_BYTES       ((uint32_t)sizeof ERROR_TEXT_MARK - 1u)
#define ERROR_CODE_BYTES 16u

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

struct slice error_text_next_line(struct slice *rest)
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

bool error_text_is_mark(struct slice line)
{
    return slice_equal(line, slice_of(&ERROR_TEXT_MARK[1], MARK_BYTES - 2));
}

bool error_text_begins_trace(struct slice line)
{
    return begins_with(line, "\tat ") || begins_with(line, "    at ") ||
           begins_with(line, "goroutine ");
}

struct slice error_text_line(struct slice text)
{
    struct slice found = slice_text("");

    while (text.len > 0) {
        struct slice line = error_text_next_line(&text);

        if (found.len > 0 && error_text_begins_trace(line)) {
            break;
        }
        if (!error_text_is_mark(line)) {
            found =
                line.len > 0 && (found.len == 0 || line.data[0] > ' ') ? line : found;
        } else if (text.len > 0 && !begins_with(found, "Traceback ")) {
            (void)error_text_next_line(&text); /* its start is missing */
        }
    }
    return found;
}

struct slice error_text_summary(struct slice text)
{
    const struct error_name name = error_name_of(text);

    return error_text_head(name.kind == DETAIL_OUTPUT ? name.detail : name.exception,
                           ERROR_TEXT_SUMMARY);
}

/* ---- masking; <ctype.h> is not used, because it depends on the locale ---- */

static bool is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

static bool is_letter(uint8_t byte)
{
    return (byte | 0x20) >= 'a' && (byte | 0x20) <= 'z';
}

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != 0 && strchr(set, byte) != NULL;
}

static bool is_word_byte(uint8_t byte)
{
    return is_digit(byte) || is_letter(byte) || byte == '_';
}

static struct slice rest_from(struct slice text, uint32_t at)
{
    return slice_of(text.data + at, text.len - at);
}

/* The word at the start of `text`. It includes the punctuation inside a decimal, a time, a UUID or
 * an address, and the whole of a URL. */
static struct slice first_word(struct slice text, bool *varies)
{
    uint32_t len = 0;
    bool is_url = false;

    *varies = false;
    for (uint32_t at = 0; at < text.len; at++) {
        const uint8_t byte = text.data[at];

        is_url = is_url || (byte == ':' && begins_with(rest_from(text, at), "://"));
        if (is_word_byte(byte)) {
            *varies = *varies || is_url || is_digit(byte) ||
                      (at > 0 && text.data[at - 1] == '@');
            len = at + 1;
        } else if (is_url ? byte <= ' ' || is_one_of(byte, "\"'<>")
                          : !is_one_of(byte, ".-:@+")) {
            break;
        }
    }
    return slice_of(text.data, len);
}

static bool ends_with_word(struct slice text, const char *lower_case)
{
    const size_t len = strlen(lower_case);

    for (size_t i = 0; i < len; i++) {
        if (text.len < len || (text.data[text.len - len + i] | 0x20) != lower_case[i]) {
            return false;
        }
    }
    return true;
}

/* As in "psycopg2.errors.UniqueViolation: ..." or "... raised S3UploadError". */
static bool is_exception(struct slice word, bool is_first, struct slice after)
{
    bool has_capital = false;

    for (uint32_t i = 0; i < word.len; i++) {
        if (is_one_of(word.data[i], "-:@+/")) {
            return false;
        }
        has_capital = has_capital || (word.data[i] >= 'A' && word.data[i] <= 'Z');
    }
    return has_capital && is_letter(word.data[0]) &&
           (ends_with_word(word, "error") || ends_with_word(word, "exception") ||
            (is_first && begins_with(after, ":") &&
             memchr(word.data, '.', word.len) != NULL));
}

/* As in "E1234" or "ORA-00942: table does not exist", at the start of a line. */
static bool is_error_code(struct slice word, struct slice after)
{
    bool is_upper_case = true;

    for (uint32_t i = 0; i < word.len; i++) {
        if (is_one_of(word.data[i], ".:@/")) {
            return false;
        }
        is_upper_case = is_upper_case && (word.data[i] < 'a' || word.data[i] > 'z');
    }
    return is_letter(word.data[0]) && word.len <= ERROR_CODE_BYTES &&
           (after.len == 0 || (is_upper_case && begins_with(after, ":")));
}

/* As in "550 mailbox full", "send failed: 550 mailbox full", "HTTP 503" or "exit status 2". */
static bool is_status_code(struct slice word, struct slice before, struct slice after,
                           bool may_be_quoted)
{
    static const char *const labels[] = {"status", "code",     "error",    "errno",
                                         "signal", "returned", "answered", "http"};
    bool begins_clause = before.len == 0;

    for (uint32_t i = 0; i < word.len; i++) {
        if (i == 3 || !is_digit(word.data[i])) {
            return false;
        }
    }
    while (before.len > 0 && is_one_of(before.data[before.len - 1],
                                       may_be_quoted ? " :=(['\"" : " :=([")) {
        begins_clause = begins_clause || before.data[before.len - 1] == ':';
        before.len--;
    }
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        if (ends_with_word(before, labels[i])) {
            return true;
        }
    }
    return begins_clause && word.len == 3 && word.data[0] >= '3' &&
           word.data[0] <= '5' &&
           (begins_with(after, " ") || (may_be_quoted && begins_with(after, ",")));
}

static struct slice mask(struct slice line, bool may_be_quoted, uint8_t *room)
{
    uint32_t len = 0;

    for (uint32_t at = 0; at < line.len;) {
        struct slice word = slice_of(line.data + at, 1);
        struct slice after;
        bool varies = false;

        if (is_word_byte(line.data[at])) {
            word = first_word(rest_from(line, at), &varies);
        }
        after = rest_from(line, at + word.len);
        if (varies && !is_exception(word, at == 0, after) &&
            !(at == 0 && is_error_code(word, after)) &&
            !is_status_code(word, slice_of(line.data, at), after, may_be_quoted)) {
            room[len++] = '*';
        } else {
            memcpy(room + len, word.data, word.len);
            len += word.len;
        }
        at += word.len;
    }
    return slice_of(room, len);
}

struct slice error_text_mask(struct slice line, uint8_t *room)
{
    return mask(line, false, room);
}

struct slice error_text_mask_name(struct slice line, uint8_t *room)
{
    return mask(line, true, room);
}

uint64_t error_text_hash(struct slice text)
{
    return fnv_add(FNV_START, text.data, text.len);
}
