/* backup.h: a backup file: the state at one index, whole or refused.
 *
 *     header, 256 bytes (big-endian)
 *       0  u32  magic "HFB1"
 *       4  u32  level of the cluster (level.h), which is the version of the layout too
 *       8  u64  cluster id (identity.h) of where it was taken, 0 = not known
 *      16  u64  index      24  u64  term      32  i64  the cluster's date, ms
 *      40  u64  digest of the state over the trees of the stream (digest.h)
 *      48  u64  bytes of the stream
 *      56  u16  node that wrote it   58  u16  trees   60  u32  reserved, zero
 *      64  u8   length of the cluster's name, then the name
 *     129       reserved, zero
 *     136  i64  seen time of the state (machine/seen_time.h); 0 below level 11
 *     144       reserved, zero
 *     252  u32  CRC-32C of the 252 bytes before
 *     stream    stream.c draws it; it has checksums and a trailer of its own
 *     end, 16 bytes
 *       0  u32  magic "HFBE"
 *       4  u32  the header's CRC-32C
 *       8  u64  length of the file, these bytes included
 *
 * What cannot be: a file that ends too early, two halves of different backups, or a
 * byte that changed, and a restore that does not notice. A layout that changes does so
 * from a new level on; a program that does not know the level refuses the file, also
 * release 0.1.0, which takes 1 only. Magic, level, the header's checksum and the fields
 * of rules/backup_label.h keep their places. */
#ifndef HF_RAFTLOG_BACKUP_H
#define HF_RAFTLOG_BACKUP_H

#include "raftlog/machine/machine.h"
#include "raftlog/raftlog.h"
#include "raftlog/rules/backup_label.h"

/* Said of a backup that is not damaged (proto/later_version.h). */
#define BACKUP_LATER                                                                   \
    "it was written by a later version of holdfastd: restore it with that version; " \
    "it is not damaged"
#define BACKUP_EARLIER                                                                 \
    "it was written by an earlier version of holdfastd than this one can read: " \
    "restore it with that version, and upgrade one release at a time; it is not " \
    "damaged"

/* Any thread: write the whole file to fd, which is empty. Of `b` cluster_id, cluster,
 * node, cluster_ms and seen_ms are given; the rest is filled. As export_run. */
int backup_write(struct export *e, int fd, struct raftlog_backup *b,
                 const atomic_bool *stop);

/* Read the header and hold the length of the file against it and its end. HF_E_CORRUPT,
 * HF_E_VERSION_UNSUPPORTED, HF_E_UNSUPPORTED (too old), HF_E_IO; `why` says what and what
 * to do. */
int backup_look(const char *file, int fd, struct raftlog_backup *out, char *why,
                size_t size);

#endif
