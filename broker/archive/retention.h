/* retention.h: remove what is no longer needed to restore any time that is to be kept. */
#ifndef HF_BROKER_ARCHIVE_RETENTION_H
#define HF_BROKER_ARCHIVE_RETENTION_H

#include "broker/archive/catalog.h"

/* The beginning of the period that is kept, by two measures. Wrong clocks can make the date jump, but
 * not the time that running nodes have seen pass (raftlog/machine/seen_time.h). */
struct archive_horizon {
    int64_t date_ms;
    int64_t seen_ms;
};

/* Find the newest sound base that was taken at or before the horizon by both measures, and remove
 * what is older, the oldest first. With `copied` (the numbers of that note), files that are not copied
 * yet stay. It does nothing while a reader holds the catalog. The catalog is out of date afterwards.
 *
 * After a failed verification that base may be damaged, so the one before it stays too. Keeping
 * everything instead would fill the disk, and end the archive. */
int archive_retire(const struct archive_catalog *c, struct archive_horizon horizon,
                   const uint64_t *copied, struct archive_error *error);

/* Has the command of --on-close succeeded for this file? */
bool archive_is_copied(const struct archive_file *f,
                       const uint64_t copied[COPIED_NUMBERS]);

#endif
