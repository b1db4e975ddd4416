/* bundle_check.h: the invariant I36 of bundle.h, for machine_verify. */
#ifndef HF_RAFTLOG_BUNDLE_CHECK_H
#define HF_RAFTLOG_BUNDLE_CHECK_H

#include "raftlog/machine/state.h"

/* Read all records of the tree, whose shapes must be sound. Returns NULL if they agree with each
 * other and with their queues, and otherwise what is wrong. */
const char *bundle_check(struct machine *m, struct store_view *view);

/* Whether the bundle of this live message, if it has one, counts it as its slot says. */
bool bundle_check_part(struct machine *m, uint64_t id, const struct slot *slot);

#endif
