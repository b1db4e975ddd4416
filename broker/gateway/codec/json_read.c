/* json_read.c: see json_read.h.
 *
 * jansson reads a string one byte at a time, which is slow for the body of a message. Long
 * strings are therefore decoded here. jansson parses an outline of the text, with a placeholder for
 * each of them, and the placeholders in its tree are then replaced. If any step fails, jansson
 * parses the original text, so every error has its wording and its position from there. */
#include "broker/gateway/codec/json_read.h"

#include "broker/gateway/codec/json_write.h"
#include "broker/message/text.h"
#include "proto/byte_order_mark.h"
#include "proto/encoding.h"

#include <stdio.h>

/* A placeholder has this length, and every other string value of an outline is shorter. So a
 * client cannot forge one. */
#define LONG_STRING_BYTES 64u
/* A shorter text gains too little from an outline. */
#define LONG_TEXT_BYTES 256u
/* The length of an escape such as \u00fc. */
#define UNIT_BYTES 6u

struct outline {
    struct op_buffer text;
    struct op_buffer strings; /* the long strings, decoded, one after the other */
    bool allow_nul;
};

/* A placeholder is this struct in hexadecimal, padded with spaces. */
struct place {
    uint32_t offset, len; /* in outline.strings */
};

static struct slice rest_of(struct slice text, size_t at)
{
    return slice_of(text.data + at, text.len - at);
}

/* Read the UTF-16 code unit of a \u escape. False: the text does not start with one. */
static bool read_unit(struct slice text, uint32_t *unit)
{
    uint8_t bytes[2];

    if (text.len < UNIT_BYTES || memcmp(text.data, "\\u", 2) != 0 ||
        !encoding_from_hex(slice_of(text.data + 2, 4), bytes)) {
        return false;
    }
    *unit = (uint32_t)bytes[0] << 8 | bytes[1];
    return true;
}

