/* tag_filter.c: see tag_filter.h. */
#include "proto/tag_filter.h"

static struct slice trim(struct slice s)
{
    while (s.len > 0 && s.data[0] == ' ') {
        s = slice_of(s.data + 1, s.len - 1);
    }
    while (s.len > 0 && s.data[s.len - 1] == ' ') {
        s.len--;
    }
    return s;
}

bool filter_next(struct slice *rest, struct slice *tag)
{
    if (rest->data == NULL) {
        return false;
    }
    for (uint32_t i = 0; i + 1 < rest->len; i++) {
        if (rest->data[i] == '|' && rest->data[i + 1] == '|') {
            *tag = trim(slice_of(rest->data, i));
            *rest = slice_of(rest->data + i + 2, rest->len - i - 2);
            return true;
        }
    }
    *tag = trim(*rest);
    *rest = (struct slice){NULL, 0};
    return true;
}

bool filter_is_open(struct slice filter)
{
    return filter.data == NULL || filter.len == 0 ||
           slice_equal(trim(filter), slice_text("*"));
}

bool filter_takes(struct slice filter, struct slice tag)
{
    struct slice rest = filter;
    struct slice one;

    if (filter_is_open(filter)) {
        return true;
    }
    while (tag.data != NULL && filter_next(&rest, &one)) {
        if (slice_equal(one, tag)) {
            return true;
        }
    }
    return false;
}
