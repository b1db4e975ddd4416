/* queues.h: the queues of a round, and what the judge is to expect of each. */
#ifndef HF_TESTS_ATTACK_QUEUES_H
#define HF_TESTS_ATTACK_QUEUES_H

#include "tests/attack/workload.h"

struct workload_queue {
    const char *name;
    const char *attributes;
    unsigned rules;       /* of enum judge_rule */
    uint8_t group_leases; /* its messages have groups, of which so many are leased */
};

extern const struct workload_queue workload_queues[WORKLOAD_QUEUES];

/* The limits of a queue in this round. They follow the pace of the senders. */
struct judge_limits queues_limits(const struct workload *w, int queue);

bool queues_keep_history(const struct workload *w, int queue);

/* False (and a violation): that did not work. */
bool queues_make(struct workload *w);

#endif
