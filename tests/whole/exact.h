/* exact.h: what can be held against a cluster because its time is known to the
 * millisecond, and its inside can be seen: beside what the judge of tests/attack says.
 */
#ifndef HF_TESTS_WHOLE_EXACT_H
#define HF_TESTS_WHOLE_EXACT_H

#include "tests/attack/judge.h"

/* When nothing is wrong, what is due is done within so long. */
void exact_init(struct verdict *v, int64_t late_ms);
/* A node began to serve in this term, after so long without a leader. */
void exact_serving(unsigned host, uint64_t term, int64_t outage_ms);
size_t exact_terms(void); /* that served */
/* How often a leader began with a cluster time that is off by minutes: nobody knew it
 * any more, and its wall clock was wrong. What was remembered for minutes is forgotten
 * then, and the judge would call that a fault. */
size_t exact_time_lost(void);
/* From then on nothing is wrong: what falls due is fired at once, and who waits is
 * woken. */
void exact_calm(int64_t from_ms);
/* Who waited in QUEUE_WAKE had its messages at once. And, unless some wall clock was
 * wrong (then cluster time does not go on evenly from term to term): no lease ended by
 * itself within the grace of a term, because its holder could not renew it. */
void exact_judge(const struct history *h, bool skewed);
/* At rest: all nodes hold the same, and it is sound. Waits until they are level; only
 * from a task. */
void exact_compare(unsigned nodes, const char *when);
/* Check the invariants of one running node. */
void exact_verify(unsigned host, const char *when);
struct machine;
uint64_t exact_digest(struct machine *m);

#endif
