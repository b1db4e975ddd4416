/* format_filter.h: recognise a tag filter that was probably written by mistake. */
#ifndef HF_BROKER_BASE_FORMAT_FILTER_H
#define HF_BROKER_BASE_FORMAT_FILTER_H

#include <stdbool.h>

/* Is this no filter of tags but somebody's guess at one: "a|b", "a && b", "a, b"? A tag may
 * have any bytes, so a node takes it for one odd tag, which no message ever has. */
bool format_filter_slips(const char *filter);
/* Why a valid filter may not match what its author meant, or NULL. It covers the slips, and
 * also "order.*" and "a OR b", which can be real tags and so deserve only a warning. */
const char *format_filter_warning(const char *filter);

#endif
