/* retention.h: remove what is no longer needed to restore any time that is to be kept. */
#ifndef HF_BROKER_ARCHIVE_RETENTION_H
#define HF_BROKER_ARCHIVE_RETENTION_H

#include "broker/archive/catalog.h"

/* Find the newest sound base that was taken at or before `horizon_ms`, and remove what is older, the
 * oldest first. With `copied` (the numbers of that note), files that are not copied yet stay. It does
 * nothing while a reader holds the catalog. The catalog is out of date afterwards.
 *
 * After a failed verification that base may be damaged, so the one before it stays too. Keeping
 * everything instead would fill the disk, and end the archive. */
int archive_retire(const struct archive_catalog *c, int64_t horizon_ms,
                   const uint64_t *copied, struct archive_error *error);

/* Has the command of --on-close succeeded for this file? */
bool archive_is_copied(const struct archive_file *f,
                       const uint64_t copied[COPIED_NUMBERS]);

#endif
