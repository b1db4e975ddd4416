/* damage.h: a state that contradicts itself: a counter that a scan does not confirm, an
 * index that leads nowhere, a page that cannot be read.
 *
 * The process ends at once, so that nobody is answered from such a state. Where other
 * nodes vote, a file `damaged` in the data directory tells the next start, which removes
 * the file, applies nothing and waits until the others can do without this disk; then it
 * is filled anew (report.c). A start after that looks at the state again: what is wrong on
 * all nodes is a fault of the program, and a corrected one goes on. */
#ifndef HF_RAFTLOG_DAMAGE_H
#define HF_RAFTLOG_DAMAGE_H

#include "raftlog/node/node.h"

/* The state was found to be damaged. Ends the process. */
void damage_found(struct raftlog *r);
/* At a start, after the driver was opened, if there is one: was it, by the process
 * before? */
void damage_recall(struct raftlog *r);

#endif
