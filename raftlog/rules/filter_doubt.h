/* filter_doubt.h: recognise a tag filter that was probably written by mistake.
 *
 * A tag may have any bytes, so such a filter is valid, but matches no message that its author meant.
 * From level 11 on, these functions decide whether a subscription needs `force`. So their results
 * can change only with a new level. */
#ifndef HF_RAFTLOG_RULES_FILTER_DOUBT_H
#define HF_RAFTLOG_RULES_FILTER_DOUBT_H

#include <stdbool.h>

/* Whether tags are joined by a wrong operator, as in "a|b", "a && b" or "a, b". */
bool filter_has_wrong_operator(const char *filter);
/* Why the filter may not match what its author meant, or NULL. This also covers "order.*" and
 * "a OR b", which can be real tags. */
const char *filter_doubt(const char *filter);

#endif
