/* policy.h: the attributes that new queues begin with, and how many there may be, by the
 * beginning of their names. POLICY_SET is refused before level 2, so there are none then.
 *
 * `meta`, key 'P' and the prefix:
 *     0  u8 version = 1    1  u32 limit of queues (0 = none)
 *     5  the attributes, a msgpack map as it was logged, to the end
 *
 * Only the making of a queue reads them: the queue stores every attribute itself. */
#ifndef HF_RAFTLOG_POLICY_H
#define HF_RAFTLOG_POLICY_H

#include "raftlog/machine/apply.h"

#define POLICY_TAG 'P'

/* Of a record whose key begins with POLICY_TAG. */
bool policy_is_sound(struct slice value);

/* Is there a policy for a queue of this name? */
bool policy_covers(struct machine *m, struct slice name);
/* Lay the policies for a new queue over `config`, the longest prefix last.
 * HF_E_INVALID_ARGUMENT: a limit is reached, or their attributes contradict each other. */
int policy_admit(struct machine *m, struct slice name, struct queue_config *config,
                 struct op_error *error);

#endif
