/* slice_ops.h: order, prefixes and C strings of slices. An absent slice counts as empty. */
#ifndef HF_PROTO_SLICE_OPS_H
#define HF_PROTO_SLICE_OPS_H

#include "proto/slice.h"

/* In byte order, as strcmp. */
static inline int slice_compare(struct slice a, struct slice b)
{
    const uint32_t shorter = a.len < b.len ? a.len : b.len;
    const int order = shorter > 0 ? memcmp(a.data, b.data, shorter) : 0;

    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static inline bool slice_starts_with(struct slice s, struct slice prefix)
{
    return s.len >= prefix.len && slice_equal(slice_of(s.data, prefix.len), prefix);
}

/* Copy as much as fits, and end it with a zero byte. */
static inline void slice_copy_text(char *to, size_t size, struct slice from)
{
    const size_t len = from.data == NULL ? 0 : from.len < size ? from.len : size - 1;

    if (len > 0) {
        memcpy(to, from.data, len);
    }
    to[len] = '\0';
}

#endif
