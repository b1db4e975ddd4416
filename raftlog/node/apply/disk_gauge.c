/* disk_gauge.c: see disk_gauge.h. */
#include "raftlog/node/apply/disk_gauge.h"

#include <sys/param.h>

/* For how long a preload's read from disk counts as recent, and a single fault. */
#define READS_DISK_MS 10000
#define FAULTED_MS    1000
/* Examining an id takes about 2 µs, so the credit for time costs 2 % of a core. */
#define IDS_PER_MS 10
/* This many take about as long as one read from a network disk. */
#define IDS_PER_PAGE 128
/* A node at full speed uses this up within READS_DISK_MS. */
#define CREDIT_MAX (1 << 19)
/* A node at full speed finishes this many in about 50 ms. */
#define FUTILE_PRELOADS_MAX 128

bool disk_gauge_update(struct disk_gauge *g, const struct disk_totals *totals,
                       int64_t now_ms)
{
    const int64_t faults = totals->loop_faults - g->seen.loop_faults;
    const int64_t pages = totals->pages_preloaded - g->seen.pages_preloaded;
    const int64_t earned =
        IDS_PER_MS * (now_ms - g->seen_ms) + IDS_PER_PAGE * (faults + pages);
    const int64_t spent =
        g->reads_disk ? totals->ids_examined - g->seen.ids_examined : 0;

    if (pages > 0) {
        g->until_ms = now_ms + READS_DISK_MS;
    }
    if (faults > 0) {
        const int64_t stopped_ms = now_ms - g->until_ms;
        const bool too_soon = stopped_ms >= 0 && stopped_ms < READS_DISK_MS;

        g->until_ms =
            MAX(g->until_ms, now_ms + (too_soon ? READS_DISK_MS : FAULTED_MS));
    }
    g->credit = MIN(g->credit + earned - spent, CREDIT_MAX);
    g->futile_preloads = faults + pages > 0
                             ? 0
                             : g->futile_preloads + totals->preloads - g->seen.preloads;
    g->seen = *totals;
    g->seen_ms = now_ms;
    g->reads_disk = now_ms < g->until_ms && g->credit > 0 &&
                    g->futile_preloads < FUTILE_PRELOADS_MAX;
    return g->reads_disk;
}
