/* stall.h: the grace period that follows a stall of the leader.
 *
 * A leader can stop completing entries without losing its term: an entry is costly, most disks
 * hang, or its process does not run. Nobody can renew a lease meanwhile. So a stall is treated like
 * an outage: no lease expires during it, or for as long again afterwards, up to LIMIT_GRACE_MS.
 *
 * Leases expire by the stamp of an entry, and a FIRE that was proposed before the stall may be
 * stamped after it. The leader therefore asks just before it stamps a FIRE, and puts the GRACE
 * ahead of all commands that wait.
 *
 * In a cluster that is always this slow, the jobs of dead workers must still return. So a series of
 * stalls gets grace only for those that begin in its first STALL_SERIES_MS.
 *
 * Pure data: the time of the monotonic clock is passed in. */
#ifndef HF_RAFTLOG_STALL_H
#define HF_RAFTLOG_STALL_H

#include <stdint.h>

#define STALL_MIN_MS    1000
#define STALL_SERIES_MS 30000
/* A series ends after this long without a stall. */
#define STALL_CALM_MS 10000

struct stall {
    uint64_t completed;  /* The count of completed entries at progress_ms. */
    int64_t progress_ms; /* When an entry was last completed, or none was in flight. */
    int64_t series_ms;   /* When the first stall of the series began. */
    int64_t series_end_ms; /* A stall that begins from then on begins a new series. */
    int64_t owed_until_ms;
    int64_t granted_until_ms;
};

/* Call this when a term begins. */
void stall_begin(struct stall *s, int64_t now_ms);
/* Call this in every turn of the loop, with the counts of entries. It returns the length of the
 * grace period that must precede a FIRE that is stamped now, or 0. */
int64_t stall_watch(struct stall *s, uint64_t submitted, uint32_t in_flight,
                    int64_t now_ms);
/* That grace period has been proposed. */
void stall_granted(struct stall *s);

#endif
