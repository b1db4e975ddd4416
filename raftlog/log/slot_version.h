/* slot_version.h: tell whether a later release wrote a copy of a slot (disk.h).
 *
 * After a downgrade, a node may find a format that it does not know. It must not take that for
 * damage and repair or discard the file, so the version is checked before anything else.
 *
 * Vote, snapshot mark and witness carry their version in the last byte of their magic:
 * '1' today. From version 2 on such a record begins, whatever follows:
 *
 *     0  u32  magic
 *     4  u32  CRC-32C over everything else, to the end of the file
 *
 * The identity has a version of its own (identity.h).
 *
 * Version 1 of vote and witness leaves the magic out of its checksum. So a flipped bit in
 * that byte looks like another version: SLOT_PERHAPS_LATER counts only when both copies
 * are so. */
#ifndef HF_RAFTLOG_SLOT_VERSION_H
#define HF_RAFTLOG_SLOT_VERSION_H

#include <stddef.h>
#include <stdint.h>

/* The largest size of a slot's file, in every version. */
#define SLOT_FILE_BYTES_MAX 16384u

enum slot_version { SLOT_NOT_LATER, SLOT_PERHAPS_LATER, SLOT_LATER };

/* Classify a record whose magic contains its version. `magic` is the one that this release
 * writes. */
enum slot_version slot_version(const uint8_t *data, size_t len, uint32_t magic);

#endif
