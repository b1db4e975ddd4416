/* tag_filter.h: tag filters: `*` (or nothing) takes every message, `a` those with the tag
 * a, `a || b` those with one of these tags. Spaces around a tag do not count. */
#ifndef HF_PROTO_TAG_FILTER_H
#define HF_PROTO_TAG_FILTER_H

#include "proto/slice.h"

#include <stdbool.h>

/* It takes every message. */
bool filter_is_open(struct slice filter);

/* A message without a tag has an absent one: only an open filter takes it. The filter
 * was checked. */
bool filter_takes(struct slice filter, struct slice tag);

/* One tag after the other; *rest begins as the filter. False: there is none left. */
bool filter_next(struct slice *rest, struct slice *tag);

#endif