size_t json_read_escape(struct slice text, uint32_t *code)
{
    static const uint8_t signs[256] = {
        ['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
        ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};
    uint32_t low;

    if (text.len >= 2 && text.data[0] == '\\' && signs[text.data[1]] != 0) {
        *code = signs[text.data[1]];
        return 2;
    }
    if (!read_unit(text, code)) {
        return 0;
    }
    if ((*code & 0xfc00) != 0xd800 || !read_unit(rest_of(text, UNIT_BYTES), &low) ||
        (low & 0xfc00) != 0xdc00) {
        return UNIT_BYTES;
    }
    *code = 0x10000 + ((*code - 0xd800) << 10) + (low - 0xdc00);
    return (size_t)2 * UNIT_BYTES;
}

/* Write a character as UTF-8, and return its length. */
static size_t write_character(uint32_t code, uint8_t *out)
{
    static const uint8_t first[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t len = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;

    for (size_t i = len - 1; i > 0; i--) {
        out[i] = (uint8_t)(0x80 | (code & 0x3f));
        code >>= 6;
    }
    out[0] = (uint8_t)(first[len] | code);
    return len;
}

/* Append the string that stands between two quotes. False: it is invalid, or memory is short. */
static bool decode_string(struct outline *o, struct slice text)
{
    /* No escape is shorter than the character that it stands for. */
    uint8_t *out = op_buffer_reserve(&o->strings, text.len);

    if (out == NULL || !text_fits(TEXT_UTF8, text)) {
        return false;
    }
    for (size_t at = 0; at < text.len;) {
        uint32_t code;
        size_t len;

        if (text.data[at] == '\\') {
            len = json_read_escape(rest_of(text, at), &code);
            if (len == 0 || json_is_surrogate(code) || (code == 0 && !o->allow_nul)) {
                return false;
            }
            out += write_character(code, out);
        } else {
            len = json_plain_bytes((const char *)text.data + at, text.len - at);
            if (len == 0) {
                return false;
            }
            memcpy(out, text.data + at, len);
            out += len;
        }
        at += len;
    }
    o->strings.len = (size_t)(out - o->strings.data);
    return true;
}

static bool append_placeholder(struct outline *o, struct slice string)
{
    struct place place = {.offset = (uint32_t)o->strings.len};
    char placeholder[LONG_STRING_BYTES];
    size_t digits;

    if (!decode_string(o, string)) {
        return false;
    }
    place.len = (uint32_t)o->strings.len - place.offset;
    digits = encoding_to_hex(slice_of(&place, sizeof place), placeholder);
    memset(placeholder + digits, ' ', sizeof placeholder - digits);
    op_buffer_append(&o->text, placeholder, sizeof placeholder);
    return true;
}

/* Does a colon follow the string that ends at `end`? */
static bool is_key(struct slice text, size_t end)
{
    size_t at = end + 1;

    while (at < text.len && text.data[at] <= ' ') {
        at++;
    }
    return at < text.len && text.data[at] == ':';
}

/* False: the text has no long string or an invalid one, or memory is short. */
static bool outline_write(struct outline *o, struct slice text)
{
    size_t copied = 0;

    for (size_t at = 0; at < text.len; at++) {
        size_t start = at + 1;

        if (text.data[at] != '"') {
            continue;
        }
        at = json_string_end(text, at);
        if (at - start >= LONG_STRING_BYTES && !is_key(text, at)) {
            op_buffer_append(&o->text, text.data + copied, start - copied);
            if (!append_placeholder(o, slice_of(text.data + start, at - start))) {
                return false;
            }
            copied = at;
        }
    }
    if (copied == 0) {
        return false;
    }
    op_buffer_append(&o->text, text.data + copied, text.len - copied);
    return !o->text.failed;
}

/* False: memory is short. jansson's parser has limited the depth. */
static bool replace_placeholders(const struct outline *o, json_t *value)
{
    struct place place;

    if (json_string_length(value) == LONG_STRING_BYTES) {
        return encoding_from_hex(slice_of(json_string_value(value), 2 * sizeof place),
                                 (uint8_t *)&place) &&
               json_string_setn_nocheck(
                   value, (const char *)o->strings.data + place.offset, place.len) == 0;
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        if (!replace_placeholders(o, json_array_get(value, i))) {
            return false;
        }
    }
    for (void *at = json_object_iter(value); at != NULL;
         at = json_object_iter_next(value, at)) {
        if (!replace_placeholders(o, json_object_iter_value(at))) {
            return false;
        }
    }
    return true;
}

/* Gives the value, or returns NULL if jansson must parse the original text. */
static json_t *read_by_outline(struct slice text, size_t flags)
{
    struct outline o = {.allow_nul = (flags & JSON_ALLOW_NUL) != 0};
    json_t *value = NULL;

    if (text.len >= LONG_TEXT_BYTES && outline_write(&o, text)) {
        value = json_memory_load((const char *)o.text.data, o.text.len, flags, NULL);
    }
    if (value != NULL && !replace_placeholders(&o, value)) {
        json_decref(value);
        value = NULL;
    }
    op_buffer_done(&o.text);
    op_buffer_done(&o.strings);
    return value;
}

json_t *json_read(struct slice text, size_t flags, json_error_t *error)
{
    const size_t mark = byte_order_mark_utf8_len(text.data, text.len);

    if (mark > 0) {
        text = rest_of(text, mark);
    }
    if (!json_count_exceeds(text, JSON_VALUES_MAX)) {
        json_t *value = read_by_outline(text, flags);

        return value != NULL
                   ? value
                   : json_memory_load((const char *)text.data, text.len, flags, error);
    }
    if (error != NULL) {
        *error = (json_error_t){.line = -1, .column = -1};
        (void)snprintf(error->text, sizeof error->text, "it has more than %u values",
                       JSON_VALUES_MAX);
    }
    return NULL;
}
