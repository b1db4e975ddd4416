/* policy.h: policies, which give attributes to all queues whose names match a pattern, and limit
 * the number of such queues (level 2).
 *
 * Programs often create their own queues, so an operator cannot configure each. A new queue gets
 * the attributes of the ordinary policies that match it, then those of its request, and last
 * those of the overriding policies. The creation is rejected if a policy's limit of queues is
 * reached, or if the attributes contradict each other.
 *
 * `meta`, key 'P', u8 1 = it overrides, the pattern:
 *     0  u8 version = 1    1  u32 limit of queues (0 = none)    5  u8 priority
 *     6  the attributes, a msgpack map as it was logged, to the end
 * A policy with a budget (budget.h, level 7) has version 2, and u64 max_total_bytes before its
 * attributes.
 *
 * Only making and changing a queue reads them: the queue stores every attribute itself.
 * They are read from their copy in memory (policy_table.h). */
#ifndef HF_RAFTLOG_POLICY_H
#define HF_RAFTLOG_POLICY_H

#include "raftlog/machine/apply.h"

/* Is there a policy for a queue of this name? */
bool policy_covers(struct machine *m, struct slice name);
/* Apply the ordinary policies for a new queue to `config`, the strongest last. Returns
 * HF_E_INVALID_ARGUMENT if a limit of queues is reached, or their attributes contradict each
 * other. */
int policy_admit(struct machine *m, struct slice name, struct queue_config *config,
                 struct op_error *error);
/* Apply the overriding policies in the same way. Call this after the request's own attributes
 * were applied. */
int policy_override(struct machine *m, struct slice name, struct queue_config *config,
                    struct op_error *error);
/* For each attribute that a policy overrides, copy the queue's present value to `config`. */
void policy_keep_overridden(struct machine *m, const struct queue *q,
                            struct queue_config *config);
/* Returns HF_E_INVALID_ARGUMENT if `config` changes an attribute that a policy overrides. */
int policy_check_change(struct machine *m, const struct queue *q,
                        const struct queue_config *config, struct op_error *error);

#endif
