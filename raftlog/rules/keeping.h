/* keeping.h: which changes of attributes let a queue keep less than before.
 *
 * This looks only at the attributes. raftlog/machine/loss.h then asks whether the queue holds anything
 * that the change would take. */
#ifndef HF_RAFTLOG_RULES_KEEPING_H
#define HF_RAFTLOG_RULES_KEEPING_H

#include "raftlog/rules/attribute.h"

/* From this level on, a change that would delete stored data needs `force`. */
#define LEVEL_FORCE 11U

/* Whether the new value of this attribute keeps less, given the other new values. */
bool keeping_is_reduced(const struct queue_config *before,
                        const struct queue_config *after, enum queue_attribute a);
/* The first such attribute, or QUEUE_ATTRIBUTES. */
enum queue_attribute keeping_first_reduced(const struct queue_config *before,
                                           const struct queue_config *after);

/* For how long the queue can be unused before it is deleted; 0 = without end. */
int64_t keeping_unused_ms(const struct queue_config *config);

#endif
