/* rates.h: rate limits on virtual time, where "reached" and "on time" can be decided.
 *
 * Waiting receivers get at least 95 % of the rate and never more than its promise. A queue that
 * waits for its limit writes nothing to the log and does not keep the leader busy. */
#ifndef HF_TESTS_WHOLE_RATES_H
#define HF_TESTS_WHOLE_RATES_H

#include "tests/attack/judge.h"
#include "tests/lib/cluster.h"

/* From a task, on a healthy cluster. */
void rates_conduct(struct cluster *c, struct verdict *v, int64_t late_ms);

#endif
