/* ensure_compare.c: see ensure_compare.h. */
#include "proto/ensure_compare.h"

#include "proto/pack.h"
#include "proto/status.h"

static bool is_string(const struct pack_scalar *value)
{
    return value->type == PACK_TEXT || value->type == PACK_BYTES;
}

static bool is_same(const struct pack_scalar *a, const struct pack_scalar *b)
{
    if (is_string(a) && is_string(b)) {
        return slice_equal(a->bytes, b->bytes);
    }
    if (a->type == PACK_BOOL && b->type == PACK_BOOL) {
        return a->boolean == b->boolean;
    }
    return a->type == PACK_INT && b->type == PACK_INT &&
           a->number.negative == b->number.negative &&
           a->number.value == b->number.value;
}

/* Returns the number of pairs. An absent map has none. */
static uint32_t open_map(struct pack_reader *r, struct slice map)
{
    uint32_t count = 0;

    pack_reader_init(r, map);
    return map.data != NULL && pack_read_map(r, &count) == HF_OK ? count : 0;
}

static bool has_pair(struct slice map, struct slice name,
                     const struct pack_scalar *wanted)
{
    struct pack_scalar value;
    struct pack_reader r;
    struct slice key;
    uint32_t count = open_map(&r, map);

    while (count-- > 0 && pack_read_bytes(&r, &key) == HF_OK &&
           pack_read_scalar(&r, &value) == HF_OK) {
        if (slice_equal(key, name)) {
            return is_same(&value, wanted);
        }
    }
    return false;
}

struct slice ensure_first_difference(struct slice named, struct slice shown)
{
    struct pack_scalar value;
    struct pack_reader r;
    struct slice name;
    uint32_t count = open_map(&r, named);

    while (count-- > 0 && pack_read_bytes(&r, &name) == HF_OK) {
        if (pack_read_scalar(&r, &value) != HF_OK || !has_pair(shown, name, &value)) {
            return name;
        }
    }
    return (struct slice){0};
}
