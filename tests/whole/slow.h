/* slow.h: machines that are slow or hang, and whether the cluster still makes progress.
 *
 * The seed chooses one story from a table, and its details. Every story ends with the same
 * property: if the rule of `cluster status --check` passes 15 s after the faults last changed, a
 * send is confirmed, and still is after any one node stops. */
#ifndef HF_TESTS_WHOLE_SLOW_H
#define HF_TESTS_WHOLE_SLOW_H

#include "tests/attack/judge.h"
#include "tests/lib/cluster.h"

/* From a task, on a healthy cluster of the usual speed. */
void slow_conduct(struct cluster *c, struct verdict *v, uint64_t seed, bool verbose);

#endif
