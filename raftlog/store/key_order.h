/* key_order.h: the order of keys, which is LMDB's: by bytes, then the shorter key first. */
#ifndef HF_RAFTLOG_KEY_ORDER_H
#define HF_RAFTLOG_KEY_ORDER_H

#include "proto/bytes.h"
#include "proto/slice.h"

/* Returns a negative number, 0 or a positive number, as memcmp does. Keys are so short that
 * calling memcmp would be slower. */
static inline int key_order(struct slice a, struct slice b)
{
    uint32_t common = a.len < b.len ? a.len : b.len;

    if (common < 8) {
        for (uint32_t at = 0; at < common; at++) {
            if (a.data[at] != b.data[at]) {
                return a.data[at] - b.data[at];
            }
        }
        return (int)a.len - (int)b.len;
    }
    for (uint32_t at = 0; at < common; at += 8) {
        /* The last word may overlap the word before it, which was equal. */
        uint32_t word = at + 8 <= common ? at : common - 8;
        uint64_t x = bytes_get_u64(a.data + word);
        uint64_t y = bytes_get_u64(b.data + word);

        if (x != y) {
            return x < y ? -1 : 1;
        }
    }
    return (int)a.len - (int)b.len;
}

#endif
