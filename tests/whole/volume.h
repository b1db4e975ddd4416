/* volume.h: the size of each machine's disk, and what fills it: the log (disk.h), the blocks of the
 * files in the data directory, open files without a name, and another program.
 *
 * No write fails for lack of space. Instead, it is a violation if a node has written more than
 * there was room for. */
#ifndef HF_TESTS_WHOLE_VOLUME_H
#define HF_TESTS_WHOLE_VOLUME_H

#include "tests/attack/judge.h"

void volume_init(uint64_t size_bytes, struct verdict *v);
uint64_t volume_free_bytes(unsigned host);
uint64_t volume_log_bytes(unsigned host);
/* Another program takes all free space but this much. */
void volume_squeeze(unsigned host, uint64_t left_bytes);
void volume_enlarge(unsigned host, uint64_t by_bytes);
/* Its files without a name are gone. Call this before disk_crash, which can bring dropped segments
 * back: that is possible only as far as their blocks have not been reused. */
void volume_process_ended(unsigned host);

#endif
