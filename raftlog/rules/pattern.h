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

#include "proto/limits.h"
#include "proto/slice.h"

bool pattern_is_valid(struct slice pattern);
/* Whether the name matches. The pattern must be valid. */
bool pattern_fits(struct slice pattern, struct slice name);
/* Returns a prefix that all matching names share. It may be empty, and is borrowed from the
 * pattern. */
struct slice pattern_stem(struct slice pattern);

/* A pattern that is matched against many names. Compiling takes about as long as the slowest
 * pattern_fits, and then each byte of a name takes one step.
 *
 * Each bit is a place in the pattern: the beginning of a part, or the end of an element that
 * stands for one byte. A match tracks all places that the name so far can lead to. */
#define PATTERN_WORDS (LIMIT_PATTERN / 64 + 1)
#define PATTERN_BYTES 128 /* Patterns can name only bytes below this value. */

struct pattern_automaton {
    /* For each byte, the places that it leads to from the place just before them. */
    uint64_t reached_by[PATTERN_BYTES][PATTERN_WORDS];
    /* The places that are followed by a star, and so stay reached after any byte. */
    uint64_t starred[PATTERN_WORDS];
    uint64_t beginnings[PATTERN_WORDS];
    uint64_t including_ends[PATTERN_WORDS];
    uint64_t excluding_ends[PATTERN_WORDS];
};

/* Compile a pattern, which must be valid and have at most LIMIT_PATTERN bytes. */
void pattern_compile(struct slice pattern, struct pattern_automaton *a);
/* Gives the same result as pattern_fits. */
bool pattern_run(const struct pattern_automaton *a, struct slice name);

#endif
