/* policy.h: attributes for the queues whose names fit a pattern, and how many such queues
 * there may be. POLICY_SET is refused before level 2, so there are none then.
 *
 * `meta`, key 'P', u8 1 = it overrides, the pattern:
 *     0  u8 version = 1    1  u32 limit of queues (0 = none)    5  u8 priority
 *     6  the attributes, a msgpack map as it was logged, to the end
 *
 * Only making and changing a queue reads them: the queue stores every attribute itself.
 * They are read from their copy in memory (policy_table.h). */
#ifndef HF_RAFTLOG_POLICY_H
#define HF_RAFTLOG_POLICY_H

#include "raftlog/machine/apply.h"

/* Is there a policy for a queue of this name? */
bool policy_covers(struct machine *m, struct slice name);
/* Lay the ordinary policies for a new queue over `config`, the strongest last.
 * HF_E_INVALID_ARGUMENT: a limit is reached, or their attributes contradict each other. */
int policy_admit(struct machine *m, struct slice name, struct queue_config *config,
                 struct op_error *error);
/* The same for those that override, after the attributes of the queue's maker. */
int policy_override(struct machine *m, struct slice name, struct queue_config *config,
                    struct op_error *error);
/* Attributes that a policy overrides become in `config` as the queue has them. */
void policy_keep_overridden(struct machine *m, const struct queue *q,
                            struct queue_config *config);
/* HF_E_INVALID_ARGUMENT: `config` changes such an attribute. */
int policy_check_change(struct machine *m, const struct queue *q,
                        const struct queue_config *config, struct op_error *error);

#endif
