/* lineage.h: which tokens of a user were created with which. See user.h for the records.
 *
 * The thief of a token could create further tokens with it, and keep access after it is
 * revoked. So each token stores the token of the same user that created it, and removing a token
 * removes all of its descendants. */
#ifndef HF_RAFTLOG_LINEAGE_H
#define HF_RAFTLOG_LINEAGE_H

#include "raftlog/machine/access/user.h"

/* Is the token numbered `number` the one numbered `ancestor`, or one of its descendants? */
bool lineage_includes(struct machine *m, struct slice user, uint64_t ancestor,
                      uint64_t number);

/* Remove the descendants of a token. Returns how many; the caller updates the user's count. */
uint32_t lineage_remove(struct machine *m, struct slice user, uint64_t ancestor);

#endif
