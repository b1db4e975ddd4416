/* suffix_array.h: the positions of a text, in the order of the suffixes that begin there.
 *
 * A binary search in that array finds any substring. Building it takes linear time, however
 * repetitive the text is. */
#ifndef HF_RAFTLOG_SUFFIX_ARRAY_H
#define HF_RAFTLOG_SUFFIX_ARRAY_H

#include "proto/slice.h"

#define SUFFIX_ARRAY_TEXT_BYTES 65536U

/* `text` has 1 to SUFFIX_ARRAY_TEXT_BYTES bytes, and `out` has room for as many positions.
 * Returns false if there is no memory. */
bool suffix_array_build(struct slice text, uint16_t *out);
bool suffix_array_contains(struct slice text, const uint16_t *suffixes,
                           struct slice pattern);

#endif
