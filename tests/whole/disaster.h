/* disaster.h: a search through the faults after which a cluster deletes data by itself.
 *
 * Clocks are wrong on any number of nodes, machines sleep, bits change, directories are replaced
 * by older copies, and states cannot be loaded. These faults overlap with kills, outages of the
 * whole cluster, partitions, changes of the leader and restores. Each seed uses only some kinds,
 * so that their rare combinations are frequent in it. When the faults of a round are over, the
 * cluster must become whole without an operator, except in one case for which the manual has a
 * step. ledger.h judges the messages and the time, and
 * discards.h each state that a node discards.
 *
 * The faults stay within what a cluster can survive: they take the data of only a minority of the
 * nodes, and leave a sound copy of each message. Wrong clocks have no such limit. */
#ifndef HF_TESTS_WHOLE_DISASTER_H
#define HF_TESTS_WHOLE_DISASTER_H

#include "tests/whole/host.h"
#include "tests/whole/run.h"

#include "tests/lib/cluster.h"

/* With `is_guard`, the run has one ambush of guards.h in place of the rounds of the search. */
void disaster_draw(struct host_options *o, bool is_guard);
/* In a task, on a healthy cluster. */
void disaster_conduct(const struct run_options *o, struct cluster *c,
                      struct verdict *v);

#endif
