/* cold.h: take a rig's state out of the page cache, and count what is then read from disk. */
#ifndef HF_TESTS_LIB_COLD_H
#define HF_TESTS_LIB_COLD_H

#include "tests/lib/rig.h"

/* Take a checkpoint, and open it with an empty page cache. This skips the test on a file system that
 * is in memory. */
void cold_reopen(struct rig *r);
/* The same, but go back to the last checkpoint. */
void cold_go_back(struct rig *r);
/* Run a preload without counting its faults, because a node runs it on another thread. */
void cold_run_preload(struct preload *p);
/* Answer a read after its preloads. */
struct op_reply cold_read(struct rig *r, struct preload_plan *plan,
                          const struct op_request *request);

/* The major page faults of this thread, and the pages that it has read, since it began. */
long cold_faults(void);
long cold_pages_read(void);

int cold_open_file(const struct rig *r);
size_t cold_cached_pages(const struct rig *r);

#endif
