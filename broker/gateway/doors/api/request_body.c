/* request_body.c: see request_body.h. jansson rejects broken characters, so reasons are
 * repaired in the text, and only after a first attempt to parse it has failed. */
#include "broker/gateway/doors/api/request_body.h"

#include "broker/gateway/codec/json_read.h"
#include "proto/byte_order_mark.h"
#include "proto/encoding.h"

#define FLAGS       (JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL)
#define REPLACEMENT "\xef\xbf\xbd"

static struct slice rest_of(struct slice text, size_t at)
{
    return slice_of(text.data + at, text.len - at);
}

/* The length of the character or escape at the start of a string's text. */
static uint32_t next_character(struct slice text, bool *broken)
{
    uint32_t code;
    uint32_t len = (uint32_t)json_read_escape(text, &code);

    if (len > 0) {
        *broken = json_is_surrogate(code);
        return len;
    }
    len = text.data[0] == '\\' && text.len > 1 ? 2 : encoding_utf8_next(text, &code);
    *broken = len == 0;
    return *broken ? 1 : len;
}

/* Append the repaired text of a string. False: it needed no repair. */
static bool append_repaired(struct op_buffer *out, struct slice text)
{
    bool repaired = false;

    while (text.len > 0) {
        bool broken;
        uint32_t len = next_character(text, &broken);

        op_buffer_append(out, broken ? (const uint8_t *)REPLACEMENT : text.data,
                         broken ? sizeof REPLACEMENT - 1 : len);
        repaired = repaired || broken;
        text = rest_of(text, len);
    }
    return repaired;
}

/* Copy the text with its reasons repaired. False: none needed a repair.
 *
 * A reason is a field of the request, of an element of a list, or of a `settle`. Any other
 * object may be a map of attributes or labels, in which "reason" is the user's data. */
static bool repair_reasons(struct slice text, struct op_buffer *out)
{
    struct slice string = {0}; /* the last one: after a colon, the key */
    uint64_t is_record = 0; /* one bit for each open object; bit 0 is the innermost */
    uint8_t before = 0;     /* the last byte that is not white space */
    bool repaired = false;
    size_t copied = 0;

    for (size_t at = 0; at < text.len; at++) {
        uint8_t c = text.data[at];

        if (c == '{') {
            is_record = is_record << 1 |
                        (before != ':' || slice_equal(string, slice_text("settle")));
        } else if (c == '}') {
            is_record >>= 1;
        } else if (c == '"') {
            bool is_reason = before == ':' && (is_record & 1) != 0 &&
                             slice_equal(string, slice_text("reason"));
            size_t start = at + 1;

            at = json_string_end(text, at);
            string = slice_of(text.data + start, at - start);
            if (is_reason) {
                op_buffer_append(out, text.data + copied, start - copied);
                repaired = append_repaired(out, string) || repaired;
                copied = at;
            }
        }
        before = c > ' ' ? c : before;
    }
    if (repaired) {
        op_buffer_append(out, text.data + copied, text.len - copied);
    }
    return repaired && !out->failed;
}

json_t *api_parse_body(struct slice body, struct arena *arena, struct op_error *error)
{
    struct op_buffer repaired = {0};
    json_error_t where = {0};
    json_t *json = body.len == 0 ? json_object() : json_read(body, FLAGS, &where);
    const char *message;

    if (json == NULL && where.line >= 0 && repair_reasons(body, &repaired)) {
        json = json_read(slice_of(repaired.data, repaired.len), FLAGS, &where);
    }
    op_buffer_done(&repaired);
    if (json != NULL) {
        return json;
    }
    if (byte_order_mark_is_utf16(body.data, body.len)) {
        message = "the body is UTF-16: save it as UTF-8";
    } else if (where.line < 0) {
        message = arena_print(arena, "the body cannot be read: %s", where.text);
    } else {
        message = arena_print(arena, "the body is not JSON: line %d, column %d: %s",
                              where.line, where.column, where.text);
    }
    *error = (struct op_error){.status = HF_E_INVALID_ARGUMENT,
                               .message = slice_text(message)};
    return NULL;
}
