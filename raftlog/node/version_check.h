/* version_check.h: check whether a later release of holdfastd wrote to this data directory.
 *
 * A start or a rescue repairs, truncates and removes files by the rules of this release, which
 * could destroy data in a later format. So this check runs before anything is changed, and one
 * file of a later release is enough to refuse. The trees of the state are checked when it is
 * opened (store.h). Damaged files are not this check's concern; the code that opens them reports
 * the damage. */
#ifndef HF_RAFTLOG_VERSION_CHECK_H
#define HF_RAFTLOG_VERSION_CHECK_H

#include "raftlog/log/disk.h"

/* `disk` must be the disk of `dir`. With HF_E_VERSION_UNSUPPORTED, `why` names the file and says
 * what to do (proto/later_version.h). */
int version_check(const char *dir, struct disk disk, char *why, size_t size);

#endif
