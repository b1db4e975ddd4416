/* disk_gauge.h: decide whether the state counts as being read from disk.
 *
 * While it does, every command is examined for preloads (machine/preload/plan.h), which makes applying
 * up to twice as costly. So only a major page fault of the event loop switches that on. Such a fault may
 * be in the program's own code, so it does that only for a moment, unless preloading has only just
 * stopped. Preloading stays on for as long as it really reads from disk.
 *
 * A kernel that reclaims idle pages makes a few reads necessary even with ample memory. On a busy node,
 * waiting for those costs less than examining everything. So each examined range uses up credit, which
 * time and reads from disk replenish. */
#ifndef HF_RAFTLOG_DISK_GAUGE_H
#define HF_RAFTLOG_DISK_GAUGE_H

#include <stdbool.h>
#include <stdint.h>

/* What a node has done since its start. */
struct disk_totals {
    int64_t loop_faults;     /* Major page faults of the event loop. */
    int64_t pages_preloaded; /* Pages that finished preloads had to read from disk. */
    int64_t ranges_examined;
};

/* A zeroed struct is ready for use. */
struct disk_gauge {
    struct disk_totals seen;
    int64_t seen_ms;
    int64_t until_ms;
    int64_t
        credit; /* In ranges. It is negative after an examination that exceeded it. */
    bool reads_disk;
};

/* Returns the new value of `reads_disk`. */
bool disk_gauge_update(struct disk_gauge *g, const struct disk_totals *totals,
                       int64_t now_ms);

#endif
