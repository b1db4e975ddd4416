/* message_checksum.h: the checksum over a message's header, fields and body.
 *
 * It is made when the message is stored, and checked each time the body is read. It stands in
 * the first bytes of the header (message.h). */
#ifndef HF_RAFTLOG_MESSAGE_CHECKSUM_H
#define HF_RAFTLOG_MESSAGE_CHECKSUM_H

#include "proto/bytes.h"
#include "proto/crc32c.h"
#include "proto/slice.h"

/* The sum over a header; crc32c continues it over the payload. */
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
