/* edit_distance.h: how similar two names are, for suggestions in errors. */
#ifndef HF_RAFTLOG_RULES_EDIT_DISTANCE_H
#define HF_RAFTLOG_RULES_EDIT_DISTANCE_H

#include "proto/slice.h"

/* The number of edits that an exchange of two neighbouring bytes counts as. */
enum edit_swap { EDIT_SWAP_IS_ONE = 1, EDIT_SWAP_IS_TWO = 2 };

/* How many bytes must be inserted, removed or replaced to turn `a` into `b`. The result is at most
 * `most` + 1, which it also is if `b` is longer than a queue's name can be. */
unsigned edit_distance(struct slice a, struct slice b, enum edit_swap swap,
                       unsigned most);

#endif
