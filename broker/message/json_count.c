/* json_count.c: see json_count.h. */
#include "broker/message/json_count.h"

size_t json_string_end(struct slice text, size_t at)
{
    const uint8_t *quote = text.data + at;
    const uint8_t *end = text.data + text.len;

    while ((quote = memchr(quote + 1, '"', (size_t)(end - quote - 1))) != NULL) {
        const uint8_t *before = quote - 1;

        while (*before == '\\') { /* stops at the opening quote, at the latest */
            before--;
        }
        /* After an odd number of backslashes, the quote is escaped. */
        if ((quote - 1 - before) % 2 == 0) {
            return (size_t)(quote - text.data);
        }
    }
    return text.len;
}

/* Every value but the outermost follows a comma or opens a container's contents. The
 * count is exact for valid JSON, and the parser stops where the text becomes invalid. */
bool json_count_exceeds(struct slice text, size_t most)
{
    size_t count = 1;
    bool opened = false;

    if (text.len <= most) {
        return false;
    }
    for (size_t at = 0; at < text.len && count <= most; at++) {
        uint8_t c = text.data[at];

        if (c > ' ') {
            count += c == ',' || (opened && c != ']' && c != '}');
            opened = c == '[' || c == '{';
            at = c == '"' ? json_string_end(text, at) : at;
        }
    }
    return count > most;
}
