/* keepsakes.h: one piece of each kind of data that is deleted for its age and is no live message.
 * They are an acked message, a job's status, a topic's history, an open bundle and an unused queue. */
#ifndef HF_TESTS_WHOLE_KEEPSAKES_H
#define HF_TESTS_WHOLE_KEEPSAKES_H

#include "tests/attack/judge.h"
#include "tests/lib/wire.h"

/* Call this on a healthy cluster, before any backup is taken. */
void keepsakes_store(struct caller *c);
/* On a cluster that is whole: each is still there, unless nodes have run for its period. */
void keepsakes_check(struct caller *c, struct verdict *v);

#endif
