/* pattern.c: see pattern.h. */
#include "raftlog/rules/pattern.h"

#include "proto/check.h"

static bool is_of_name(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           c == '_' || c == '.' || c == '-' || c == ':' || c == '/';
}

/* One comma-separated part of a pattern. Zero it before the first call of next_part. */
struct part {
    struct slice text;
    bool excludes;
    uint32_t next;
};

static bool next_part(struct slice pattern, struct part *p)
{
    uint32_t from = p->next;
    uint32_t to = from;

    if (from > pattern.len) {
        return false;
    }
    while (to < pattern.len && pattern.data[to] != ',') {
        to++;
    }
    p->excludes = from < to && pattern.data[from] == '!';
    from += p->excludes;
    p->text = slice_of(pattern.data + from, to - from);
    p->next = to + 1;
    return true;
}

/* Read the element at `at` that stands for one byte, and set *fits to whether it matches `c`.
 * Returns the offset after the element, or 0 if it is malformed. */
static uint32_t element(struct slice text, uint32_t at, uint8_t c, bool *fits)
{
    const uint8_t *p = text.data;
    uint32_t i = at + 1;

    *fits = p[at] == '?' || p[at] == c;
    if (p[at] != '[') {
        return p[at] == '?' || is_of_name(p[at]) ? i : 0;
    }
    while (i < text.len && is_of_name(p[i])) {
        uint32_t last =
            i + 2 < text.len && p[i + 1] == '-' && is_of_name(p[i + 2]) ? i + 2 : i;

        if (p[last] < p[i]) {
            return 0;
        }
        *fits = *fits || (c >= p[i] && c <= p[last]);
        i = last + 1;
    }
    return i > at + 1 && i < text.len && p[i] == ']' ? i + 1 : 0;
}

bool pattern_is_valid(struct slice pattern)
{
    bool includes = false;
    bool fits;

    for (struct part p = {0}; next_part(pattern, &p);) {
        for (uint32_t at = 0; at < p.text.len;) {
            at = p.text.data[at] == '*' ? at + 1 : element(p.text, at, 0, &fits);
            if (at == 0) {
                return false;
            }
        }
        if (p.text.len == 0) {
            return false;
        }
        includes = includes || !p.excludes;
    }
    return includes;
}

/* After a mismatch only the last star takes one more byte: earlier ones would gain nothing. */
static bool part_fits(struct slice text, struct slice name)
{
    uint32_t behind_star = 0;
    uint32_t taken = 0;
    uint32_t at = 0;

    for (uint32_t i = 0; i < name.len;) {
        bool fits = false;

        if (at < text.len && text.data[at] == '*') {
            behind_star = ++at;
            taken = i;
            continue;
        }
        if (at < text.len) {
            at = element(text, at, name.data[i++], &fits);
        }
        if (!fits && behind_star == 0) {
            return false;
        }
        if (!fits) {
            at = behind_star;
            i = ++taken;
        }
    }
    while (at < text.len && text.data[at] == '*') {
        at++;
    }
    return at == text.len;
}

bool pattern_fits(struct slice pattern, struct slice name)
{
    bool fits = false;

    for (struct part p = {0}; next_part(pattern, &p);) {
        if (part_fits(p.text, name)) {
            if (p.excludes) {
                return false;
            }
            fits = true;
        }
    }
    return fits;
}

struct slice pattern_stem(struct slice pattern)
{
    struct slice stem = pattern;

    for (struct part p = {0}; next_part(pattern, &p);) {
        uint32_t same = 0;

        while (same < stem.len && same < p.text.len && is_of_name(stem.data[same]) &&
               stem.data[same] == p.text.data[same]) {
            same++;
        }
        stem.len = p.excludes ? stem.len : same;
    }
    return stem;
}

static void set_place(uint64_t places[PATTERN_WORDS], uint32_t place, bool value)
{
    places[place / 64] |= (uint64_t)value << place % 64;
}

void pattern_compile(struct slice pattern, struct pattern_automaton *a)
{
    uint32_t place = 0;

    CHECK(pattern.len <= LIMIT_PATTERN);
    memset(a, 0, sizeof *a);
    for (struct part p = {0}; next_part(pattern, &p); place++) {
        set_place(a->beginnings, place, true);
        for (uint32_t at = 0, end = 0; at < p.text.len; at = end) {
            if (p.text.data[at] == '*') {
                set_place(a->starred, place, true);
                end = at + 1;
                continue;
            }
            place++;
            for (uint8_t c = 0; c < PATTERN_BYTES; c++) {
                bool fits;

                end = element(p.text, at, c, &fits);
                set_place(a->reached_by[c], place, fits);
            }
            CHECK(end != 0);
        }
        set_place(p.excludes ? a->excluding_ends : a->including_ends, place, true);
    }
}

bool pattern_run(const struct pattern_automaton *a, struct slice name)
{
    uint64_t places[PATTERN_WORDS];
    uint64_t included = 0;
    uint64_t excluded = 0;

    memcpy(places, a->beginnings, sizeof places);
    for (uint32_t i = 0; i < name.len; i++) {
        /* Bytes outside the table use the row of byte 0, because only a ? matches either
         * of them. */
        const uint64_t *reached =
            a->reached_by[name.data[i] < PATTERN_BYTES ? name.data[i] : 0];
        uint64_t carry = 0;

#pragma GCC unroll 4
        for (uint32_t w = 0; w < PATTERN_WORDS; w++) {
            const uint64_t before = places[w];

            places[w] = ((before << 1 | carry) & reached[w]) | (before & a->starred[w]);
            carry = before >> 63;
        }
    }
    for (uint32_t w = 0; w < PATTERN_WORDS; w++) {
        included |= places[w] & a->including_ends[w];
        excluded |= places[w] & a->excluding_ends[w];
    }
    return included != 0 && excluded == 0;
}
