/* message_checksum.h: the checksum over a message's header, fields and body.
 *
 * LMDB has no checksums, so a damaged disk could hand a consumer a changed body. The checksum is
 * computed when a message is stored, kept in the first bytes of its header (message.h), and
 * verified each time the body is read. A mismatch is HF_E_CORRUPT, and the body is
 * not delivered. */
#ifndef HF_RAFTLOG_MESSAGE_CHECKSUM_H
#define HF_RAFTLOG_MESSAGE_CHECKSUM_H

#include "proto/bytes.h"
#include "proto/crc32c.h"
#include "proto/slice.h"

/* The checksum of a header alone. Pass it to crc32c to continue over the payload. */
static inline uint32_t message_checksum_begin(struct slice header)
{
    return crc32c(0, header.data + 8, header.len - 8);
}

static inline bool message_checksum_holds(struct slice header, struct slice payload)
{
    return crc32c(message_checksum_begin(header), payload.data, payload.len) ==
           bytes_get_u32(header.data);
}

#endif
