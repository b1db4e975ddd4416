/* ineffective.h: which queue attributes have no effect without another one. */
#ifndef HF_BROKER_BASE_INEFFECTIVE_H
#define HF_BROKER_BASE_INEFFECTIVE_H

#include "raftlog/rules/attribute.h"

/* What the attribute needs, such as "rate or group_rate". NULL: nothing. */
const char *ineffective_needs(enum queue_attribute a);
/* Does it differ from its default, although the config lacks what it needs? */
bool ineffective_in(const struct queue_config *config, enum queue_attribute a);

/* The warning, for the attribute's name, "" or INEFFECTIVE_IN_POLICY, and what it needs. A
 * policy's queues may get that from elsewhere. */
#define INEFFECTIVE_FORMAT    "%s has no effect%s without %s"
#define INEFFECTIVE_IN_POLICY " in queues"

#endif
