/* suffix_array.c: see suffix_array.h. The method is induced sorting (SA-IS).
 *
 * A suffix *rises* if it is less than the next one, and otherwise it falls. A *valley* is a rising
 * suffix after a falling one. Once the valleys are in order, two passes put all other suffixes in
 * order. The same passes over unordered valleys sort them by their pieces, which reach to the next
 * valley. The ranks of those pieces form a text of at most half the length, whose suffixes have the
 * order of the valleys. */
#include "raftlog/rules/suffix_array.h"

#include "proto/check.h"

#include <stdlib.h>
#include <sys/param.h>

#define BYTE_VALUES 256U

struct sorting {
    const uint16_t *text;
    uint32_t len;
    uint32_t alphabet; /* All symbols are below this. */
    /* The result. Suffixes with the same first symbol form a bucket in it. */
    uint16_t *order;
    uint32_t *starts;  /* Where each bucket begins, and where the last one ends. */
    uint32_t *cursors; /* Where each bucket is being filled. */
    bool *rises;
    uint32_t valley_count;
    uint16_t *valleys; /* In the order of the text. */
    uint16_t *ranks;   /* Of their pieces. */
    uint16_t *sorted_valleys;
};

static bool is_valley(const struct sorting *s, uint32_t at)
{
    return at > 0 && s->rises[at] > s->rises[at - 1];
}

static void survey(struct sorting *s)
{
    for (uint32_t at = s->len - 1; at > 0; at--) {
        s->rises[at - 1] = s->text[at - 1] < s->text[at] + s->rises[at];
    }
    for (uint32_t at = 0; at < s->len; at++) {
        s->starts[s->text[at] + 1]++;
        s->valleys[s->valley_count] = (uint16_t)at;
        s->valley_count += is_valley(s, at);
    }
    for (uint32_t symbol = 0; symbol < s->alphabet; symbol++) {
        s->starts[symbol + 1] += s->starts[symbol];
    }
}

/* Each suffix places the one that begins just before it. Position 0 has none, so it can also stand
 * for an empty place. */
static void induce(const struct sorting *s, const uint16_t *valleys)
{
    const size_t cursor_bytes = s->alphabet * sizeof *s->cursors;

    memset(s->order, 0, s->len * sizeof *s->order);
    memcpy(s->cursors, s->starts + 1, cursor_bytes);
    for (uint32_t i = s->valley_count; i-- > 0;) {
        s->order[--s->cursors[s->text[valleys[i]]]] = valleys[i];
    }
    memcpy(s->cursors, s->starts, cursor_bytes);
    s->order[s->cursors[s->text[s->len - 1]]++] = (uint16_t)(s->len - 1);
    for (uint32_t i = 0; i < s->len; i++) {
        const uint32_t at = s->order[i];

        if (at > 0 && !s->rises[at - 1]) {
            s->order[s->cursors[s->text[at - 1]]++] = (uint16_t)(at - 1);
        }
    }
    memcpy(s->cursors, s->starts + 1, cursor_bytes);
    for (uint32_t i = s->len; i-- > 0;) {
        const uint32_t at = s->order[i];

        if (at > 0 && s->rises[at - 1]) {
            s->order[--s->cursors[s->text[at - 1]]] = (uint16_t)(at - 1);
        }
    }
}

static bool have_same_piece(const struct sorting *s, uint32_t a, uint32_t b)
{
    for (uint32_t i = 0; MAX(a, b) + i < s->len && s->text[a + i] == s->text[b + i];
         i++) {
        if (i > 0 && (is_valley(s, a + i) || is_valley(s, b + i))) {
            return is_valley(s, a + i) && is_valley(s, b + i);
        }
    }
    return false;
}

/* Sort the valleys by their pieces, and return the number of different pieces. */
static uint32_t rank_pieces(const struct sorting *s)
{
    uint16_t *sorted = s->sorted_valleys;
    uint32_t count = 0;
    uint32_t different = 0;

    induce(s, s->valleys);
    for (uint32_t i = 0; i < s->len; i++) {
        sorted[count] = s->order[i];
        count += is_valley(s, s->order[i]);
    }
    /* `order` is free now, and holds the ranks by position. */
    for (uint32_t i = 0; i < count; i++) {
        different += i == 0 || !have_same_piece(s, sorted[i - 1], sorted[i]);
        s->order[sorted[i]] = (uint16_t)(different - 1);
    }
    for (uint32_t i = 0; i < count; i++) {
        s->ranks[i] = s->order[s->valleys[i]];
    }
    return different;
}

/* All working arrays lie in one block, which begins at `starts`. */
static bool allocate(struct sorting *s)
{
    const size_t buckets = s->alphabet + 1;
    const size_t valleys = s->len / 2 + 1;

    s->starts =
        calloc(1, 2 * buckets * sizeof *s->starts + 3 * valleys * sizeof *s->valleys +
                      s->len * sizeof *s->rises);
    if (s->starts == NULL) {
        return false;
    }
    s->cursors = s->starts + buckets;
    s->valleys = (uint16_t *)(s->cursors + buckets);
    s->ranks = s->valleys + valleys;
    s->sorted_valleys = s->ranks + valleys;
    s->rises = (bool *)(s->sorted_valleys + valleys);
    return true;
}

/* Each call halves the length, so the recursion is at most 16 deep. */
static bool sort(const uint16_t *text, uint32_t len, uint32_t alphabet, uint16_t *order)
{
    struct sorting s = {.text = text, .len = len, .alphabet = alphabet, .order = order};
    uint32_t pieces;

    if (!allocate(&s)) {
        return false;
    }
    survey(&s);
    pieces = rank_pieces(&s);
    if (pieces < s.valley_count) {
        if (!sort(s.ranks, s.valley_count, pieces, order)) {
            free(s.starts);
            return false;
        }
        for (uint32_t i = 0; i < s.valley_count; i++) {
            s.sorted_valleys[i] = s.valleys[order[i]];
        }
    }
    induce(&s, s.sorted_valleys);
    free(s.starts);
    return true;
}

bool suffix_array_build(struct slice text, uint16_t *out)
{
    uint16_t *symbols;
    bool is_built;

    CHECK(text.len > 0 && text.len <= SUFFIX_ARRAY_TEXT_BYTES);
    symbols = malloc(text.len * sizeof *symbols);
    if (symbols == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < text.len; i++) {
        symbols[i] = text.data[i];
    }
    is_built = sort(symbols, text.len, BYTE_VALUES, out);
    free(symbols);
    return is_built;
}

bool suffix_array_contains(struct slice text, const uint16_t *suffixes,
                           struct slice pattern)
{
    for (uint32_t low = 0, high = text.len; low < high;) {
        const uint32_t middle = (low + high) / 2;
        const uint32_t at = suffixes[middle];
        const uint32_t compared = MIN(pattern.len, text.len - at);
        const int order = memcmp(text.data + at, pattern.data, compared);

        if (order == 0 && compared == pattern.len) {
            return true;
        }
        if (order <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return false;
}
