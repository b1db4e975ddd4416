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

/* True also when it cannot be found out: a second cluster is the greater harm. */
bool member_mark_exists(const char *path);

/* Make the file, durably, unless it exists. HF_E_IO, HF_E_NO_SPACE: errno says more. */
int member_mark_write(const char *path, const struct identity *id);

/* Does `fstab`, a table as /etc/fstab, name a mount point at or above the folder `dir` on
 * which nothing is mounted? Then its path is in `mount_point`. */
bool member_mark_disk_missing(const char *fstab, const char *dir, char *mount_point,
                              size_t size);

#endif
