/* json_write.c: see json_write.h. */
#include "broker/gateway/codec/json_write.h"

#include "broker/message/text.h"

#include <stdio.h>
#include <string.h>

#define EACH_BYTE 0x0101010101010101u

static void put(struct op_buffer *out, char sign)
{
    if (out->len < out->capacity || op_buffer_reserve(out, 1) != NULL) {
        out->data[out->len++] = (uint8_t)sign;
    }
}

/* A subtraction sets the top bit of such a byte, and of no byte if there is none. */
static bool has_byte_below(uint64_t word, uint8_t bound)
{
    return ((word - EACH_BYTE * bound) & ~word & EACH_BYTE * 0x80) != 0;
}

size_t json_plain_bytes(const char *text, size_t len)
{
    size_t at = 0;

    for (uint64_t word; len - at >= sizeof word; at += sizeof word) {
        memcpy(&word, text + at, sizeof word);
        if (has_byte_below(word, ' ') || has_byte_below(word ^ EACH_BYTE * '"', 1) ||
            has_byte_below(word ^ EACH_BYTE * '\\', 1)) {
            break;
        }
    }
    while (at < len && (uint8_t)text[at] >= ' ' && text[at] != '"' &&
           text[at] != '\\') {
        at++;
    }
    return at;
}

static void write_escape(struct op_buffer *out, char sign)
{
    static const char signs[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";
    const char *known = memchr(signs, sign, sizeof signs - 1);
    char number[8];

    put(out, '\\');
    if (known != NULL) {
        put(out, letters[known - signs]);
    } else {
        (void)snprintf(number, sizeof number, "u%04X", (uint8_t)sign);
        op_buffer_append(out, number, strlen(number));
    }
}

static void write_escaped(struct op_buffer *out, const char *text, size_t len)
{
    for (size_t at = 0; at < len; at++) {
        size_t plain = json_plain_bytes(text + at, len - at);

        op_buffer_append(out, text + at, plain);
        at += plain;
        if (at < len) {
            write_escape(out, text[at]);
        }
    }
}

static void write_text(struct op_buffer *out, const char *text, size_t len)
{
    put(out, '"');
    for (size_t at = 0; at < len; at++) {
        size_t valid = text_span(TEXT_UTF8, slice_of(text + at, len - at));

        write_escaped(out, text + at, valid);
        at += valid;
        if (at < len) {
            op_buffer_append(out, TEXT_REPLACEMENT, strlen(TEXT_REPLACEMENT));
        }
    }
    put(out, '"');
}

static void write_object(struct op_buffer *out, json_t *object)
{
    void *first = json_object_iter(object);

    put(out, '{');
    for (void *at = first; at != NULL; at = json_object_iter_next(object, at)) {
        if (at != first) {
            put(out, ',');
        }
        write_text(out, json_object_iter_key(at), json_object_iter_key_len(at));
        put(out, ':');
        json_write(out, json_object_iter_value(at));
    }
    put(out, '}');
}

static void write_array(struct op_buffer *out, const json_t *array)
{
    put(out, '[');
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (i > 0) {
            put(out, ',');
        }
        json_write(out, json_array_get(array, i));
    }
    put(out, ']');
}

/* Integers and words are left to jansson. So are reals, but with only the digits needed. */
static void write_scalar(struct op_buffer *out, const json_t *value)
{
    char text[40];
    int digits = json_is_real(value) ? text_real_digits(json_real_value(value)) : 0;
    size_t len = json_dumpb(value, text, sizeof text,
                            JSON_ENCODE_ANY | (size_t)JSON_REAL_PRECISION(digits));

    if (len == 0 || len > sizeof text) {
        out->failed = true;
    } else {
        op_buffer_append(out, text, len);
    }
}

void json_write(struct op_buffer *out, const json_t *value)
{
    if (value == NULL) {
        out->failed = true;
    } else if (json_is_string(value)) {
        write_text(out, json_string_value(value), json_string_length(value));
    } else if (json_is_object(value)) {
        write_object(out, (json_t *)(uintptr_t)value);
    } else if (json_is_array(value)) {
        write_array(out, value);
    } else {
        write_scalar(out, value);
    }
}
