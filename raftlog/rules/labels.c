/* labels.c: see labels.h. */
#include "raftlog/rules/labels.h"

#include "proto/check.h"
#include "proto/limits.h"
#include "proto/pack.h"
#include "proto/slice_ops.h"
#include "raftlog/rules/refuse.h"

#include <stdlib.h>

struct label {
    struct slice name;
    struct slice value; /* Absent if the label is being removed. */
};

static int by_name(const void *a, const void *b)
{
    return slice_compare(((const struct label *)a)->name,
                         ((const struct label *)b)->name);
}

/* Add the pairs of a msgpack map to the list, replacing labels of the same name. Returns false if
 * it is not a valid map of labels. */
static bool overlay(struct slice map, struct label *list, uint32_t *count)
{
    struct pack_reader r;
    uint32_t pairs;

    if (map.len == 0) {
        return true;
    }
    pack_reader_init(&r, map);
    if (pack_read_map(&r, &pairs) != HF_OK || pairs > LIMIT_LABELS) {
        return false;
    }
    for (uint32_t i = 0; i < pairs; i++) {
        struct pack_scalar value;
        struct slice name;
        uint32_t at = 0;

        if (pack_read_bytes(&r, &name) != HF_OK ||
            pack_read_scalar(&r, &value) != HF_OK ||
            (value.type != PACK_TEXT && value.type != PACK_BYTES &&
             value.type != PACK_NIL)) {
            return false;
        }
        while (at < *count && !slice_equal(list[at].name, name)) {
            at++;
        }
        list[at] = (struct label){name, value.type == PACK_NIL ? (struct slice){0}
                                                               : value.bytes};
        *count += at == *count;
    }
    return true;
}

static int pack(const struct label *list, uint32_t count, struct arena *arena,
                struct slice *out)
{
    struct op_buffer b = {0};
    uint32_t left = 0;
    const void *copy;

    for (uint32_t i = 0; i < count; i++) {
        left += list[i].value.data != NULL;
    }
    *out = (struct slice){0};
    if (left == 0) {
        return HF_OK;
    }
    pack_map(&b, left);
    for (uint32_t i = 0; i < count; i++) {
        if (list[i].value.data != NULL) {
            pack_text(&b, list[i].name);
            pack_text(&b, list[i].value);
        }
    }
    copy = b.failed ? NULL : arena_copy(arena, b.data, b.len);
    *out = slice_of(copy, b.len);
    op_buffer_done(&b);
    return copy != NULL ? HF_OK : HF_E_MEMORY_LOW;
}

int labels_change(struct slice labels, struct slice changes, uint32_t bytes_max,
                  struct arena *arena, struct slice *out, struct op_error *error)
{
    struct label list[2 * LIMIT_LABELS];
    uint32_t count = 0;
    uint32_t kept = 0;
    int rc;

    if (!overlay(labels, list, &count) || !overlay(changes, list, &count)) {
        return refuse(arena, error, HF_E_INVALID_ARGUMENT, "labels",
                      "labels must be a map of up to %u strings", LIMIT_LABELS);
    }
    qsort(list, count, sizeof *list, by_name);
    rc = pack(list, count, arena, out);
    for (uint32_t i = 0; i < count; i++) {
        kept += list[i].value.data != NULL;
    }
    if (rc == HF_OK && (kept > LIMIT_LABELS || out->len > bytes_max)) {
        rc = refuse(arena, error, HF_E_INVALID_ARGUMENT, "labels",
                    "the limit is %u labels with a total of %u bytes: remove some",
                    LIMIT_LABELS, bytes_max);
    }
    if (rc == HF_E_MEMORY_LOW) {
        error->status = rc;
    }
    return rc;
}

struct slice labels_get(struct slice labels, struct slice name)
{
    struct label list[LIMIT_LABELS];
    uint32_t count = 0;

    /* A label that cannot be read counts as absent. */
    (void)overlay(labels, list, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (slice_equal(list[i].name, name)) {
            return list[i].value;
        }
    }
    return (struct slice){0};
}

bool labels_match(struct slice labels, struct slice changes)
{
    struct label list[LIMIT_LABELS];
    uint32_t count = 0;
    bool match = overlay(changes, list, &count);

    for (uint32_t i = 0; i < count && match; i++) {
        const struct slice value = labels_get(labels, list[i].name);

        if (value.data != NULL && list[i].value.data != NULL) {
            match = slice_equal(value, list[i].value);
        } else {
            match = value.data == list[i].value.data;
        }
    }
    return match;
}
