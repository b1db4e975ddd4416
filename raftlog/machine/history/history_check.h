/* history_check.h: the invariant I32 of history.h, for machine_verify. */
#ifndef HF_RAFTLOG_HISTORY_CHECK_H
#define HF_RAFTLOG_HISTORY_CHECK_H

#include "raftlog/machine/state.h"

/* Read all records of the tree, whose shapes must be sound. Returns NULL if they agree with each
 * other and with their queues. Otherwise it returns what is wrong, and sets the queue's number. */
const char *history_check(struct machine *m, struct store_view *view, uint32_t *queue);

#endif
