/* filter.c: tag filters. */
#include "raftlog/machine/routing/filter.h"

#include "raftlog/machine/refuse.h"

int filter_check(struct arena *arena, struct slice filter, struct op_error *error)
{
    struct slice rest = filter;
    struct slice tag;

    if (filter_is_open(filter)) {
        return HF_OK;
    }
    if (filter.len > LIMIT_FILTER) {
        return refuse_bounds(arena, error, HF_E_INVALID_ARGUMENT, "filter", 0,
                             LIMIT_FILTER);
    }
    while (filter_next(&rest, &tag)) {
        if (tag.len == 0 || tag.len > LIMIT_TAG) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "filter",
                          "a tag of a filter has 1 to %u bytes: write `a`, `a || b`, "
                          "or `*` for every message",
                          LIMIT_TAG);
        }
        if (slice_equal(tag, slice_text("*"))) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "filter",
                          "`*` stands alone: it takes every message already");
        }
    }
    return HF_OK;
}
