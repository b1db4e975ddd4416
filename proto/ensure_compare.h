/* ensure_compare.h: `ensure` at cluster level 10, whose nodes cannot set or compare the attributes
 * that it names. The caller creates the queue if it is missing, reads it, and compares here. */
#ifndef HF_PROTO_ENSURE_COMPARE_H
#define HF_PROTO_ENSURE_COMPARE_H

#include "proto/slice.h"

/* The message of the QueueExists error. It takes the length and the bytes of the attribute's name. */
#define ENSURE_DIFFERS_FORMAT                                                          \
    "the queue exists with another %.*s, which ensure can change only at cluster "     \
    "level 11: "                                                                       \
    "use queue set to change it"

/* Both are msgpack maps of queue attributes. Returns the name of the first one in `named` that has
 * another value in `shown`, or an absent slice. The name is borrowed from `named`. */
struct slice ensure_first_difference(struct slice named, struct slice shown);

#endif
