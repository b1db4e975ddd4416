/* labels.h: the labels of queues, topics and subscriptions in a file of definitions.
 *
 * A label that the file lacks is removed only with --prune. The gateway keeps settings of
 * its protocols in labels; those are removed only by an explicit null. */
#ifndef HF_BROKER_DEFINITIONS_LABELS_H
#define HF_BROKER_DEFINITIONS_LABELS_H

#include "broker/definitions/definitions.h"

/* Gives the canonical labels of a queue, topic or subscription in a reply, or NULL. */
json_t *labels_of_reply(json_t *item);

/* Add the labels that the object will have to its canonical `value`, and return that.
 * NULL: a problem is reported. */
json_t *labels_read(struct definitions *d, const struct object *o, uint32_t bytes_max,
                    json_t *value);

/* Gives the `labels` of a request that makes the change, or NULL if they stay the same. */
json_t *labels_difference(const struct change *c);

#endif
