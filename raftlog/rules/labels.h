/* labels.h: texts that a user keeps with a queue, a topic or a subscription. They mean
 * nothing to the broker, except for a few that the gateway sets.
 *
 * Stored and sent as a msgpack map from text to text, in byte order of the names, so that
 * every node holds the same bytes. */
#ifndef HF_RAFTLOG_LABELS_H
#define HF_RAFTLOG_LABELS_H

#include "proto/op.h"

/* Which protocol has created a queue: see broker/base/creator.h. The state machine needs to know
 * the queues of beanstalkd tubes. */
#define CREATOR_LABEL     "holdfast.created_by"
#define CREATOR_BEANSTALK "beanstalk"

/* Apply changes, a map from text to text or nil, which removes the label. *out lives in the
 * arena; it is absent when no label is left. HF_E_INVALID_ARGUMENT: more than LIMIT_LABELS,
 * or `bytes_max`. HF_E_MEMORY_LOW. */
int labels_change(struct slice labels, struct slice changes, uint32_t bytes_max,
                  struct arena *arena, struct slice *out, struct op_error *error);
/* The value of a label, borrowed from `labels`; absent if there is none. */
struct slice labels_get(struct slice labels, struct slice name);
/* Would these changes leave the labels as they are? */
bool labels_match(struct slice labels, struct slice changes);

#endif
