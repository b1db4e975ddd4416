/* pairs.c: see pairs.h. */
#include "broker/gateway/codec/pairs.h"

void pairs_text(struct pairs *p, const char *name, struct slice text)
{
    pack_text(&p->bytes, slice_text(name));
    pack_text(&p->bytes, text);
    p->count++;
}

void pairs_number(struct pairs *p, const char *name, int64_t number)
{
    pack_text(&p->bytes, slice_text(name));
    pack_int(&p->bytes, number);
    p->count++;
}

void pairs_flag(struct pairs *p, const char *name, bool flag)
{
    pack_text(&p->bytes, slice_text(name));
    pack_bool(&p->bytes, flag);
    p->count++;
}

void pairs_nil(struct pairs *p, const char *name)
{
    pack_text(&p->bytes, slice_text(name));
    pack_nil(&p->bytes);
    p->count++;
}

void pairs_drop(struct pairs *p)
{
    op_buffer_done(&p->bytes);
    *p = (struct pairs){0};
}

struct slice pairs_close(struct pairs *p, struct arena *arena, bool *failed)
{
    struct op_buffer whole = {0};
    struct slice kept = {0};

    if (p->count > 0) {
        pack_map(&whole, p->count);
        op_buffer_append(&whole, p->bytes.data, p->bytes.len);
        if (!whole.failed && !p->bytes.failed) {
            kept = slice_of(arena_copy(arena, whole.data, whole.len), whole.len);
        }
        *failed = *failed || kept.data == NULL;
    }
    op_buffer_done(&whole);
    pairs_drop(p);
    return kept;
}

bool pairs_find(struct slice map, const char *name, struct pack_scalar *out)
{
    struct pack_reader r;
    uint32_t count = 0;

    pack_reader_init(&r, map);
    if (map.len == 0 || pack_read_map(&r, &count) != HF_OK) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct slice key;

        if (pack_read_bytes(&r, &key) != HF_OK || pack_read_scalar(&r, out) != HF_OK) {
            return false;
        }
        if (slice_equal(key, slice_text(name))) {
            return true;
        }
    }
    return false;
}

int64_t pairs_find_number(struct slice map, const char *name)
{
    struct pack_scalar value;

    return pairs_find(map, name, &value) && value.type == PACK_INT
               ? (int64_t)value.number.value
               : 0;
}

bool pairs_has_text(struct slice map, const char *name, const char *text)
{
    struct pack_scalar value;

    return pairs_find(map, name, &value) && value.type == PACK_TEXT &&
           slice_equal(value.bytes, slice_text(text));
}
