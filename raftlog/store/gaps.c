/* gaps.c: see gaps.h. */
#include "raftlog/store/gaps.h"

#include "raftlog/store/key_order.h"

static bool gap_has(const struct gap *gap, struct slice key)
{
    return key_order(key, slice_of(gap->from, gap->from_len)) >= 0 &&
           (gap->to_len == 0 || key_order(key, slice_of(gap->to, gap->to_len)) < 0);
}

bool gaps_have(struct gaps *g, struct slice key)
{
    for (uint32_t i = 0, at = g->last; i < g->count; i++) {
        if (gap_has(&g->items[at], key)) {
            g->last = at;
            return true;
        }
        at = at + 1 < g->count ? at + 1 : 0;
    }
    return false;
}

void gaps_add(struct gaps *g, struct slice from, struct slice to)
{
    struct gap *gap;

    if (from.len == 0 || from.len > STORE_KEY_MAX || to.len > STORE_KEY_MAX) {
        return; /* no record has such a key */
    }
    g->last = g->added++ % GAPS;
    g->count += g->count < GAPS;
    gap = &g->items[g->last];
    gap->from_len = from.len;
    gap->to_len = to.len;
    memcpy(gap->from, from.data, from.len);
    if (to.len > 0) {
        memcpy(gap->to, to.data, to.len);
    }
}
