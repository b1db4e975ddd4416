/* json_read.c: see json_read.h. */
#include "broker/gateway/codec/json_read.h"

#include <stdio.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

json_t *json_read(struct slice text, size_t flags, json_error_t *error)
{
    const size_t mark = sizeof BYTE_ORDER_MARK - 1;

    if (text.len >= mark && memcmp(text.data, BYTE_ORDER_MARK, mark) == 0) {
        text = slice_of(text.data + mark, text.len - mark);
    }
    if (!json_count_exceeds(text, JSON_VALUES_MAX)) {
        return json_memory_load((const char *)text.data, text.len, flags, error);
    }
    if (error != NULL) {
        *error = (json_error_t){.line = -1, .column = -1};
        (void)snprintf(error->text, sizeof error->text, "it has more than %u values",
                       JSON_VALUES_MAX);
    }
    return NULL;
}
