/* substring.h: search one text for many patterns.
 *
 * The filter expressions of a topic can search one attribute thousands of times. A scan is the
 * cheapest way for a few searches, and an index for many. So a text is scanned until the scans have
 * cost a good part of what its index would, and is then indexed. The total time grows with the text
 * plus the patterns, and not with their product. Every way gives the same result. */
#ifndef HF_RAFTLOG_SUBSTRING_H
#define HF_RAFTLOG_SUBSTRING_H

#include "proto/arena.h"
#include "proto/slice.h"

/* What the searches of one text share. Zero it for each text. */
struct substring_searches {
    uint32_t count;
    uint32_t effort;          /* Of the scans, in short comparisons. */
    const uint16_t *suffixes; /* The index, or NULL. */
};

/* Whether `text` contains `pattern`, which is neither empty nor longer. An index takes two bytes of
 * `indexes` for each byte of the text. If that is NULL or exhausted, the text is scanned. */
bool substring_find(struct substring_searches *s, struct slice text,
                    struct slice pattern, struct arena *indexes);

#endif
