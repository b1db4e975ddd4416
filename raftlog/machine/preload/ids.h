/* ids.h: request the records that a user's ids lead to: dedup ids, groups, tags, bundles and the
 * history of jobs. As in reads.h, each call goes one step further than the loaded ranges reach.
 *
 * The store's filters know most absent ids, and then nothing is requested. */
#ifndef HF_RAFTLOG_PRELOAD_IDS_H
#define HF_RAFTLOG_PRELOAD_IDS_H

#include "raftlog/machine/preload/walk.h"

void ids_of_send(struct walk *w, const struct op_send_entry *e);
/* Returns true if the bundle exists and its record is in memory. */
bool ids_of_bundle(struct walk *w, struct slice name);
/* The history's records of one message, or of up to `most` jobs with a key if that is given. */
void ids_of_job(struct walk *w, uint64_t id, struct slice key, uint32_t most);
void ids_of_job_list(struct walk *w, const struct op_job_list *op);
/* What the history reads when this message ends or is shown. */
void ids_of_ending(struct walk *w, uint64_t id);
void ids_of_ending_key(struct walk *w, struct slice key);

/* The oldest jobs of the history, if they ended before this time. */
void ids_of_old_jobs(struct walk *w, int64_t before_ms);
/* The dedup ids that a FIRE will look at. */
void ids_of_old_dedup_ids(struct walk *w);

#endif
