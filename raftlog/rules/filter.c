/* filter.c: see filter.h. */
#include "raftlog/rules/filter.h"

#include "raftlog/rules/where_inside.h"
#include "raftlog/rules/refuse.h"

static int check_tags(struct arena *arena, struct slice filter, uint32_t most_bytes,
                      struct op_error *error)
{
    struct slice rest = filter;
    struct slice tag;
    uint32_t count = 0;

    if (filter_is_open(filter)) {
        return HF_OK;
    }
    if (filter.len > most_bytes) {
        return refuse_bounds(arena, error, HF_E_INVALID_ARGUMENT, "filter", 0, most_bytes);
    }
    while (filter_next(&rest, &tag)) {
        if (++count > LIMIT_RECEIVE_TAGS && filter.len > LIMIT_FILTER) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "filter",
                          "a filter of more than %u bytes can have at most %u tags",
                          LIMIT_FILTER, LIMIT_RECEIVE_TAGS);
        }
        if (tag.len == 0 || tag.len > LIMIT_TAG) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "filter",
                          "a tag in a filter must have 1 to %u bytes: write `a`, `a "
                          "|| b`, or `*` for every message",
                          LIMIT_TAG);
        }
        if (slice_equal(tag, slice_text("*"))) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "filter",
                          "`*` cannot be combined with tags: it already matches "
                          "every message");
        }
    }
    return HF_OK;
}

int filter_check(struct arena *arena, struct slice filter, struct op_error *error)
{
    return check_tags(arena, filter, LIMIT_FILTER, error);
}

int filter_check_long(struct arena *arena, struct slice filter, struct op_error *error)
{
    return check_tags(arena, filter, LIMIT_RECEIVE_FILTER, error);
}

int filter_check_where(struct arena *arena, struct slice where, struct op_error *error)
{
    struct where_error why;

    if (where.data == NULL || where_check(where, &why) > 0) {
        return HF_OK;
    }
    return refuse(arena, error, HF_E_INVALID_ARGUMENT, "where",
                  "the filter expression is invalid %s", why.text);
}

int filter_check_bare_words(struct arena *arena, struct slice where, struct op_error *error)
{
    enum token_kind left = TOKEN_END;
    enum token_kind op = TOKEN_END;
    struct token k;

    while (where.len > 0 && (k = where_next_token(&where)).kind != TOKEN_END) {
        const int len = (int)k.source.len;
        const char *word = (const char *)k.source.data;

        if (k.kind == TOKEN_NAME && (left == TOKEN_NAME || left == TOKEN_QUOTED_NAME) &&
            (op == TOKEN_EQUAL || op == TOKEN_NOT_EQUAL)) {
            return refuse(arena, error, HF_E_INVALID_ARGUMENT, "where",
                          "the filter expression compares with a bare word: write '%.*s' for "
                          "a string, or [%.*s] for an attribute",
                          len, word, len, word);
        }
        left = op;
        op = k.kind;
    }
    return HF_OK;
}
