/* inventory.h: a walk over all live messages of a queue, for a state that no node runs on. Its work is
 * not bounded, and it changes nothing. */
#ifndef HF_RAFTLOG_INVENTORY_H
#define HF_RAFTLOG_INVENTORY_H

#include "raftlog/machine/place.h"

/* Report one message to the callback of machine_observe_purges, if one is set. This moves no
 * cursor of an index. */
void inventory_report(struct machine *m, uint64_t id, const struct slot *slot,
                      struct place place);
/* Report all live messages of a queue in the same way. */
void inventory_report_all(struct machine *m, const struct queue *q);

#endif
