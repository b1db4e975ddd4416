/* substring.c: see substring.h. */
#include "raftlog/rules/substring.h"

#include "raftlog/rules/suffix_array.h"

/* The first searches use memmem, which is usually fastest but does not tell its effort. */
#define UNMEASURED_SEARCHES 16U
/* Passing or comparing this many bytes takes about as long as a short comparison. */
#define BYTES_PER_EFFORT 128U
/* The effort that scans may take before the text is indexed. */
#define EFFORT_PER_TEXT 256U
#define EFFORT_PER_BYTE 2U

enum scan_result { SCAN_ABSENT, SCAN_FOUND, SCAN_TOO_COSTLY };

static enum scan_result scan(struct substring_searches *s, struct slice text,
                             struct slice pattern)
{
    const uint32_t allowed = EFFORT_PER_TEXT + EFFORT_PER_BYTE * text.len;
    const uint8_t *end = text.data + (text.len - pattern.len + 1);

    s->effort += text.len / BYTES_PER_EFFORT;
    for (const uint8_t *at = text.data; s->effort < allowed; at++) {
        at = memchr(at, pattern.data[0], (size_t)(end - at));
        if (at == NULL) {
            return SCAN_ABSENT;
        }
        s->effort += 1 + pattern.len / BYTES_PER_EFFORT;
        if (memcmp(at, pattern.data, pattern.len) == 0) {
            return SCAN_FOUND;
        }
    }
    return SCAN_TOO_COSTLY;
}

bool substring_find(struct substring_searches *s, struct slice text,
                    struct slice pattern, struct arena *indexes)
{
    if (s->suffixes == NULL && indexes != NULL && ++s->count > UNMEASURED_SEARCHES) {
        const enum scan_result result = scan(s, text, pattern);
        uint16_t *suffixes;

        if (result != SCAN_TOO_COSTLY) {
            return result == SCAN_FOUND;
        }
        suffixes = arena_reserve(indexes, text.len * sizeof *suffixes);
        if (suffixes != NULL && suffix_array_build(text, suffixes)) {
            s->suffixes = suffixes;
        }
    }
    if (s->suffixes != NULL) {
        return suffix_array_contains(text, s->suffixes, pattern);
    }
    return memmem(text.data, text.len, pattern.data, pattern.len) != NULL;
}
