/* operator.h: the clients that read a whole node. One takes backups and digests. Another follows
 * the log as an archive does: it replays the entries on a state of its own, and starts again from
 * the newest backup after a gap. */
#ifndef HF_TESTS_WHOLE_OPERATOR_H
#define HF_TESTS_WHOLE_OPERATOR_H

#include "tests/attack/judge.h"
#include "tests/whole/run.h"

/* A backup or digest begins every `pause_ms` or so. */
void operator_start(const struct run_options *o, struct verdict *v, int pause_ms);
/* From a task, on an idle cluster with room for a backup: the replay must give the nodes' digest.
 * Does nothing without operator_start. */
void operator_finish(void);

#endif
