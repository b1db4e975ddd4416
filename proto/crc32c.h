/* crc32c.h: CRC-32C (Castagnoli) of bytes; with the CPU's instruction where there is
 * one.
 *
 * crc32c(crc32c(0, a), b) equals the checksum of a followed by b. */
#ifndef HF_PROTO_CRC32C_H
#define HF_PROTO_CRC32C_H

#include <stddef.h>
#include <stdint.h>

uint32_t crc32c(uint32_t seed, const void *data, size_t len);

/* Below this length, reading the bytes again is faster than using their known checksum. */
#define CRC32C_KNOWN_BYTES 1024u

/* The same result without reading the bytes, if `sum` is crc32c(0, data, len). 0 = not known. */
uint32_t crc32c_known(uint32_t seed, const void *data, size_t len, uint32_t sum);

/* Both by table on every machine; here so that a test can compare. */
uint32_t crc32c_portable(uint32_t seed, const void *data, size_t len);
uint32_t crc32c_known_portable(uint32_t seed, size_t len, uint32_t sum);

#endif
