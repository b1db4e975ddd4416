/* json_read.c: see json_read.h. */
#include "broker/gateway/codec/json_read.h"

#include <stdio.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

size_t json_string_end(struct slice text, size_t at)
{
    for (at++; at < text.len && text.data[at] != '"'; at++) {
        at += text.data[at] == '\\';
    }
    return at < text.len ? at : text.len;
}

/* Every value but the outermost follows a comma or opens a container's contents. The
 * count is exact for valid JSON, and the parser stops where the text becomes invalid. */
static bool has_too_many_values(struct slice text)
{
    size_t count = 1;
    bool opened = false;

    for (size_t at = 0; at < text.len && count <= JSON_VALUES_MAX; at++) {
        uint8_t c = text.data[at];

        if (c > ' ') {
            count += c == ',' || (opened && c != ']' && c != '}');
            opened = c == '[' || c == '{';
            at = c == '"' ? json_string_end(text, at) : at;
        }
    }
    return count > JSON_VALUES_MAX;
}

json_t *json_read(struct slice text, size_t flags, json_error_t *error)
{
    const size_t mark = sizeof BYTE_ORDER_MARK - 1;

    if (text.len >= mark && memcmp(text.data, BYTE_ORDER_MARK, mark) == 0) {
        text = slice_of(text.data + mark, text.len - mark);
    }
    if (text.len <= JSON_VALUES_MAX || !has_too_many_values(text)) {
        return json_memory_load((const char *)text.data, text.len, flags, error);
    }
    if (error != NULL) {
        *error = (json_error_t){.line = -1, .column = -1};
        (void)snprintf(error->text, sizeof error->text, "it has more than %u values",
                       JSON_VALUES_MAX);
    }
    return NULL;
}
