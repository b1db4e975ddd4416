/* pattern.h: which queue names a policy is for.
 *
 *     *       any bytes, also none        [a-f0]  one of these bytes
 *     ?       one byte                    a,b     a or b
 *     a,!b    a, unless it is b too
 *
 * No queue name has one of these signs. Nothing here asks the C library, whose patterns
 * differ between versions and locales. A match takes at most pattern x name steps. */
#ifndef HF_RAFTLOG_PATTERN_H
#define HF_RAFTLOG_PATTERN_H

#include "proto/slice.h"

bool pattern_is_valid(struct slice pattern);
/* The pattern is valid. */
bool pattern_fits(struct slice pattern, struct slice name);
/* Every name that fits begins with this; it may be empty. Borrows from the pattern. */
struct slice pattern_stem(struct slice pattern);

#endif
