/* member_mark.h: how a node with an empty data directory knows that it has been in a
 * cluster.
 *
 * The data directory of a disk that is not mounted is empty, as that of a new node is. So
 * each member keeps a file outside of its data disk. While that file exists, the node
 * founds no cluster: it waits for the one that it was in. The file is text for people; only
 * its existence counts, so a torn one is as good as a whole one.
 *
 * Where that file could not be written, the table of file systems may still tell that the
 * data disk is missing. */
#ifndef HF_RAFTLOG_MEMBER_MARK_H
#define HF_RAFTLOG_MEMBER_MARK_H

#include "raftlog/log/identity.h"

/* Whether the file exists. If that cannot be determined, this returns true, because creating a
 * second cluster would do more harm than waiting. */
bool member_mark_exists(const char *path);

/* Create and sync the file, unless it exists. Returns HF_E_IO or HF_E_NO_SPACE with errno set. */
int member_mark_write(const char *path, const struct identity *id);

/* Whether `fstab`, a file like /etc/fstab, names a mount point at or above `dir` on which nothing
 * is mounted. If so, its path is written to `mount_point`. */
bool member_mark_disk_missing(const char *fstab, const char *dir, char *mount_point,
                              size_t size);

#endif
