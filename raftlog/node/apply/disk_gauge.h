/* disk_gauge.h: decide whether every command is examined for preloads (machine/preload/plan.h).
 *
 * That makes applying up to twice as costly, so three conditions must hold:
 *
 * - The node has read from disk lately. A major page fault of the event loop may be in the program's
 *   own code, so it counts only for a moment, unless the last such period has only just ended.
 * - The reads are worth the work. A kernel that reclaims idle pages makes a few reads necessary even
 *   with ample memory, and a busy node loses less by waiting for those. So the examination of each id,
 *   such as a key or a dedup id, uses up credit, which time and reads from disk replenish.
 * - The preloads still find something to read. Commands wait for each one, which halves the rate of a
 *   busy node. After a stray fault, such a node soon learns that its state is in memory. */
#ifndef HF_RAFTLOG_DISK_GAUGE_H
#define HF_RAFTLOG_DISK_GAUGE_H

#include <stdbool.h>
#include <stdint.h>

/* What a node has done since its start. */
struct disk_totals {
    int64_t loop_faults;     /* Major page faults of the event loop. */
    int64_t pages_preloaded; /* Pages that finished preloads had to read from disk. */
    int64_t preloads;        /* Those that have finished. */
    int64_t ids_examined;
};

/* A zeroed struct is ready for use. */
struct disk_gauge {
    struct disk_totals seen;
    int64_t seen_ms;
    int64_t until_ms;        /* The first condition holds until then. */
    int64_t credit;          /* In ids. It can be negative. */
    int64_t futile_preloads; /* Since the last read from disk. */
    bool reads_disk;
};

/* Returns the new value of `reads_disk`. */
bool disk_gauge_update(struct disk_gauge *g, const struct disk_totals *totals,
                       int64_t now_ms);

#endif
