/* reclaim.h: what the leader needs of reclaim.c beside the command itself. */
#ifndef HF_RAFTLOG_RECLAIM_H
#define HF_RAFTLOG_RECLAIM_H

#include "raftlog/machine/apply.h"

/* Whether this step would take no lease from its consumer. If so, `reply` is its response. It only
 * reads, and the request must have passed its check. */
bool reclaim_step_is_idle(struct machine *m, const struct op_reclaim *op,
                          struct arena *arena, struct op_count_reply *reply);

#endif
