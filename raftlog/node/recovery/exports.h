/* exports.h: what a node gives to readers outside the cluster: a backup (copy.c), and entries of its
 * log (log_read.c). Their owner's functions are in raftlog.h; here are those of the node. */
#ifndef HF_RAFTLOG_EXPORTS_H
#define HF_RAFTLOG_EXPORTS_H

#include "raftlog/node/space/space.h"

struct exports {
    struct raftlog_copy *copy; /* The backup under way; NULL once its file is closed. */
    uint32_t log_reads;        /* Reads that wait for the disk. */
};

void copy_tick(struct raftlog *r);
void copy_yield(struct raftlog *r, enum yield_reason why);
/* Does the backup still read the machine? */
bool copy_busy(const struct raftlog *r);

#endif
