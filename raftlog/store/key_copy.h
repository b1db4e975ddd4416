/* key_copy.h: a key that outlives the page or record that it came from. */
#ifndef HF_RAFTLOG_KEY_COPY_H
#define HF_RAFTLOG_KEY_COPY_H

#include "proto/check.h"
#include "raftlog/store/store.h"

struct key_copy {
    uint32_t len;
    /* The extra byte leaves room to append a zero, which gives the next possible key. */
    uint8_t data[STORE_KEY_MAX + 1];
};

static inline struct slice key_of(const struct key_copy *copy)
{
    return slice_of(copy->data, copy->len);
}

static inline void key_keep(struct key_copy *copy, struct slice key)
{
    CHECK(key.len <= sizeof copy->data);
    memmove(copy->data, key.data, key.len);
    copy->len = key.len;
}

#endif
