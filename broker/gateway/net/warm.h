/* warm.h: fetch memory into the processor's cache before its turn.
 *
 * With a thousand calls under way, each call has left the cache when its answer comes, and again
 * when its memory is used for the next call. */
#ifndef HF_BROKER_GATEWAY_NET_WARM_H
#define HF_BROKER_GATEWAY_NET_WARM_H

#include <stddef.h>

/* Reads nothing, so any address will do. */
static inline void warm(const void *memory, size_t bytes)
{
    const size_t line_bytes = 64;

    for (size_t at = 0; at < bytes; at += line_bytes) {
        __builtin_prefetch((const char *)memory + at, 1);
    }
}

#endif
