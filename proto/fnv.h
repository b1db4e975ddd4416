/* fnv.h: the 64-bit hash FNV-1a. Its values are stored and sent to peers, so they must never change.
 * It does not resist an attacker. */
#ifndef HF_PROTO_FNV_H
#define HF_PROTO_FNV_H

#include <stddef.h>
#include <stdint.h>

/* The hash of no bytes. */
#define FNV_START UINT64_C(0xcbf29ce484222325)
#define FNV_PRIME UINT64_C(0x100000001b3)

/* Continue a hash with further bytes. */
static inline uint64_t fnv_add(uint64_t hash, const void *data, size_t len)
{
    const uint8_t *bytes = data;

    for (size_t i = 0; i < len; i++) {
        hash = (hash ^ bytes[i]) * FNV_PRIME;
    }
    return hash;
}

#endif
