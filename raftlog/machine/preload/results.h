/* results.h: request the results that are remembered for repeated requests, before they are read or
 * forgotten: those of sends (session.h), of receives (lease/attempt.h), and of acks and cancels (gone.h).
 *
 * They are only minutes old, but a busy disk replaces the whole page cache in less time. */
#ifndef HF_RAFTLOG_PRELOAD_RESULTS_H
#define HF_RAFTLOG_PRELOAD_RESULTS_H

#include "raftlog/machine/preload/walk.h"

/* What a FIRE of the cluster's own timers will forget. */
void results_of_fire(struct reads *r, uint32_t limit);
/* The results that leave a producer's window when it uses this sequence number. */
void results_of_sequence(struct reads *r, struct slice session, uint64_t sequence);
void results_of_close(struct reads *r, struct slice session);
/* What a cancel reads to find its earlier result, and to note that it has removed a message. */
void results_of_cancel(struct walk *w, const struct op_modify *op);
void results_of_removal(struct walk *w, uint64_t id);

#endif
