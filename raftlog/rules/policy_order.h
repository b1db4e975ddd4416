/* policy_order.h: which policies apply to a queue, and which of them wins. */
#ifndef HF_RAFTLOG_POLICY_ORDER_H
#define HF_RAFTLOG_POLICY_ORDER_H

#include "proto/op.h"

/* For qsort of struct op_policy_info, the weakest first. No two policies are equal in this
 * order, so every qsort gives the same result. */
int policy_by_strength(const void *left, const void *right);

/* Is this the dead-letter queue that the attributes name? The policy does not apply to it, because
 * its limits would delete the dead letters that it means to keep. */
bool policy_spares(struct slice attributes, struct slice name);

/* Does the policy with this pattern and these attributes apply to the queue? Both have been
 * checked. */
bool policy_is_for(struct slice pattern, struct slice attributes, struct slice name);

#endif
