/* backup.c: see backup.h. */
#include "raftlog/image/backup.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/bytes.h"
#include "raftlog/store/store.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BACKUP_END 0x48464245u /* "HFBE" */

/* ---- header and end ---- */

static void backup_encode(const struct raftlog_backup *b,
                          uint8_t out[BACKUP_HEADER_BYTES])
{
    size_t len = strlen(b->cluster);

    CHECK(len < RAFTLOG_CLUSTER_NAME);
    memset(out, 0, BACKUP_HEADER_BYTES);
    bytes_put_u32(out, BACKUP_MAGIC);
    bytes_put_u32(out + 4, b->level);
    bytes_put_u64(out + 8, b->cluster_id);
    bytes_put_u64(out + 16, b->index);
    bytes_put_u64(out + 24, b->term);
    bytes_put_u64(out + 32, (uint64_t)b->cluster_ms);
    bytes_put_u64(out + 40, b->digest);
    bytes_put_u64(out + 48, b->stream_bytes);
    bytes_put_u16(out + 56, (uint16_t)b->node);
    bytes_put_u16(out + 58, (uint16_t)b->trees);
    out[64] = (uint8_t)len;
    memcpy(out + 65, b->cluster, len);
    if (b->level >= LEVEL_SEEN_TIME) {
        bytes_put_i64(out + BACKUP_SEEN_AT, b->seen_ms);
    }
    bytes_put_u32(out + BACKUP_CRC_AT, crc32c(0, out, BACKUP_CRC_AT));
}

/* HF_E_CORRUPT: not the header of a backup, or damaged. HF_E_VERSION_UNSUPPORTED: of a
 * later version. HF_E_UNSUPPORTED: of one that is too old. */
static int backup_decode(const uint8_t header[BACKUP_HEADER_BYTES],
                         struct raftlog_backup *out)
{
    uint32_t level = bytes_get_u32(header + 4);
    struct backup_label label;

    if (!backup_label_read(header, &label)) {
        return HF_E_CORRUPT;
    }
    if (level > LEVEL_HIGHEST || bytes_get_u16(header + 58) > STORE_TREES) {
        return HF_E_VERSION_UNSUPPORTED;
    }
    if (level < LEVEL_LOWEST) {
        return HF_E_UNSUPPORTED;
    }
    if (header[64] >= RAFTLOG_CLUSTER_NAME) {
        return HF_E_CORRUPT;
    }
    *out = (struct raftlog_backup){
        .level = level,
        .cluster_id = label.cluster_id,
        .node = bytes_get_u16(header + 56),
        .index = label.index,
        .term = bytes_get_u64(header + 24),
        .digest = bytes_get_u64(header + 40),
        .stream_bytes = label.stream_bytes,
        .cluster_ms = label.cluster_ms,
        .seen_ms = label.seen_ms,
        .trees = bytes_get_u16(header + 58),
    };
    memcpy(out->cluster, header + 65, header[64]);
    return HF_OK;
}

static void encode_end(const uint8_t header[BACKUP_HEADER_BYTES], uint64_t length,
                       uint8_t out[BACKUP_END_BYTES])
{
    bytes_put_u32(out, BACKUP_END);
    memcpy(out + 4, header + BACKUP_CRC_AT, 4);
    bytes_put_u64(out + 8, length);
}

static int io_status(void)
{
    return errno == ENOSPC || errno == EDQUOT ? HF_E_NO_SPACE : HF_E_IO;
}

static int write_at(int fd, const uint8_t *data, size_t len, uint64_t offset)
{
    /* A few hundred bytes: what is written in part is as good as failed. */
    return pwrite(fd, data, len, (off_t)offset) == (ssize_t)len ? HF_OK : io_status();
}

int backup_write(struct export *e, int fd, struct raftlog_backup *b,
                 const atomic_bool *stop)
{
    uint8_t header[BACKUP_HEADER_BYTES];
    uint8_t end[BACKUP_END_BYTES];
    off_t at = lseek(fd, BACKUP_HEADER_BYTES, SEEK_SET);
    int rc = at < 0 ? io_status() : export_run(e, fd, stop);

    if (rc != HF_OK) {
        return rc;
    }
    at = lseek(fd, 0, SEEK_CUR);
    if (at < 0) {
        return io_status();
    }
    b->level = export_level(e);
    b->index = export_index(e);
    b->term = export_term(e);
    b->digest = export_digest(e);
    b->trees = export_trees(e);
    b->stream_bytes = (uint64_t)at - BACKUP_HEADER_BYTES;
    backup_encode(b, header);
    encode_end(header, (uint64_t)at + BACKUP_END_BYTES, end);
    rc = write_at(fd, end, sizeof end, (uint64_t)at);
    /* The header last: what was not finished is not a backup. */
    return rc == HF_OK ? write_at(fd, header, sizeof header, 0) : rc;
}

static int refuse(const char *file, int rc, const char *text, char *why, size_t size)
{
    (void)snprintf(why, size, "the backup %s: %s", file, text);
    return rc;
}

int backup_look(const char *file, int fd, struct raftlog_backup *out, char *why,
                size_t size)
{
    uint8_t header[BACKUP_HEADER_BYTES];
    uint8_t end[BACKUP_END_BYTES];
    uint8_t wanted[BACKUP_END_BYTES];
    struct stat st;
    uint64_t length;
    int rc;

    if (fstat(fd, &st) != 0 ||
        (st.st_size > 0 && pread(fd, header, sizeof header, 0) < 0)) {
        return refuse(file, HF_E_IO, "it cannot be read: check the disk", why, size);
    }
    if (st.st_size < (off_t)(sizeof header + sizeof end)) {
        return refuse(file, HF_E_CORRUPT,
                      "it is too short to be a backup: use a complete copy", why, size);
    }
    rc = backup_decode(header, out);
    if (rc == HF_E_VERSION_UNSUPPORTED || rc == HF_E_UNSUPPORTED) {
        return refuse(file, rc, rc == HF_E_UNSUPPORTED ? BACKUP_EARLIER : BACKUP_LATER,
                      why, size);
    }
    if (rc != HF_OK) {
        return refuse(file, rc,
                      "its header is invalid: it is unfinished, damaged or not a "
                      "backup: use another copy",
                      why, size);
    }
    length = sizeof header + out->stream_bytes + sizeof end;
    encode_end(header, length, wanted);
    if ((uint64_t)st.st_size != length ||
        pread(fd, end, sizeof end, (off_t)(length - sizeof end)) !=
            (ssize_t)sizeof end ||
        memcmp(end, wanted, sizeof end) != 0) {
        char text[160];

        (void)snprintf(text, sizeof text,
                       "it has %jd of %" PRIu64 " bytes, or an invalid trailer: it is "
                       "truncated or damaged: use another copy",
                       (intmax_t)st.st_size, length);
        return refuse(file, HF_E_CORRUPT, text, why, size);
    }
    return HF_OK;
}
