/* backup_label.h: what can be known of a backup file without the state machine. The layout is in
 * raftlog/image/backup.h; these fields keep their places at every level. */
#ifndef HF_RAFTLOG_BACKUP_LABEL_H
#define HF_RAFTLOG_BACKUP_LABEL_H

#include "proto/bytes.h"
#include "proto/crc32c.h"

#define BACKUP_MAGIC        0x48464231u /* "HFB1" */
#define BACKUP_HEADER_BYTES 256u
#define BACKUP_END_BYTES    16u
#define BACKUP_SEEN_AT      136u
#define BACKUP_CRC_AT       252u

struct backup_label {
    uint64_t cluster_id;
    uint64_t index;
    int64_t cluster_ms;
    int64_t seen_ms; /* Below level 11, a cluster has no gaps, and this is the date. */
    uint64_t stream_bytes;
};

/* False: it is not the header of a backup, or it is damaged. */
static inline bool backup_label_read(const uint8_t header[BACKUP_HEADER_BYTES],
                                     struct backup_label *out)
{
    *out = (struct backup_label){
        .cluster_id = bytes_get_u64(header + 8),
        .index = bytes_get_u64(header + 16),
        .cluster_ms = (int64_t)bytes_get_u64(header + 32),
        .seen_ms = bytes_get_i64(header + BACKUP_SEEN_AT),
        .stream_bytes = bytes_get_u64(header + 48),
    };
    if (out->seen_ms == 0) {
        out->seen_ms = out->cluster_ms;
    }
    return bytes_get_u32(header) == BACKUP_MAGIC &&
           bytes_get_u32(header + BACKUP_CRC_AT) == crc32c(0, header, BACKUP_CRC_AT);
}

#endif
